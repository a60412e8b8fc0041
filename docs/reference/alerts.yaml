# Example rules for the metrics of `recoup watch`. They also work with several replicas.
groups:
  - name: recoup
    rules:
      - alert: RecoupExperimentFails
        expr: max by (experiment) (recoup_failing) == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.experiment }} failed, and has not passed since."
      - alert: RecoupErrorBudgetLow
        expr: min by (objective) (recoup_error_budget_remaining_ratio) < 0.25
        labels: {severity: warning}
        annotations:
          summary: "Less than a quarter of the error budget of {{ $labels.objective }} is left."
      - alert: RecoupObjectiveMissed
        expr: min by (objective) (recoup_error_budget_remaining_ratio) < 0
        labels: {severity: critical}
        annotations:
          summary: "The objective {{ $labels.objective }} is missed."
      - alert: RecoupFaultNotUndone
        expr: max(recoup_suspended{reason="undo"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A fault could not be undone. See the log of recoup watch.
      - alert: RecoupRoundStopped
        expr: sum by (experiment) (increase(recoup_rounds_total{verdict="stopped"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.experiment }} was stopped by a guard. The injected fault may have triggered the guard."
      - alert: RecoupSuspended
        expr: max by (reason) (recoup_suspended{reason!~"hours|pause|in-use"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Fault injection is suspended ({{ $labels.reason }})."
      # Choose a time above the longest gap that --hours and --days leave.
      - alert: RecoupNoSuccess
        expr: time() - max by (experiment) (recoup_last_success_timestamp_seconds) > 3 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.experiment }} has not passed for three days."
      - alert: RecoupAbsent
        expr: absent(recoup_suspended)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Prometheus is not scraping recoup watch.

# Example rules for the metrics of `recoup watch`. They also hold with several replicas.
groups:
  - name: recoup
    rules:
      - alert: RecoupExperimentFails
        expr: max by (experiment) (recoup_failing) == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.experiment }} has failed, and not passed afterwards."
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
          summary: A fault is still in the cluster. The log of the watch says which.
      - alert: RecoupRoundStopped
        expr: sum by (experiment) (increase(recoup_rounds_total{verdict="stopped"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.experiment }} was stopped during its fault. That fault may be what the guard has seen."
      - alert: RecoupSuspended
        expr: max by (reason) (recoup_suspended{reason!~"hours|pause|in-use"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Nothing is verified, for the reason {{ $labels.reason }}."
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
          summary: No watch is scraped.

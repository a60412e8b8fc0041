apiVersion: recoup/v1
kind: Experiment
metadata: {name: bench/cordon}
spec:
  hypothesis: A cordon disturbs neither the API nor the echo pods.
  profile: ha
  baseline: 30s
  assertions:
    - gap: {of: api/write/lb/reused, max: 3s}
    - gap: {of: workload/service/*, max: 0s}
  variants:
    - name: default
      steps:
        - cordon: {on: worker, for: 3s}

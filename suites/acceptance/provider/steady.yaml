apiVersion: recoup/v1
kind: Experiment
metadata: {name: provider/steady}
spec:
  hypothesis: >-
    Without any fault, the API responds to every request in time, on new and on reused connections.
  profile: ha
  assertions:
    - gap: {of: api/read/lb/new, max: 1s}
    - gap: {of: api/read/lb/reused, max: 1s}
    - gap: {of: api/write/lb/reused, max: 2s}
  variants:
    - name: default
      steps:
        - wait: 2m

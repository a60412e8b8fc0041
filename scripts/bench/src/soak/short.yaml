# yaml-language-server: $schema=../../../../suites/schema.json
# Short versions of faults that the built-in suites hold for a long time, or do not use.
apiVersion: recoup/v1
kind: Experiment
metadata: {name: soak/short}
spec:
  hypothesis: >-
    The faults of a run are undone, no matter when the run is killed.
  profile: ha
  observe: 20s
  assertions:
    # An experiment needs an assertion, although a killed run is never judged.
    - noLostWrites: {}
  variants:
    - name: unit
      steps:
        - unit: {unit: kubelet, on: worker, for: 20s}
    - name: drop
      steps:
        - drop: {on: raftFollower, peers: controlPlanes, ports: [2380], for: 15s}
    - name: pause
      steps:
        - pause: {on: worker, for: 15s}
    - name: stop
      steps:
        - stopNode: {on: worker, for: 15s}
    - name: isolate
      steps:
        - isolate: {on: worker, for: 15s}
    - name: cordon
      steps:
        - cordon: {on: worker, for: 15s}
    - name: drain
      steps:
        - maintainNode: {on: worker, within: 20s}
    - name: services
      steps:
        - services: {count: 100, parts: 1, for: 60s}
    - name: load
      steps:
        - load:
            mix: {get: 8, list: 2, watch: 2, create: 3, update: 4, delete: 3}
            rate: 50/s
            for: 20s

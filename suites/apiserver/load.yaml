apiVersion: recoup/v1
kind: Experiment
metadata: {name: apiserver/load}
spec:
  hypothesis: >-
    At up to 100 lists, reads, watches and writes per second, the API servers keep responding, a changed Deployment
    converges, and controller-manager and scheduler keep their leases; after the load, response times return to normal.
  profile: ha
  probes:
    convergence: {enabled: true}
  # A p90 needs 36 attempts, and small hosts get two per second.
  baseline: 20s
  observe: 60s
  assertions:
    # 100 requests per second are many times what a small cluster's own components send. No more is promised, because
    # three API servers, three etcd members and the load generator may share two cores.
    - holdsUpTo: {rate: 100/s, convergence: 10s}
    # Latency must return to the baseline; 3x allows for the deletion of the objects that the load created.
    - slowdown: {of: api/write/lb/reused, during: after, p90: 3x}
  expects:
    # Above the promised rate, any of these side effects may occur. The report lists the ones that did.
    - leaseMoves: any
    - leaderMoves: any
    - nodeNotReady: any
    - containerRestarts: {on: any}
  variants:
    - name: default
      steps:
        - load:
            mix: {get: 8, list: 2, watch: 2, create: 3, update: 4, delete: 3}
            # The rate doubles with every second step until something fails.
            ramp: {from: 50/s, to: 3200/s, steps: 13, findLimit: true}
            # 16 s at each rate: about four changes of a Deployment.
            for: 208s

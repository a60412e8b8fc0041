apiVersion: recoup/v1
kind: Experiment
metadata: {name: etcd/member-replacement}
spec:
  hypothesis: >-
    When an etcd follower has lost its data, a new member takes its place within 90 s, while writes continue through the
    other API servers and none is lost.
  profile: ha
  stable: 5s
  observe: 90s
  milestones:
    # A learner rejects writes, so this is the time to three voters: 5 s until the replacement begins, up to 20 s until
    # the kubelet finds the manifest, and the transfer of the data.
    - {name: three voters, when: {stable: etcd/put/@target}, within: 90s}
    # The API server is started after the learner is promoted. For its startup time, see apiserver/instance-loss.
    - {name: its API server writes, when: {stable: api/write/@target/reused}, within: 120s}
  assertions:
    # The other two members are a majority throughout, because a learner does not count. 3 s allows for a busy host.
    - gap: {of: api/write/@others/reused, max: 3s}
    - gap: {of: workload/service/*, max: 0s}
    - sameLeader: {}
    - noLostWrites: {}
  expects:
    # See etcd/member-loss.
    - leaseMoves: target
    - containerRestarts: {of: [kube-controller-manager, kube-scheduler], on: target}
  variants:
    - name: safe
      steps: [{replaceMember: {on: raftFollower, by: learner}}]
    # The member fails to start. On the first control plane node, it bootstraps a new, empty cluster instead.
    - name: unsafe
      steps: [{replaceMember: {on: raftFollower, by: restart}}]

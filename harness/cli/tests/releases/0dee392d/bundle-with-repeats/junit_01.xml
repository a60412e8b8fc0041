<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="SIMULATED recoup" tests="48" failures="0" errors="0">
    <testsuite name="SIMULATED scheduler" tests="48" skipped="3" errors="0" failures="0" timestamp="2026-12-26T04:46:10.020+00:00" time="92.562">
        <properties>
            <property name="run" value="20261226T044608Z-1"/>
            <property name="recoup" value="0.1.0"/>
            <property name="started" value="2026-12-26T04:46:08Z"/>
            <property name="seed" value="1"/>
            <property name="simulated" value="true"/>
            <property name="incomplete" value="false"/>
            <property name="cluster.1" value="recoup-ha (simulated, profile ha, sim-1): Kubernetes v1.33.0, etcd 3.5.21, SIMULATED, load balancer SIMULATED haproxy; 3 control planes, 2 workers, kernel SIMULATED"/>
        </properties>
        <testcase name="fault took effect, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: the kube-scheduler that received SIGKILL has ended: no such process; recoup-ha-control-plane2 held the lease kube-scheduler when it was hit: recoup-ha-control-plane2_228 held it 61 ms before
slower: Slower during the fault: probe schedule with a p90 of 15.6 s (40.5 ms before, 385.9x).
metrics: No metric of a component increased.
</system-out>
        </testcase>
        <testcase name="new holder, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="16.043">
            <system-out>detail: 16.0 s (15.8 s to 16.1 s); predicted is 13 s to 30 s
seconds: 16.043
seconds.low: 15.839
seconds.high: 16.143
seconds.budget: 30.000
seconds.predicted-low: 13.000
seconds.predicted-high: 30.000
</system-out>
        </testcase>
        <testcase name="pods are scheduled again, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="16.476">
            <system-out>detail: 16.5 s (16.5 s to 16.6 s); predicted is 13 s to 43.0 s
seconds: 16.476
seconds.low: 16.476
seconds.high: 16.576
seconds.budget: 42.960
seconds.predicted-low: 13.000
seconds.predicted-high: 42.960
</system-out>
        </testcase>
        <testcase name="gap api/write/lb/reused, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: no attempt of the stream failed; at most 3 s allowed
seconds.shorter-than: 0.260
</system-out>
        </testcase>
        <testcase name="gap workload/service/*, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: no attempt of any of the streams failed; none may fail
seconds.shorter-than: 0.052
</system-out>
        </testcase>
        <testcase name="gap workload/pod/*, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: no attempt of any of the streams failed; none may fail
seconds.shorter-than: 0.052
</system-out>
        </testcase>
        <testcase name="oldHolderStaysOut kube-scheduler, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: recoup-ha-control-plane_228 took the lease and recoup-ha-control-plane2_228 never held it again
</system-out>
        </testcase>
        <testcase name="oldProcessGone, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: none of the processes that were hit still runs (checked: 1)
</system-out>
        </testcase>
        <testcase name="comesBack, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.600">
            <system-out>detail: back once after 600 ms (550 ms to 700 ms) on recoup-ha-control-plane2; at most 60 s allowed
seconds: 0.600
seconds.low: 0.550
seconds.high: 0.700
</system-out>
        </testcase>
        <testcase name="acknowledged writes, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: 891 acknowledged writes, 609 of them after the injection, are there through 7 endpoints
</system-out>
        </testcase>
        <testcase name="watch api/lb, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: all 510 acknowledged changes were delivered once and in order
</system-out>
        </testcase>
        <testcase name="watch api/recoup-ha-control-plane, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: all 510 acknowledged changes were delivered once and in order
</system-out>
        </testcase>
        <testcase name="watch api/recoup-ha-control-plane2, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: all 510 acknowledged changes were delivered once and in order
</system-out>
        </testcase>
        <testcase name="watch api/recoup-ha-control-plane3, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: all 510 acknowledged changes were delivered once and in order
</system-out>
        </testcase>
        <testcase name="leadership kube-controller-manager, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <skipped message="SIMULATED: not checked: the audit logs contain no write by an instance of kube-controller-manager"/>
            <system-out>detail: not checked: the audit logs contain no write by an instance of kube-controller-manager
</system-out>
        </testcase>
        <testcase name="leadership kube-scheduler, trial 1 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: 5 writes by recoup-ha-control-plane2, then 4 writes by recoup-ha-control-plane, never two instances at once
</system-out>
        </testcase>
        <testcase name="fault took effect, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: the kube-scheduler that received SIGKILL has ended: no such process; recoup-ha-control-plane held the lease kube-scheduler when it was hit: recoup-ha-control-plane_228 held it 61 ms before
slower: Slower during the fault: probe schedule with a p90 of 14.6 s (40.5 ms before, 361.2x).
metrics: No metric of a component increased.
</system-out>
        </testcase>
        <testcase name="new holder, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="15.043">
            <system-out>detail: 15.0 s (14.8 s to 15.1 s); predicted is 13 s to 30 s
seconds: 15.043
seconds.low: 14.839
seconds.high: 15.143
seconds.budget: 30.000
seconds.predicted-low: 13.000
seconds.predicted-high: 30.000
</system-out>
        </testcase>
        <testcase name="pods are scheduled again, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="15.476">
            <system-out>detail: 15.5 s (15.5 s to 15.6 s); predicted is 13 s to 43.0 s
seconds: 15.476
seconds.low: 15.476
seconds.high: 15.576
seconds.budget: 42.960
seconds.predicted-low: 13.000
seconds.predicted-high: 42.960
</system-out>
        </testcase>
        <testcase name="gap api/write/lb/reused, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: no attempt of the stream failed; at most 3 s allowed
seconds.shorter-than: 0.260
</system-out>
        </testcase>
        <testcase name="gap workload/service/*, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: no attempt of any of the streams failed; none may fail
seconds.shorter-than: 0.052
</system-out>
        </testcase>
        <testcase name="gap workload/pod/*, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: no attempt of any of the streams failed; none may fail
seconds.shorter-than: 0.052
</system-out>
        </testcase>
        <testcase name="oldHolderStaysOut kube-scheduler, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: recoup-ha-control-plane_263 took the lease and recoup-ha-control-plane_228 never held it again
</system-out>
        </testcase>
        <testcase name="oldProcessGone, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: none of the processes that were hit still runs (checked: 1)
</system-out>
        </testcase>
        <testcase name="comesBack, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.600">
            <system-out>detail: back once after 600 ms (550 ms to 700 ms) on recoup-ha-control-plane; at most 60 s allowed
seconds: 0.600
seconds.low: 0.550
seconds.high: 0.700
</system-out>
        </testcase>
        <testcase name="acknowledged writes, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: 863 acknowledged writes, 581 of them after the injection, are there through 7 endpoints
</system-out>
        </testcase>
        <testcase name="watch api/lb, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: all 494 acknowledged changes were delivered once and in order
</system-out>
        </testcase>
        <testcase name="watch api/recoup-ha-control-plane, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: all 494 acknowledged changes were delivered once and in order
</system-out>
        </testcase>
        <testcase name="watch api/recoup-ha-control-plane2, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: all 494 acknowledged changes were delivered once and in order
</system-out>
        </testcase>
        <testcase name="watch api/recoup-ha-control-plane3, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: all 494 acknowledged changes were delivered once and in order
</system-out>
        </testcase>
        <testcase name="leadership kube-controller-manager, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <skipped message="SIMULATED: not checked: the audit logs contain no write by an instance of kube-controller-manager"/>
            <system-out>detail: not checked: the audit logs contain no write by an instance of kube-controller-manager
</system-out>
        </testcase>
        <testcase name="leadership kube-scheduler, trial 2 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: 9 writes by recoup-ha-control-plane, never two instances at once
</system-out>
        </testcase>
        <testcase name="fault took effect, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: the kube-scheduler that received SIGKILL has ended: no such process; recoup-ha-control-plane held the lease kube-scheduler when it was hit: recoup-ha-control-plane_263 held it 61 ms before
slower: Slower during the fault: probe schedule with a p90 of 13.3 s (40.5 ms before, 329.1x).
metrics: No metric of a component increased.
</system-out>
        </testcase>
        <testcase name="new holder, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="13.643">
            <system-out>detail: 13.6 s (13.4 s to 13.7 s); predicted is 13 s to 30 s
seconds: 13.643
seconds.low: 13.439
seconds.high: 13.743
seconds.budget: 30.000
seconds.predicted-low: 13.000
seconds.predicted-high: 30.000
</system-out>
        </testcase>
        <testcase name="pods are scheduled again, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="14.176">
            <system-out>detail: 14.2 s (14.2 s to 14.3 s); predicted is 13 s to 43.0 s
seconds: 14.176
seconds.low: 14.176
seconds.high: 14.276
seconds.budget: 42.960
seconds.predicted-low: 13.000
seconds.predicted-high: 42.960
</system-out>
        </testcase>
        <testcase name="gap api/write/lb/reused, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: no attempt of the stream failed; at most 3 s allowed
seconds.shorter-than: 0.260
</system-out>
        </testcase>
        <testcase name="gap workload/service/*, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: no attempt of any of the streams failed; none may fail
seconds.shorter-than: 0.052
</system-out>
        </testcase>
        <testcase name="gap workload/pod/*, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: no attempt of any of the streams failed; none may fail
seconds.shorter-than: 0.052
</system-out>
        </testcase>
        <testcase name="oldHolderStaysOut kube-scheduler, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: recoup-ha-control-plane3_228 took the lease and recoup-ha-control-plane_263 never held it again
</system-out>
        </testcase>
        <testcase name="oldProcessGone, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: none of the processes that were hit still runs (checked: 1)
</system-out>
        </testcase>
        <testcase name="comesBack, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.600">
            <system-out>detail: back once after 600 ms (550 ms to 700 ms) on recoup-ha-control-plane; at most 60 s allowed
seconds: 0.600
seconds.low: 0.550
seconds.high: 0.700
</system-out>
        </testcase>
        <testcase name="acknowledged writes, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: 835 acknowledged writes, 553 of them after the injection, are there through 7 endpoints
</system-out>
        </testcase>
        <testcase name="watch api/lb, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: all 478 acknowledged changes were delivered once and in order
</system-out>
        </testcase>
        <testcase name="watch api/recoup-ha-control-plane, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: all 478 acknowledged changes were delivered once and in order
</system-out>
        </testcase>
        <testcase name="watch api/recoup-ha-control-plane2, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: all 478 acknowledged changes were delivered once and in order
</system-out>
        </testcase>
        <testcase name="watch api/recoup-ha-control-plane3, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: all 478 acknowledged changes were delivered once and in order
</system-out>
        </testcase>
        <testcase name="leadership kube-controller-manager, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <skipped message="SIMULATED: not checked: the audit logs contain no write by an instance of kube-controller-manager"/>
            <system-out>detail: not checked: the audit logs contain no write by an instance of kube-controller-manager
</system-out>
        </testcase>
        <testcase name="leadership kube-scheduler, trial 3 of 3" classname="scheduler/lease-expiry/kill" time="0.000">
            <system-out>detail: 5 writes by recoup-ha-control-plane, then 4 writes by recoup-ha-control-plane3, never two instances at once
</system-out>
        </testcase>
    </testsuite>
</testsuites>

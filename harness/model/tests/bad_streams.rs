//! The problems that recoup reports for streams and game days.

use crate::bad_suites::problems;

const STREAMS: &str = "  streams:
    shop: {http: {service: shop/web, port: 80, path: /healthz, expect: {status: 200}}}
    names: {dns: web.shop.svc.cluster.local}
    operator: {lease: shop/shop-operator}
    widgets: {reconcile: {object: shop/widget/a, change: .spec.size, until: .status.size}}
    web: {pods: {namespace: shop, deployment: web, atLeast: 1}}
";

#[test]
fn wrong_streams_are_rejected_with_their_location() {
    for (stream, expected) in [
        ("api: {dns: a.b}", "built-in streams"),
        ("kube-scheduler: {lease: a/b}", "built-in streams"),
        ("a: {}", "exactly one of http, dns"),
        ("a: {dns: web}", "fully qualified name"),
        ("a: {lease: operator}", "NAMESPACE/NAME"),
        ("a: {dns: a.b, period: 0s}", "at least 1 ms"),
        ("a: {dns: a.b, period: 9s}", "too long for a baseline"),
        ("a: {http: {url: 'http://a', service: a/b}}", "exactly one of service"),
        ("a: {http: {url: 'http://me:pw@a'}}", "must not contain credentials"),
        ("a: {http: {url: 'http://a', headers: {A: {evn: B}}}}", "{env: NAME}"),
        ("a: {http: {service: a/b, expect: {status: []}}}", "200 to 599"),
        ("a: {tcp: {address: db}}", "HOST:PORT"),
        ("a: {tcp: {service: a/b, connection: kept}}", "needs `send` and `expect`"),
        ("a: {tcp: {service: a/b, send: {hex: abc}}}", "pairs of hexadecimal digits"),
        ("a: {grpc: {service: a/b, address: 'a:1'}}", "exactly one of service, pods, address"),
        ("a: {exec: {in: {namespace: a}, command: []}}", "needs a command"),
        ("a: {exec: {in: {namespace: a}, command: [b]}, period: 100ms}", "more than 10 commands"),
        ("a: {object: {of: a/b/c, equals: 1}}", "exactly one of field, condition"),
        ("a: {object: {of: a/b/c, field: .a, changed: true}}", "failsAtFirst"),
        ("a: {pods: {namespace: a, atLeast: 0}}", "could not fail"),
        ("a: {reconcile: {object: a/b/c, change: spec, until: .b}}", "is not a field path"),
    ] {
        let found = problems(&[("  milestones:", &format!("  streams:\n    {stream}\n  milestones:"))]);
        assert!(found.contains(expected) && found.contains("example.yaml:8:"), "{stream}: {found}");
    }
    let with = |from, to| problems(&[("  milestones:", &format!("{STREAMS}  milestones:")), (from, to)]);
    assert!(with("when: newLeader", "when: {newHolder: shop}").contains("unknown lease"));
    assert!(with("api/write/lb/reused", "web/@target").contains("no stream matches"));
}

#[test]
fn a_scenario_needs_its_users_streams() {
    let problems =
        problems(&[("      steps:", "      gameday: {symptom: a, cause: b, repair: ''}\n      steps:")]);
    assert!(
        problems.contains("the streams that represent users") && problems.contains("gameday.repair"),
        "{problems}"
    );
}

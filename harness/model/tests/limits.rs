//! Each limit on a suite file accepts its boundary value and rejects values beyond it.

use recoup_model::{limits, plan::from_suite::load, yaml};

use crate::bad_suites::{VALID_SUITE, problems};

const STEP: &str = "signal: {process: etcd, on: raftLeader, signal: KILL}";

#[test]
fn durations_counts_and_rates_have_limits() {
    let spec = |line: &str| ("  profile: ha", format!("  profile: ha\n  {line}"));
    let step = |line: &str| (STEP, format!("{STEP}\n        - {line}"));
    for ((from, to), most, beyond, says) in [
        (step("pause: {on: worker, for: N}"), "168h", "169h", "pause.for: is above the limit of 7 days"),
        (
            step("wait: 4d\n        - wait: N"),
            "3d",
            "4d",
            "steps: the pauses in these steps add up to more than the limit",
        ),
        (spec("observe: N"), "7d", "1000000h", "spec.observe: is above the limit of 7 days"),
        (spec("probes: {api: {period: N}}"), "1ms", "1us", "api.period: is below the minimum of 1 ms"),
        (spec("workload: {replicas: N}"), "10000", "10001", "replicas: is above the limit of 10000"),
        (step("killPods: {count: N}"), "100000", "100001", "count: is above the limit of 100000"),
        (step("load: {mix: {get: 1}, rate: N, for: 9s}"), "100000/s", "100001/s", "limit of 100000/s"),
        (step("load: {mix: {get: 1}, rate: 1/s, size: N, for: 9s}"), "16Mi", "17Mi", "limit of 16Mi"),
    ] {
        assert_eq!(problems(&[(from, &to.replace('N', most))]), "");
        let found = problems(&[(from, &to.replace('N', beyond))]);
        assert!(found.contains(says), "{to}: {found}");
    }
    let (from, flag) = spec("flags: {kube-apiserver: {event-ttl: 8760h}}");
    assert_eq!(problems(&[(from, &flag)]), "", "limits do not apply to component flags");
}

#[test]
fn a_file_beyond_a_limit_is_rejected() {
    let steps = |count: usize| {
        VALID_SUITE
            .replace(STEP, &format!("&s {STEP}"))
            .replace("&s signal: {", "&s {signal: {")
            .replace("KILL}", "KILL}}")
            + &"        - *s\n".repeat(count - 1)
    };
    assert_eq!(load("f", &steps(limits::STEPS)).map(|plans| plans[0].steps.len()), Ok(limits::STEPS));
    let doubling: String = (0..60).map(|n| format!("a{}: &a{} [*a{n}, *a{n}]\n", n + 1, n + 1)).collect();
    for (text, says) in [
        (steps(limits::STEPS + 1), "steps: is above the limit of 1000 entries"),
        (
            format!("a0: &a0 x\n{doubling}"),
            "with its YAML aliases expanded, the file has more than the limit of 100000",
        ),
        (format!("a: &a {}\nb: [{}]", "x".repeat(100_000), "*a,".repeat(200)), "the limit of 16 MiB"),
        ("a: &a [*a]".to_owned(), "this alias is recursive"),
        ("[".repeat(100_000), "nested deeper than the limit of 64"),
        ("- ".repeat(100_000), "nested deeper than the limit of 64"),
        ("a\n---\n".repeat(100_000), "the limit of 1000 documents"),
        (VALID_SUITE.replace("Writes", &"w".repeat(20_000)), "hypothesis: is above the limit of 16 KiB"),
        (VALID_SUITE.to_owned() + &"        - x: 1\n".repeat(20_000), "there are more problems"),
        ("#".repeat(1 << 20) + "\n", "larger than the limit of 1 MiB"),
    ] {
        let read = yaml::decode("f", text.as_bytes()).and_then(|text| load("f", &text));
        let error = read.expect_err(says).to_string();
        assert!(error.contains(says) && error.len() < 30_000, "{says}: {error:.2000}");
    }
}

//! The structure of report.html.

use recoup_model::{
    cluster::configuration::Certificate,
    result::{Length, Percentile, ProxyUse, ServiceGrowth, ServiceStage, StreamResult, WindowResult},
    suite::Window,
    time::Span,
};
use recoup_report::html;

use crate::fixtures;

#[test]
fn texts_from_a_record_are_escaped() {
    let page = html(&fixtures::mixed());
    assert!(!page.contains("<script>alert"), "a description was taken as markup");
    assert!(page.contains("&lt;script&gt;alert(1)"));
    assert_eq!(page.matches("<script>").count(), 1, "only the page's own");
}

#[test]
fn nothing_is_fetched() {
    let page = html(&fixtures::mixed());
    let without_names = page.replace("http://www.w3.org/2000/svg", "");
    for expected in ["http://", "https://", "src=", "<link", "@import", "url(", "<img"] {
        assert!(!without_names.contains(expected), "the page refers to {expected}");
    }
}

#[test]
fn every_experiment_has_a_summary_and_charts() {
    let run = fixtures::mixed();
    let page = html(&run);
    for (number, experiment) in run.experiments.iter().enumerate() {
        assert!(page.contains(&format!("id=\"e{}\"", number + 1)));
        assert!(page.contains(&format!("#e{}", number + 1)), "the matrix leads to {}", experiment.id);
        assert!(page.contains(&experiment.verdict.to_string()));
    }
    assert!(page.contains("No writes for 1.86 s; new leader after 1.38 s (budget 4 s)"));
    assert!(page.contains("New holder: not reached within 60 s after the fault (budget 26 s)"));
    assert!(page.contains("No evidence that step 1 took effect"));
    assert!(page.contains("The profile single has 1 control plane"));
    let drawn = run.experiments.iter().filter(|e| !e.streams.is_empty()).count();
    assert_eq!(page.matches("Timeline of ").count(), drawn);
    assert_eq!(page.matches("Waterfall of ").count(), drawn);
}

#[test]
fn the_first_screen_says_what_was_broken_and_how_long_recovery_took() {
    let details = "class=\"fingerprint\"";
    let page = html(&fixtures::mixed());
    let screen = page.split(details).next().unwrap_or_default();
    for words in [
        "The cluster did not behave as expected.",
        "SIGKILL to etcd on control-plane2 (raft leader).",
        "new leader after 1.38 s (budget 4 s)",
        "<svg class=\"used\"",
    ] {
        assert!(screen.contains(words), "{words}");
    }
    let page = html(&fixtures::run(vec![fixtures::leader_loss()]));
    assert!(page.split(details).next().is_some_and(|screen| screen.contains("Waterfall of ")));
}

/// The table of the experiments is in the order of the run, and may be long.
#[test]
fn failed_experiments_are_named_before_a_long_table() {
    let mut experiments: Vec<_> = (1..=60).map(|_| fixtures::skipped()).collect();
    experiments[49] = fixtures::lease_expiry();
    for (number, experiment) in experiments.iter_mut().enumerate() {
        experiment.id = format!("mine/{}", number + 1);
    }
    let page = html(&fixtures::run(experiments));
    let screen = page.split("<table").next().unwrap_or_default();
    assert!(screen.contains("<p>Failed: <a href=\"#e50\">mine/50</a>.</p>"), "{screen}");
}

#[test]
fn a_milestone_that_was_not_reached_is_an_open_arrow() {
    let page = html(&fixtures::run(vec![fixtures::lease_expiry()]));
    assert_eq!(page.matches("class=\"arrow fail\"").count(), 2);
    assert!(page.contains("not reached when observation ended"));
    assert!(page.contains("more than 60 s"));
    assert!(!page.contains("after 60.0 s"), "a timeout is not a recovery time");
    assert!(page.contains("class=\"outage open\""));
    assert!(page.contains("no failure, or one shorter than 110 ms"));
}

#[test]
fn streams_without_an_outage_are_only_listed() {
    let run = fixtures::run(vec![fixtures::kubelet_down()]);
    let calm = run.experiments[0].streams.iter().filter(|s| s.outages.is_empty()).count();
    let page = html(&run);
    // Writes through the load balancer are always drawn.
    assert!(page.contains(&format!("{} more streams without an outage", calm - 1)));
    assert!(page.contains(">Ready → Ready=Unknown → Ready<"));
}

/// Tooltips need a mouse.
#[test]
fn the_table_of_probes_has_the_most_frequent_error_of_the_longest_outage() {
    let page = html(&fixtures::run(vec![fixtures::leader_loss()]));
    let row = page.split("<tr><td><code>api/write/lb/reused</code>").nth(1).unwrap_or_default();
    let row = row.split("</tr>").next().unwrap_or_default();
    assert!(
        row.contains("1.86 s <span class=\"quiet\">unavailable: etcdserver: leader changed</span>"),
        "{row}"
    );
}

#[test]
fn outages_too_close_to_draw_are_one_bar_with_their_number() {
    let mut experiment = fixtures::kubelet_down();
    let outage = |n: u32| {
        let from = 170.0 + 0.3 * f64::from(n);
        fixtures::outage(from, Some(from + 0.1), 2, &[("refused: nobody listens", 2)])
    };
    experiment.streams.push(fixtures::stream("flapping", (0..300).map(outage).collect()));
    let page = html(&fixtures::run(vec![experiment]));
    assert_eq!(page.matches("flapping: ").count(), 1);
    assert!(page.contains("flapping: 300 outages, 600 failed attempts in 30 s, from"));
    assert!(page.contains("600 × refused: nobody listens") && page.contains("longest of 300"));
}

#[test]
fn a_simulated_page_is_marked() {
    let page = html(&fixtures::simulated());
    assert!(page.contains("<title>SIMULATED recoup"));
    assert!(page.contains("class=\"banner\""));
    assert!(page.contains("class=\"watermark\""));
    let real = html(&fixtures::mixed());
    assert!(!real.contains("SIMULATED"));
    assert!(!real.contains("<div class=\"watermark\""));
}

#[test]
fn a_state_that_a_milestone_waited_for_is_always_drawn() {
    let page = html(&fixtures::run(vec![fixtures::lease_expiry()]));
    let state_row = "<title>holder of kube-controller-manager</title>";
    assert!(page.contains(state_row));
    assert!(!page.contains("<title>holder of kube-scheduler</title>"), "no milestone waited for this Lease");
}

fn median(millis: u64) -> Percentile {
    let estimate = Length::Exactly { value: Span::millis(millis) };
    Percentile { percent: 50, estimate, low: None, high: None, needs: 6 }
}

#[test]
fn nodes_that_cannot_reach_each_other_are_named_and_marked() {
    let mut experiment = fixtures::kubelet_down();
    let window = |part, answered, failed, millis| {
        let connect = (part == Window::Before).then_some(Span::millis(1));
        WindowResult { part, answered, failed, percentiles: vec![median(millis)], connect }
    };
    let pair = |name: &str, during| StreamResult {
        name: name.into(),
        outages: Vec::new(),
        windows: vec![window(Window::Before, 10, 0, 1), during],
        ..experiment.streams[0].clone()
    };
    let pairs = [
        pair("mesh/a/b", window(Window::During, 1, 3, 1)),
        pair("mesh/b/a", window(Window::During, 10, 0, 40)),
        pair("podmesh/b/c", window(Window::During, 0, 4, 1)),
    ];
    experiment.streams.extend(pairs);
    let page = html(&fixtures::run(vec![experiment]));
    assert!(page.contains("<li>a to b: 75 % failed during the fault</li>"));
    assert!(page.contains("<li>b to a: 40 ms during the fault, 1 ms before</li>"));
    assert!(page.contains("1 ms<br><span class=\"quiet\">TCP 1 ms</span>"));
    let pods = page.split("Pod network between echo pods").nth(1).expect("a separate section");
    assert!(pods.contains("<li>b to c: 100 % failed during the fault</li>"));
    assert!(
        page.contains("<td class=\"bad\">75 % failed</td>") && page.contains("<td class=\"slow\">40 ms</td>")
    );
    assert!(!html(&fixtures::mixed()).contains("Network between nodes"), "the probe was off");
}

#[test]
fn a_certificate_that_expires_soon_is_marked() {
    let mut run = fixtures::run(vec![fixtures::kubelet_down()]);
    let certificate = |node: &str, days_left| Certificate {
        node: node.into(),
        file: "apiserver.crt".into(),
        expires: "2027-03-02".into(),
        days_left,
    };
    run.certificates = vec![certificate("a", 300), certificate("b", 12), certificate("c", 300)];
    let page = html(&run);
    assert!(
        page.contains("<summary class=\"warning\">First certificate to expire: 12 days left, until 2027")
    );
    assert!(page.contains("<li>apiserver.crt on a, c: 300 days left, until 2027-03-02</li>"));
    run.certificates.remove(1);
    assert!(!html(&run).contains("<summary class=\"warning\">"));
}

fn with_services() -> recoup_model::result::ExperimentResult {
    let stage = |services, old: Vec<Percentile>| ServiceStage {
        services,
        new: median(100 + u64::from(services)),
        old,
        proxy: Some(ProxyUse {
            during: Span::seconds(40),
            cpu: Span::seconds(4 + u64::from(services) / 200),
            sync: Some(Span::millis(50)),
            programming: None,
            rules: Some(100 + u64::from(services) * 5),
        }),
    };
    let node = |node: &str, old: Vec<Percentile>| {
        let stages = vec![stage(0, old.clone()), stage(2000, old)];
        ServiceGrowth {
            node: node.into(),
            stages,
            per_thousand: Some(1.0),
            per_thousand_low: Some(0.9),
            per_thousand_high: Some(1.1),
            accelerates: None,
            unanswered: 0,
            synced: None,
            queued: None,
            mode: Some("nftables".into()),
        }
    };
    let mut experiment = fixtures::kubelet_down();
    experiment.services = vec![node("a", vec![median(2)]), node("b", Vec::new())];
    experiment
}

#[test]
fn services_are_drawn_as_a_curve_for_every_node() {
    let page = html(&fixtures::run(vec![with_services()]));
    assert!(page.contains("<td>a</td><td>nftables</td><td>1 s (900 ms to 1.1 s)</td>"));
    assert_eq!(page.matches("<path class=\"curve").count(), 3, "b does not probe the existing Service");
    assert!(page.contains("<td>b</td><td>2000</td><td>2.1 s"));
    assert!(page.contains("<td>50 ms</td><td>–</td><td>35 %</td><td>10100</td>"));
    assert!(!page.contains("variants side by side"));
}

#[test]
fn variants_with_services_are_compared_by_their_slowest_workers() {
    let mut first = with_services();
    let mut second = with_services();
    first.id = "mine/services/first".into();
    second.id = "mine/services/second".into();
    first.services[0].stages[1].new = median(3000);
    first.services[1].stages[1].new = median(9000);
    second.services[1].stages[1].old = vec![median(2)];
    second.services[1].stages[1].new = median(4000);
    let page = html(&fixtures::run(vec![first, second]));
    assert!(page.contains("mine/services: variants side by side"));
    assert!(page.contains("<td>first</td><td>2000</td><td>3 s"));
    assert!(page.contains("<td>second</td><td>2000</td><td>4 s"));
}

#[test]
fn control_characters_are_escaped() {
    let mut run = fixtures::mixed();
    run.experiments[0].hypothesis = "a\u{1b}[31m\u{202e}b".to_owned();
    let page = html(&run);
    assert!(page.contains(r"\u001b[31m\u202eb") && !page.contains('\u{1b}'));
}

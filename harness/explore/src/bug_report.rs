//! The Markdown report of a finding, with the headings of a Kubernetes bug report.

use recoup_judge::state::RULES;
use recoup_model::{
    cluster::{
        json::text,
        topology::{Fingerprint, NodeRole},
    },
    remedy::Remedy,
    result::ExplorationFinding,
    state::canaries::{self, NAMESPACES},
};
use serde_json::Value;

use crate::{
    commands::{CLUSTER, Shell, sleep},
    failure::Failure,
    investigation::Investigation,
    scenario::{Scenario, ScenarioStep},
};

/// Polls until the pods are ready. A fixed pause would hide bugs that affect only new containers.
const AWAIT_PODS: &str = "sleep 2\nwhile kubectl get pods -l '!recoup.dev/never-ready' --no-headers | \
                          grep -vE ' ([0-9])/\\1 |Completed'; do sleep 1; done";
const LOG_LINES: usize = 20;
const LOG_WIDTH: usize = 400;

/// The inputs of a bug report, apart from the investigation.
pub struct ReportContext<'a> {
    /// The finding, with its replay command.
    pub finding: &'a ExplorationFinding,
    /// The cluster on which the failure occurred.
    pub cluster: &'a Fingerprint,
    /// The container spec that provides the image and command of the canaries.
    pub container: &'a Value,
    /// The text of the suite file.
    pub suite: &'a str,
    /// The name and the text of each log of the failed run.
    pub logs: &'a [(String, String)],
}

/// A code block. Its fence is longer than any run of backticks in the text.
fn block(language: &str, text: &str) -> String {
    let fence = "`".repeat(text.split(|c| c != '`').map(str::len).fold(2, usize::max) + 1);
    format!("{fence}{language}\n{}\n{fence}\n\n", text.trim_end())
}

/// Renders the bug report for an investigation as Markdown.
pub fn bug_report(investigation: &Investigation, context: &ReportContext<'_>) -> String {
    let Investigation { failure, smallest, name, .. } = investigation;
    let ReportContext { finding, cluster, .. } = context;
    let title =
        failure.violation.as_ref().map_or(name.clone(), |one| format!("{}: {}", one.object, one.message));
    let mut out = format!(
        "# {title} ({})\n\n## What happened?\n\n{}.\n\n{}\n\n",
        smallest.title(),
        failure.message,
        finding.evidence()
    );
    if let Some(violation) = &failure.violation {
        if let Some(issue) = violation.known_issue.as_ref().or(violation.regression_of.as_ref()) {
            out += &format!(
                "The symptom matches [{}]({}) ({}).\n\n",
                issue
                    .id
                    .chars()
                    .flat_map(|c| "\\[]<>`*_".contains(c).then_some('\\').into_iter().chain([c]))
                    .collect::<String>(),
                issue
                    .link
                    .replace('(', "%28")
                    .replace(')', "%29")
                    .replace('<', "%3C")
                    .replace(char::is_whitespace, "%20"),
                issue.versions
            );
        }
        let lines = violation
            .transitions
            .iter()
            .map(|one| format!("{:+7.1} s  {}\n", one.at.seconds() - failure.origin.seconds(), one.text));
        out += &format!(
            "The history of {}, with the steps of the suite below:\n\n{}",
            violation.object,
            block("text", &lines.collect::<String>())
        );
    }
    out += "## What did you expect to happen?\n\n";
    out += &match RULES
        .iter()
        .find(|rule| failure.violation.as_ref().is_some_and(|one| one.rule == rule.name))
    {
        Some(rule) => format!("{} See <{}>.\n\n", rule.statement, rule.source),
        None => "The cluster and its workloads recover, and meet the condition above.\n\n".to_owned(),
    };
    out += "## How can we reproduce it?\n\n### With kubectl and docker\n\n";
    out += "Run the steps as one bash script, because their timing matters.\n\n";
    for (number, (description, commands)) in (1..).zip(manual_steps(smallest, failure, context)) {
        out += &format!("**{number}.** {description}\n\n");
        out.extend((!commands.is_empty()).then(|| block("sh", &commands.join("\n"))));
    }
    out +=
        &format!("### With recoup\n\n{}{}", block("yaml", context.suite), block("console", &finding.replay));
    out += &format!("## Logs\n\n{}", logs(failure, context.logs));
    out + &format!(
        "## Versions\n\n- Kubernetes {}\n- kind node image `{}`\n- {} nodes on a host with {} CPUs\n- recoup {}\n",
        cluster.kubernetes,
        cluster.image,
        cluster.nodes.len(),
        cluster.cpus,
        env!("CARGO_PKG_VERSION")
    )
}

fn create_cluster(scenario: &Scenario, cluster: &Fingerprint) -> Vec<String> {
    let role = |role: NodeRole| {
        if role == NodeRole::ControlPlane { "{role: control-plane}" } else { "{role: worker}" }
    };
    let nodes: Vec<&str> = cluster.nodes.iter().map(|node| role(node.role)).collect();
    let mut commands = vec![
        // With its own kubeconfig, the script cannot reach another cluster.
        "export KUBECONFIG=$(mktemp)".to_owned(),
        format!(
            "kind create cluster --name {CLUSTER} --image {} --wait 3m --config - <<EOF || exit\nkind: Cluster\n\
             apiVersion: kind.x-k8s.io/v1alpha4\nnodes: [{}]\nEOF",
            cluster.image,
            nodes.join(", ")
        ),
        format!("kubectl create namespace {}", NAMESPACES[0]),
        format!("kubectl config set-context kind-{CLUSTER} --namespace {}", NAMESPACES[0]),
    ];
    if scenario.canaries.iter().any(|name| name == "namespace") {
        commands.push(format!("kubectl create namespace {}", NAMESPACES[1]));
    }
    commands
}

/// Returns a description and the shell commands for each step of a manual reproduction.
fn manual_steps(
    scenario: &Scenario,
    failure: &Failure,
    context: &ReportContext<'_>,
) -> Vec<(String, Vec<String>)> {
    let shell = Shell::new(context.container);
    let mut steps = vec![("Create a cluster.".to_owned(), create_cluster(scenario, context.cluster))];
    for canary in canaries::named(&scenario.canaries) {
        steps.push((format!("Create these objects. {}", canary.description), shell.install(canary)));
    }
    if steps
        .iter()
        .flat_map(|(_, commands)| commands)
        .any(|command| command.contains(text(&context.container["image"])))
    {
        let load = format!("{}\nkind load image-archive recoup.tar --name {CLUSTER}", Remedy::ImageSave);
        let description = "Load the image of the canaries. Its process responds to probes, and exits on SIGTERM or after `--run-for`.";
        steps.insert(1, (description.to_owned(), vec![load]));
    }
    steps.push(("Wait until the pods are ready or have completed.".to_owned(), vec![AWAIT_PODS.to_owned()]));
    let list = failure.violation.as_ref().and_then(|one| one.object.split_once(' ')).map(|(kind, name)| {
        let namespace = name.split_once('/').map(|(namespace, _)| format!(" --namespace {namespace}"));
        format!("kubectl get {kind}{}", namespace.unwrap_or_default())
    });
    if let Some(list) = &list {
        steps.push((
            "Watch the objects.".to_owned(),
            vec![format!("{list} --watch --output-watch-events &\nsleep 1")],
        ));
    }
    for step in &scenario.steps {
        steps.push(match step {
            ScenarioStep::Wait(span) => ("Wait.".to_owned(), vec![sleep(span.0)]),
            ScenarioStep::Change(changes) => {
                let operations = changes.iter().filter_map(|name| canaries::change(name)).flatten();
                (
                    format!("Change the objects: {}.", changes.join(", ")),
                    operations.map(|one| shell.operation(one)).collect(),
                )
            }
            ScenarioStep::Fault(fault) => {
                let description =
                    format!("Inject a fault: {}.", fault.step.fault().describe(&shell.node_of(fault)));
                match shell.fault(fault) {
                    Some(command) => (description, vec![command]),
                    None => (
                        description
                            + " **No `kubectl` or `docker` command does this**, so use the suite below.",
                        Vec::new(),
                    ),
                }
            }
        });
    }
    let output = if scenario.final_state.is_empty() { "" } else { " --output yaml" };
    let description = "Compare the output of the watch and the final state with the history above.";
    steps.extend(list.map(|list| (description.to_owned(), vec![format!("sleep 90\n{list}{output}")])));
    steps
}

/// Renders the log lines that mention the violating object or, if there are none, the lines around the time
/// of the failure.
fn logs(failure: &Failure, logs: &[(String, String)]) -> String {
    let mut out = String::new();
    if let Some((_, name)) = failure.violation.as_ref().and_then(|one| one.object.split_once(' ')) {
        for (file, log) in logs {
            let lines = log.lines().filter(|line| line.contains(name.trim_end_matches('*')));
            let lines: Vec<String> = lines.map(|line| line.chars().take(LOG_WIDTH).collect()).collect();
            if !lines.is_empty() {
                let last = lines[lines.len().saturating_sub(LOG_LINES)..].join("\n");
                out +=
                    &format!("The last lines of `{file}` that mention {name}:\n\n{}", block("text", &last));
            }
        }
    }
    if let Some(diagnostics) = failure.diagnostics.as_ref().filter(|_| out.is_empty()) {
        for excerpt in &diagnostics.excerpts {
            let lines: String = excerpt.lines.iter().map(|(_, line)| format!("{line}\n")).collect();
            out += &format!("{}, when {}:\n\n{}", excerpt.of, diagnostics.moment, block("text", &lines));
        }
    }
    if out.is_empty() { "No log lines were collected.\n\n".to_owned() } else { out }
}

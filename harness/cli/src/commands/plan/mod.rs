//! `recoup plan`: shows what experiments would do, and predicts their times. It changes nothing: if a cluster is named,
//! it only reads that cluster's settings.

mod outlook;

use std::{collections::BTreeMap, sync::Arc};

use self::outlook::Outlook;
use anyhow::Result;
use recoup_clusters::{
    Cluster, ClusterCreation, ClusterError, ClusterRequest, Profile, Provider,
    existing::{ExistingProvider, possible_agent_capabilities},
    kubernetes::inspect_profile,
    select::{ClusterOption, provider},
};
use recoup_engine::{Preview, describe_flags, runtime};
use recoup_judge::state::RULES;
use recoup_model::{
    action::Capability,
    cluster::{
        accepted_risks::accept,
        configuration::Configuration,
        risk::{Inspection, Risk},
        topology::{NodeRole, ProviderKind},
    },
    faults::Target,
    humanize::count,
    plan::{
        Plan, ResolvedPlan,
        predict::{DEFAULT_MINOR, Prediction, unpredicted},
        requirements::requirements,
    },
    remedy::Remedy,
    schedule::preference,
    streams::StreamType,
    suite::{Milestone, Routing, Within},
};
use recoup_runner::Options;

use super::{
    launch::{self, reject_real_cluster_options},
    run::{Rerun, choose},
};
use crate::{
    args::{self, RunOptions},
    exit::{CliError, Exit},
    input::prediction::with_flags,
    output::{
        advise,
        describe::{self, join_lines},
        is_verbose, print, tell,
    },
};

pub fn plan(args::Plan { run, output }: &args::Plan) -> Result<Exit> {
    let (args, plans) = match &run.rerun_failed {
        Some(earlier) => {
            let Some(rerun) = Rerun::select(run, earlier.as_deref())? else {
                return print(if *output == args::Format::Json { "[]\n" } else { "" }).map(|()| Exit::Passed);
            };
            (rerun.args.options, rerun.plans)
        }
        // Without a selection, show all experiments, unless the plan must match a run: of a shard, or on the user's cluster.
        None => {
            let RunOptions { disrupt, adopt, .. } = &run.options;
            let (plans, note) = choose(run, run.shard.is_some() || disrupt.is_some() || adopt.is_some())?;
            note.iter().filter(|_| run.shard.is_none()).for_each(|note| tell(note));
            (run.options.clone(), plans)
        }
    };
    let args = &args;
    let mut options = launch::options(args)?;
    options.consent.named_drivers = run.allow_driver;
    let plans = options.dry_run(plans)?;
    launch::warn_of_unknown_experiments(&options, plans.iter().map(|plan| &*plan.id))?;
    let of_run = options.settings_for(&plans);
    let kind = if args.cluster == ClusterOption::Sim { ProviderKind::Sim } else { ProviderKind::Kind };
    // Must outlive the clusters, whose connections run on it.
    let runtime = runtime::of(kind)?;
    // Only the command line counts here, because the cluster of an earlier run may have been deleted.
    let is_named = names_cluster(&run.options);
    let mut sources: BTreeMap<&str, Source> = BTreeMap::new();
    let mut text = String::new();
    if let Some(context) = &args.disrupt {
        let source = runtime.block_on(read_by_kubeconfig(args, &options, context, &plans))?;
        text += &describe_source("settings", &source);
        sources = plans.iter().map(|plan| (&*plan.profile, source.clone())).collect();
    }
    for plan in &plans {
        if sources.contains_key(&*plan.profile) {
            continue;
        }
        let profile = of_run.load_profile(&plan.profile)?;
        let source = if is_named {
            runtime.block_on(read_cluster(
                args.adopt.as_ref(),
                &args.creation,
                kind,
                of_run.cluster_request(&plan.profile)?,
            ))?
        } else {
            use_defaults(&profile)
        };
        text += &describe_source(&format!("settings for profile {}", plan.profile), &source);
        sources.insert(&plan.profile, source);
    }
    text.push('\n');
    let mut inspections: BTreeMap<&str, Inspection> = BTreeMap::new();
    for (profile, source) in &sources {
        let cluster: Option<&str> = source.cluster.as_ref().map(|cluster| &*cluster.fingerprint().cluster);
        // With --disrupt, all profiles share one cluster.
        let mut inspection: Option<Inspection> =
            inspections.values().find(|known| Some(&*known.cluster) == cluster).cloned();
        if inspection.is_none() {
            inspection = inspect(source, &of_run.load_profile(profile)?, &runtime);
            inspection
                .iter_mut()
                .for_each(|found| found.unmatched = accept(&mut found.risks, &options.accepted_risks));
            text.extend(inspection.iter().map(|found| recoup_report::inspection_text(found, is_verbose())));
        }
        inspections.extend(inspection.map(|inspection| (*profile, inspection)));
    }
    let (exit, why_not_passed) = gate(args.state.strict, &plans, &sources, &inspections);

    let mut runnable: Vec<ResolvedPlan> = Vec::new();
    let mut blocks: Vec<Block> = Vec::new();
    let mut json: Vec<serde_json::Value> = Vec::new();
    for plan in &plans {
        let source = &sources[&*plan.profile];
        let profile = of_run.load_profile(&plan.profile)?;
        let settings = with_flags(&source.settings, &plan.flags);
        let inspection: Option<&Inspection> = inspections.get(&*plan.profile);
        let risks: Vec<Risk> = inspection.map(|found| found.risks.clone()).unwrap_or_default();
        let (plan, outlook) = runtime.block_on(Outlook::of(plan, &profile, source, &options.consent, &risks));
        let plan = ResolvedPlan {
            risks,
            ..ResolvedPlan::predicted(plan.for_control_planes(settings.control_planes as usize), &settings)
        };
        if *output == args::Format::Json {
            json.push(outlook.json(&plan, inspection)?);
        }
        blocks.push(describe_plan(&plan, &outlook, profile, &settings, source.cluster.as_deref())?);
        runnable.extend(outlook.will_run().then_some(plan));
    }
    if *output == args::Format::Json {
        why_not_passed.into_iter().for_each(tell);
        return print(&format!("{:#}\n", serde_json::Value::Array(json))).map(|()| exit);
    }
    let is_variant = |one: &Block, next: &Block| {
        !is_verbose() && one.experiment() == next.experiment() && one.rows.first() == next.rows.first()
    };
    text.extend(blocks.chunk_by(is_variant).map(lay_out));
    if args.state.strict || plans.iter().any(Plan::tests_rejoin) {
        let mut distinct: Vec<&Inspection> = inspections.values().collect();
        distinct.dedup_by_key(|inspection| &inspection.cluster);
        text.extend(
            distinct.into_iter().map(|inspection| recoup_report::forecast_text(inspection, is_verbose())),
        );
        text.extend((!is_named).then_some(
            "With --context NAME, this command forecasts what the loss of a node does to your workloads.\n",
        ));
    }
    let end = if is_named { "Settings were read, nothing was changed" } else { "No cluster was used" };
    if args.node_agent {
        text +=
            "No node agent was deployed. A run may skip more if the nodes are private or lack a feature.\n";
    } else if args.disrupt.is_some() {
        text += "With --node-agent, a run can also include experiments that need access to the nodes.\n";
    }
    text += &format!("{} {end}.\n", summarize(&runnable, plans.len()));
    if !is_verbose() && runnable.iter().any(|plan| !plan.predictions.is_empty()) {
        text += "--verbose shows which budgets are predicted, and how they are calculated.\n";
    }
    text.extend(why_not_passed.map(|why| format!("{why}\n")));
    advise(&text).map(|()| exit)
}

/// The exit code, and why it is not 0.
fn gate(
    is_strict: bool,
    plans: &[Plan],
    sources: &BTreeMap<&str, Source>,
    inspections: &BTreeMap<&str, Inspection>,
) -> (Exit, Option<&'static str>) {
    let has_open_risk: bool =
        inspections.values().flat_map(|found| &found.risks).any(|risk| risk.accepted.is_none());
    let has_failed_read: bool = inspections.values().any(|found| !found.unread.is_empty());
    let lacks_nodes: bool = sources
        .values()
        .flat_map(|source| &source.cluster)
        .any(|cluster| cluster.fingerprint().nodes.is_empty());
    let (exit, why) = if is_strict && has_open_risk {
        (Exit::Failed, "The cluster has risks that are not accepted, which fails with --strict.")
    } else if has_failed_read && (is_strict || lacks_nodes || plans.iter().any(Plan::tests_rejoin)) {
        (
            Exit::Inconclusive,
            "The plan is incomplete, because recoup could not read the cluster. The `not inspected` lines say what failed.",
        )
    } else if is_strict && inspections.is_empty() {
        (
            Exit::Inconclusive,
            "--strict needs a real cluster to inspect; add --disrupt CONTEXT, --adopt CLUSTER or --cluster kind.",
        )
    } else {
        return (Exit::Passed, None);
    };
    (exit, Some(why))
}

/// Inspects the cluster, or else the user's kind configuration.
fn inspect(source: &Source, profile: &Profile, runtime: &tokio::runtime::Runtime) -> Option<Inspection> {
    match &source.cluster {
        Some(cluster) => runtime.block_on(cluster.inspect()),
        None => profile.kind_config.is_some().then(|| inspect_profile(profile)),
    }
}

fn summarize(runnable: &[ResolvedPlan], selected: usize) -> String {
    let experiments = count(selected, "experiment");
    let durations = format!("{} without setup and health checks", describe::durations(runnable));
    match runnable.len() {
        0 => format!("0 of {experiments} can run; the SKIPPED lines say why."),
        all if all == selected => format!("{experiments}, {durations}."),
        some => format!(
            "{some} of {experiments} can run, in {durations}; the SKIPPED lines say why the others cannot."
        ),
    }
}

fn describe_source(heading: &str, source: &Source) -> String {
    let notes = source.settings.warnings.iter().map(|warning| format!("  note: {warning}\n"));
    format!("{heading}: {}\n{}", source.origin, notes.collect::<String>())
}

/// The settings that times are predicted from.
#[derive(Clone)]
pub struct Source {
    /// A description of where the settings come from.
    origin: String,
    pub settings: Configuration,
    /// The cluster that the settings were read from, if any.
    cluster: Option<Arc<dyn Cluster>>,
    /// The capabilities that a run has in addition, for example through its node agents.
    assumed: Vec<Capability>,
    preview: Arc<Preview>,
}

impl Source {
    fn of_cluster(cluster: Arc<dyn Cluster>, origin: String, assumed: Vec<Capability>) -> Source {
        let settings = cluster.configuration().clone();
        Source { preview: Arc::default(), assumed, origin, settings, cluster: Some(cluster) }
    }
}

/// True if an argument names or describes a cluster.
fn names_cluster(args: &RunOptions) -> bool {
    let args::ClusterArgs { name, image, kubernetes } = &args.creation;
    let named = [&args.adopt, &args.disrupt, name, image, kubernetes].into_iter().any(Option::is_some);
    named || args.cluster != ClusterOption::Auto
}

fn use_defaults(profile: &Profile) -> Source {
    let minor = profile.minor().unwrap_or(DEFAULT_MINOR);
    let origin = format!(
        "documented defaults of Kubernetes 1.{minor} and profile {}; a run reads the cluster's actual \
         settings, as `{}` does",
        profile.name,
        Remedy::PlanOfKind
    );
    Source {
        preview: Arc::default(),
        assumed: Vec::new(),
        origin,
        settings: profile.configuration(minor),
        cluster: None,
    }
}

/// Reads the accessible settings of the cluster of a kubeconfig context.
async fn read_by_kubeconfig(
    args: &RunOptions,
    options: &Options,
    context: &str,
    plans: &[Plan],
) -> Result<Source> {
    let existing = &options.existing;
    // Without node agents, because they would have to be deployed first.
    let provider = ExistingProvider::new(existing.kubeconfig.clone(), existing.pods_for(plans), false)
        .with_drivers(options.consent.drivers.clone());
    let requested = ClusterRequest {
        ingress_class: args.ingress_class.clone(),
        ..args.creation.cluster_request(&plans[0].profile)?
    };
    let (cluster, _) = provider.obtain(&requested, &|message| tell(&message)).await?;
    let origin = format!("read from context {context}, Kubernetes {}", cluster.fingerprint().kubernetes);
    let assumed = if args.node_agent { possible_agent_capabilities(&*cluster).await } else { Vec::new() };
    Ok(Source::of_cluster(cluster, origin, assumed))
}

/// Reads the settings of the cluster that a run with these arguments would use.
pub async fn read_cluster(
    adopt: Option<&String>,
    creation: &args::ClusterArgs,
    kind: ProviderKind,
    mut requested: ClusterRequest,
) -> Result<Source> {
    if kind.simulated() {
        reject_real_cluster_options(adopt, creation, &Remedy::PlanOfKind)?;
    }
    if let Some(name) = adopt {
        requested.name = name.clone();
        requested.adopt = true;
    }
    let provider = provider(kind);
    let mut assumed: Vec<Capability> = Vec::new();
    // A simulated cluster is created on demand, and exists only in this process.
    if !kind.simulated() {
        match provider.nodes(&requested.name).await {
            Err(ClusterError::NoSuchCluster(_)) => return Err(no_such_cluster(&requested).into()),
            found => drop(found?),
        }
        // Reject the same clusters as a run would.
        provider.usable(&requested).await?;
        // A run may change its own cluster permanently, whereas an adopted cluster lacks that capability.
        assumed.extend((!requested.adopt).then_some(Capability::Disposable));
        // Adopt the cluster so that it is never replaced, and do not create it if it disappears now.
        requested.adopt = true;
        requested.creation =
            ClusterCreation::new("plan", |name| async { Err(ClusterError::NoSuchCluster(name)) });
    }
    let (cluster, _) = provider.obtain(&requested, &|message| tell(&message)).await?;
    let found = cluster.fingerprint();
    let sort = if kind.simulated() { "SIMULATED" } else { "kind" };
    let origin = format!("read from {sort} cluster {}, Kubernetes {}", found.cluster, found.kubernetes);
    Ok(Source::of_cluster(cluster, origin, assumed))
}

fn no_such_cluster(requested: &ClusterRequest) -> CliError {
    let name = &requested.name;
    let profile = &requested.profile.name;
    let named = (*name != format!("recoup-{profile}")).then(|| name.clone());
    let up = Remedy::ClusterUp { profile: profile.clone(), name: named };
    let message = format!("there is no kind cluster {name:?} to read settings from");
    let help =
        format!("`{up}` creates it; if no cluster is named, times are predicted from documented defaults");
    CliError::new(Exit::NoCluster, message, help)
}

/// A heading, and its text.
type Row = (String, String);

/// The description of an experiment.
struct Block {
    id: String,
    /// The hypothesis comes first.
    rows: Vec<Row>,
}

impl Block {
    /// The id without the variant.
    fn experiment(&self) -> &str {
        self.id.rsplit_once('/').map_or(&self.id, |(experiment, _)| experiment)
    }
}

/// Formats the variants of an experiment. Rows that all variants share are printed once, except for steps.
fn lay_out(variants: &[Block]) -> String {
    let section = |title: &str, rows: Vec<&Row>| {
        let rows = rows.iter().map(|(head, body)| format!("  {head:<11} {}\n", body.replace('\n', " ")));
        format!("{title}\n{}", rows.collect::<String>())
    };
    let [first, _, ..] = variants else {
        return variants.iter().map(|one| section(&one.id, one.rows.iter().collect()) + "\n").collect();
    };
    let is_common =
        |row: &&Row| !row.0.starts_with("step") && variants.iter().all(|one| one.rows.contains(row));
    let title = format!("{}, in each of these {} variants", first.experiment(), variants.len());
    let own =
        variants.iter().map(|one| section(&one.id, one.rows.iter().filter(|row| !is_common(row)).collect()));
    section(&title, first.rows.iter().filter(is_common).collect()) + &own.collect::<String>() + "\n"
}

/// A milestone with its predicted interval as its budget.
fn with_budget(milestone: &Milestone, Prediction { low, high, .. }: &Prediction) -> Milestone {
    let at_least = milestone.at_least.max(Some(*low).filter(|low| !low.0.is_zero()));
    Milestone { at_least, within: Some(Within::Span(*high)), ..milestone.clone() }
}

fn describe_plan(
    plan: &ResolvedPlan,
    outlook: &Outlook,
    profile: Profile,
    settings: &Configuration,
    cluster: Option<&dyn Cluster>,
) -> Result<Block> {
    let verbose = is_verbose();
    let mut rows = Vec::new();
    let mut line = |head: &str, body: String| rows.push((head.to_owned(), body));
    line("hypothesis", join_lines(&plan.hypothesis));
    let count_nodes = |role, name| {
        let number = cluster
            .map_or_else(|| profile.count(role), |found| found.fingerprint().hosts_with_role(role).count());
        count(number, name)
    };
    let name = cluster.map(|found| format!("{}, ", found.fingerprint().cluster)).unwrap_or_default();
    let planes = count_nodes(NodeRole::ControlPlane, "control plane node");
    let workers = count_nodes(NodeRole::Worker, "worker");
    let is_unlisted: bool = cluster.is_some_and(|found| found.fingerprint().hosts().is_empty());
    let size: String =
        if is_unlisted { "nodes not visible".to_owned() } else { format!("{planes}, {workers}") };
    line("cluster", format!("{name}profile {}: {size}", profile.name));
    let needs = requirements(plan);
    let has_no_workers: bool =
        cluster.is_some_and(|found| found.fingerprint().with_role(NodeRole::Worker).count() == 0);
    let workers: usize = if needs.shares_nodes && has_no_workers { 0 } else { needs.workers };
    let nodes = [(needs.control_planes, "control plane node"), (workers, "worker")];
    let nodes = nodes.into_iter().filter(|(number, _)| *number > 0);
    let nodes = nodes.map(|(number, role)| format!("at least {}", count(number, role)));
    let needed: Vec<String> = nodes.chain(needs.capabilities.iter().map(ToString::to_string)).collect();
    if !needed.is_empty() {
        line("needs", needed.join(", "));
    }
    plan.untested.iter().for_each(|what| line("not tested", what.clone()));
    outlook.rows().into_iter().for_each(|(head, body)| line(head, body));
    let tolerations =
        plan.workload.toleration_seconds.map(|s| format!(", evicted after {s} s")).unwrap_or_default();
    let routing = match plan.workload.routing {
        Routing::Even => "",
        Routing::SessionAffinity => ", sessionAffinity: ClientIP",
        Routing::Local => ", internalTrafficPolicy: Local",
        Routing::External => ", externalTrafficPolicy: Local",
    };
    line("echo pods", count(plan.workload.replicas as usize, "pod") + &tolerations + routing);
    if let Some(app) = &plan.app {
        line("application", format!("{}, installed once for all experiments", app.name));
    }
    let state = &plan.state;
    if !state.canaries.is_empty() {
        line("canaries", format!("{}; all rules are enforced on them", state.canaries.join(", ")));
    }
    if !state.optional_canaries.is_empty() {
        line("canaries", format!("{}, only on kind", state.optional_canaries.join(", ")));
    }
    for rule in RULES.iter().filter(|rule| state.rules.contains(&rule.name)) {
        line("rule", format!("{}: a PASS needs {}", rule.name, rule.case));
        rule.missing_canary(state).into_iter().for_each(|problem| line("PROBLEM", problem));
    }
    plan.setup.iter().for_each(|step| line("setup", step.describe()));
    for (name, stream) in &plan.declared {
        let what = stream.kind().map(StreamType::describe).unwrap_or_default();
        line("stream", format!("{name}: every {}, {what}", stream.rate().period));
    }
    let (least, most) = describe::duration(plan);
    line("duration", format!("{} to {}", describe::about(least), describe::about(most)));
    if verbose {
        line("baseline", format!("{} of probing before the first fault", plan.baseline));
    }
    for (number, step) in (1..).zip(&plan.steps) {
        let target: Option<&Target> = step.on();
        let nodes: Option<String> = match plan.turns.as_ref().filter(|turns| target == Some(&turns.target()))
        {
            Some(turns) => Some(turns.to_string()),
            None => target
                .and_then(|target| outlook.slots.first()?.node_of(target))
                .map(|chosen| format!("{} ({})", chosen.node, chosen.why))
                .or_else(|| Some(preference(plan, step)?.to_owned())),
        };
        let described: String =
            nodes.map_or_else(|| describe::step(step), |nodes| step.fault().describe(&nodes));
        line(&format!("step {number}"), described);
    }
    if plan.until_reached {
        line(
            "steps",
            "stop early once all milestones are reached, but not before half of their duration".to_owned(),
        );
    }
    if verbose {
        line(
            "recovery",
            format!("stable after {} without failures; observed for up to {}", plan.stable, plan.observed()),
        );
    }
    for (pod, args) in &plan.flags {
        line("settings", format!("{} during the experiment", describe_flags(*pod, args)));
    }
    if let Some(mode) = plan.kube_proxy_mode {
        line("settings", format!("kube-proxy in {mode} mode during the experiment"));
    }
    let unpredicted = unpredicted(plan, settings);
    let shown = |milestone: &Milestone| match plan.predictions.get(&milestone.name) {
        Some(prediction) if !verbose && milestone.within == Some(Within::Predicted) => {
            with_budget(milestone, prediction)
        }
        _ => milestone.clone(),
    };
    for milestone in &plan.milestones.iter().map(shown).collect::<Vec<_>>() {
        line("milestone", describe::milestone(plan, milestone));
        if let Some(prediction) = plan.predictions.get(&milestone.name).filter(|_| verbose) {
            line("", format!("  predicted {prediction}"));
            prediction.arithmetic.iter().for_each(|addend| line("", format!("    {addend}")));
        }
        for (_, why) in unpredicted.iter().filter(|(name, _)| *name == milestone.name) {
            line("warning", format!("{}: no interval is predicted: {why}", milestone.name));
        }
    }
    describe::assertions(&plan.assertions).for_each(|text| line("assertion", text));
    Ok(Block { id: plan.id.clone(), rows })
}

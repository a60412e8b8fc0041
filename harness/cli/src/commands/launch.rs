//! Creates a runner from command-line options.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use recoup_clusters::{
    Discarded,
    existing::{KubeconfigOptions, PodSource},
};
use recoup_engine::{Settings, TRIES};
use recoup_model::{
    plan::{Plan, builtin::builtin, selects},
    remedy::{Remedy, RunOn},
    similar::similar,
};
use recoup_runner::{Consent, Existing, Options, Prepared, Runner, new_seed};

use super::reap;
use crate::{
    args,
    exit::{CliError, Exit},
    input::user_file,
    output::terminal::say,
};

/// Converts command-line options to runner options.
pub fn options(args: &args::RunOptions) -> Result<Options> {
    // With --repeat, the next repetition serves as the retry.
    let default_tries = if args.repeat.is_some_and(|times| times > 1) { 1 } else { TRIES };
    let kubeconfig = KubeconfigOptions { file: args.kubeconfig.clone(), context: args.disrupt.clone() };
    let existing = Existing {
        kubeconfig: kubeconfig.clone(),
        pods: PodSource::of(
            args.workload_image.clone(),
            args.image_pull_secret.clone(),
            args.deliver_binary || args.node_agent,
        ),
        node_agent: args.node_agent,
    };
    let consent = Consent {
        driver: args.driver.clone(),
        programs: args.allow_programs,
        host_access: args.allow_host_access,
        node_loss: args.allow_node_loss,
        no_workers: args.allow_no_workers,
        api_outage: args.allow_api_outage,
        drain: args.allow_drain,
        empty_dirs: args.delete_emptydir_data,
        full_failover: args.full_failover,
        ..Consent::default()
    };
    let drivers = consent.drivers.clone();
    let settings = Settings {
        runs: args.runs.dir.clone(),
        seed: args.seed.unwrap_or_else(new_seed),
        name: args.disrupt.clone().or_else(|| args.adopt.clone()).or_else(|| args.creation.name.clone()),
        kind_config: args.kind_config.file.clone(),
        image: args.creation.image.clone(),
        version: args.creation.kubernetes.clone(),
        adopt: args.adopt.is_some() || args.disrupt.is_some(),
        ingress_class: args.ingress_class.clone(),
        delete: args.delete,
        keep_failed: args.keep_failed,
        tries: args.retries.map_or(default_tries, |retries| retries + 1),
        reaper: Some(Arc::new(move |dir| reap::command(dir, &kubeconfig, &drivers))),
        ..Settings::default()
    };
    Ok(Options {
        settings,
        cluster: args.cluster,
        existing,
        consent,
        profile: args.profile.clone(),
        upgrade_to: args.upgrade_to.clone(),
        setup: args.setup.clone(),
        repeat: args.repeat,
        fail_fast: args.fail_fast,
        app: args.app.as_deref().map(user_file::application).transpose()?,
        add_nodes: args.add_nodes,
        strict: args.state.strict,
        known_issues: user_file::known_issues(&args.state.known_issues)?,
        accepted_risks: user_file::accepted_risks(&args.accept_risks)?,
    })
}

/// Prepares the plans, and prints which cluster provider was selected. Does not touch a cluster.
pub fn prepare(
    args: &args::RunOptions,
    options: Options,
    plans: Vec<Plan>,
) -> Result<(Runner, Vec<Prepared>)> {
    let (runner, plans) = choose(args, options, plans)?;
    say(&runner.selected().to_string());
    Ok((runner, plans))
}

/// Like [`prepare`], but rejects the simulation. `activity`, such as "a check", appears in the error.
pub fn prepare_real(
    activity: &str,
    args: &args::RunOptions,
    options: Options,
    plans: Vec<Plan>,
) -> Result<(Runner, Vec<Prepared>)> {
    let (runner, plans) = choose(args, options, plans)?;
    let selected = runner.selected();
    if selected.kind.simulated() {
        let message = format!("{activity} needs a real cluster, but {}", selected.why);
        let help =
            format!("`{}` shows what is missing; or use an existing cluster with --disrupt", Remedy::Doctor);
        return Err(CliError::new(Exit::NoCluster, message, help).into());
    }
    say(&selected.to_string());
    Ok((runner, plans))
}

/// Prepares a plan that was generated during a run. [`Options::prepare`] blocks, so it runs on another thread.
pub async fn prepare_generated(options: Options, plan: Plan) -> Result<Prepared> {
    let mut prepared = tokio::task::spawn_blocking(move || options.prepare(vec![plan])).await??;
    prepared.pop().context("the generated experiment has no plan")
}

/// Warns of each `reproducedBy` in the user's known issues that selects nothing. This is not an error, because the
/// experiment may be in a suite file that this run does not load.
pub fn warn_of_unknown_experiments<'a>(
    options: &Options,
    selected: impl Iterator<Item = &'a str>,
) -> Result<()> {
    if options.known_issues.is_empty() {
        return Ok(());
    }
    let builtin = builtin()?;
    let mut ids: Vec<&str> = selected.collect();
    ids.extend(builtin.iter().map(|plan| &*plan.id));
    for issue in &options.known_issues {
        for name in issue.reproduced_by.iter().filter(|name| !ids.iter().any(|id| selects(name, id))) {
            let advice = similar(name, ids.iter().copied())
                .first()
                .map(|id| format!("; did you mean {id}?"))
                .unwrap_or_default();
            say(&format!(
                "warning: known issue {}: `reproducedBy` has {name:?}, which is neither a built-in nor a selected \
                 experiment{advice}",
                issue.id
            ));
        }
    }
    Ok(())
}

fn choose(args: &args::RunOptions, options: Options, plans: Vec<Plan>) -> Result<(Runner, Vec<Prepared>)> {
    ensure!(!plans.is_empty(), "there is no experiment");
    warn_of_unknown_experiments(&options, plans.iter().map(|plan| &*plan.id))?;
    let plans = options.schedule(plans)?;
    let runner = Runner::choose(options, &plans)?;
    if runner.selected().kind.simulated() {
        reject_real_cluster_options(args.adopt.as_ref(), &args.creation, &Remedy::Run(RunOn::Kind))?;
    }
    Ok((runner, plans))
}

/// Rejects options that do not apply to a simulated cluster.
pub fn reject_real_cluster_options(
    adopt: Option<&String>,
    creation: &args::ClusterArgs,
    instead: &Remedy,
) -> Result<(), CliError> {
    if adopt.or(creation.image.as_ref()).or(creation.kubernetes.as_ref()).is_none() {
        return Ok(());
    }
    let message = "--adopt, --image and --kubernetes need a real cluster";
    Err(CliError::new(Exit::Usage, message, format!("remove these options, or use `{instead}`")))
}

/// Tells the user how to delete a cluster that the run created and kept.
pub fn report_retained_cluster(name: &str, what: Discarded) {
    if what == Discarded::Complete {
        say(&format!(
            "cluster {name} is kept for the next run; to delete it: {}",
            Remedy::cluster_down(name)
        ));
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::Parser;
    use recoup_model::plan::{builtin::builtin, from_suite::load};

    use super::*;

    fn of_run(words: &[&str]) -> Options {
        let parsed = args::Cli::parse_from([&["recoup", "run"], words].concat());
        let args::Command::Run(run) = parsed.command else { panic!("{parsed:?}") };
        options(&run.options).unwrap()
    }

    #[test]
    fn trials_come_in_rounds_within_a_profile() {
        let known = builtin().unwrap().remove(0);
        let plans = [("a", "ha"), ("c", "single"), ("b", "ha")];
        let plans =
            plans.map(|(id, profile)| Plan { id: id.into(), profile: profile.into(), ..known.clone() });
        let rounds = of_run(&["--repeat", "2"]).schedule(plans.into()).unwrap();
        let trials: Vec<String> = rounds.iter().map(|plan| format!("{}{}", plan.id, plan.trial)).collect();
        assert_eq!(trials, ["a1", "b1", "a2", "b2", "c1", "c2"]);
    }

    #[test]
    fn the_reaper_inherits_the_drivers_that_the_run_may_use() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let driver = file.path().canonicalize().unwrap();
        let suite = "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {name: a/b}\nspec:\n  hypothesis: h\n  \
            profile: ha\n  assertions: [{gap: {of: api/read/lb/reused, max: 5s}}]\n  \
            variants: [{name: default, steps: [{operation: {name: x, driver: PATH}}]}]\n";
        let plans = || load("x.yaml", &suite.replace("PATH", driver.to_str().unwrap())).unwrap();
        let mut options = of_run(&[]);
        options.consent.named_drivers = true;
        options.prepare(plans()).unwrap();
        assert!(of_run(&[]).prepare(plans()).is_err(), "another run has no such consent");
        let command = options.settings.reaper.unwrap()(Path::new("run"));
        let parsed = args::Cli::parse_from(std::iter::once(command.get_program()).chain(command.get_args()));
        let args::Command::Reap(reap) = parsed.command else { panic!("{parsed:?}") };
        assert_eq!(reap.driver, [driver]);
    }
}

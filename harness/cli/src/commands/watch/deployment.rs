//! `--manifests`: the files and the command line of a watch that runs in the cluster.

use std::{collections::BTreeMap, path::Path};

use anyhow::{Result, bail};
use recoup_clusters::{
    existing::deployment::{NAME, PORT, WatchDeployment},
    kubernetes::permissions::{OwnPods, Permissions},
};
use recoup_model::{plan::Plan, suite::is_kind_config};
use recoup_runner::Runner;

use crate::{
    args::watch::Args,
    exit::{CliError, Exit},
    input::{select::files_named, user_file},
};

/// Renders the manifests for `kubectl apply`. Reads the cluster's API discovery, and changes nothing.
pub async fn manifests(args: &Args, runner: &Runner, image: &str, plans: &[Plan]) -> Result<String> {
    plans.iter().try_for_each(check_self_contained)?;
    let options = &args.options;
    let pods = match (&options.workload_image, options.node_agent) {
        (None, _) => OwnPods::None,
        (Some(_), false) => OwnPods::Workload,
        (Some(_), true) => OwnPods::Agents,
    };
    let api = runner.provider().objects(options.disrupt.as_deref().unwrap_or_default()).await?;
    let permissions = Permissions::of(plans, pods, &*api).await?;
    let mut files = BTreeMap::new();
    let mut words = vec!["watch".to_owned()];
    let mut mount = |file: &Path| {
        let name = file
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        let name = format!("{}-{name}.yaml", files.len() + 1);
        files.insert(name.clone(), user_file::read(file)?);
        anyhow::Ok(format!("/suites/{name}"))
    };
    for suite in &args.suites {
        let own = files_named(suite)?;
        words.extend(own.is_empty().then(|| suite.clone()));
        words.extend(own.iter().map(|file| mount(file)).collect::<Result<Vec<_>>>()?);
    }
    words.extend(options.app.as_deref().map(&mut mount).transpose()?.map(|file| format!("--app={file}")));
    for file in &options.state.known_issues {
        words.push(format!("--known-issues={}", mount(file)?));
    }
    for file in &options.accept_risks {
        words.push(format!("--accept-risks={}", mount(file)?));
    }
    words.extend(args.guard.as_deref().map(mount).transpose()?.map(|file| format!("--guard={file}")));
    words.extend(arguments(args));
    let secrets = [("RECOUP_WEBHOOK", &args.webhook), ("RECOUP_PROMETHEUS", &args.prometheus)];
    let secrets: BTreeMap<_, _> =
        secrets.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?))).collect();
    Ok(WatchDeployment { image, words, files, secrets, permissions, max_size: args.max_size.0 }.manifests())
}

/// Rejects a plan that refers to local files, which the pod would not have.
fn check_self_contained(plan: &Plan) -> Result<()> {
    let mut copy = plan.clone();
    let mut applies = copy.applies_mut();
    let renders =
        applies.any(|apply| !apply.files.is_empty() || apply.helm.is_some() || apply.kustomize.is_some());
    let has_ca = plan
        .declared
        .values()
        .any(|stream| stream.request().iter().flat_map(|http| &http.tls).any(|tls| tls.ca.is_some()));
    if renders || has_ca || is_kind_config(&plan.profile) {
        let message = format!("{} refers to local files, which would not exist in the pod", plan.id);
        let help = "inline the manifests under `objects`, use a built-in `profile`, and remove `tls.ca`";
        bail!(CliError::new(Exit::Usage, message, help));
    }
    Ok(())
}

/// The options of the command in the pod.
fn arguments(args: &Args) -> Vec<String> {
    let options = &args.options;
    let fixed = [
        "--disrupt=in-cluster".to_owned(),
        "--runs=/runs".to_owned(),
        format!("--listen=0.0.0.0:{PORT}"),
        format!("--state={NAME}/state"),
    ];
    let given = [
        ("--interval", Some(args.interval.to_string())),
        ("--hours", args.hours.map(|hours| hours.to_string())),
        ("--days", args.days.map(|days| days.to_string())),
        ("--time-zone", args.time_zone.clone()),
        ("--guard-outage", args.guard.as_ref().map(|_| args.guard_outage.written())),
        ("--max-size", Some(format!("{}Ki", args.max_size.0.div_ceil(1024)))),
        ("--workload-image", options.workload_image.clone()),
        ("--ingress-class", options.ingress_class.clone()),
        ("--seed", options.seed.map(|seed| seed.to_string())),
    ];
    let objectives = args.objective.iter().map(|one| ("--objective", Some(one.to_string())));
    let queries = args.stop_if.iter().map(|query| ("--stop-if", Some(query.clone())));
    let values = given.into_iter().chain(objectives).chain(queries);
    // The kubelet expands `$(NAME)` in arguments, and reduces `$$` to `$`. See `Container.Args` in
    // <https://github.com/kubernetes/api/blob/v0.36.0/core/v1/types.go>.
    let values = values.filter_map(|(name, value)| Some(format!("{name}={}", value?.replace('$', "$$"))));
    let switches = [
        ("--random", args.random),
        ("--strict", options.state.strict),
        ("--node-agent", options.node_agent),
        ("--allow-node-loss", options.allow_node_loss),
        ("--allow-no-workers", options.allow_no_workers),
        ("--allow-api-outage", options.allow_api_outage),
        ("--allow-drain", options.allow_drain),
        ("--delete-emptydir-data", options.delete_emptydir_data),
        ("--full-failover", options.full_failover),
        ("--allow-programs", options.allow_programs),
    ];
    fixed
        .into_iter()
        .chain(values)
        .chain(switches.iter().filter(|(_, is_on)| *is_on).map(|(name, _)| (*name).to_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Cli, Command};

    fn parse(words: impl IntoIterator<Item = String>) -> Args {
        let all = ["recoup", "watch", "slo"]
            .map(str::to_owned)
            .into_iter()
            .chain(words)
            .chain(["--prometheus=http://p".to_owned()]);
        let Command::Watch(args) = Cli::parse_from(all).command else { panic!() };
        *args
    }

    #[test]
    fn the_pod_gets_the_options_that_were_given() {
        let line = "--interval 5s..1m --random --hours 22-2 --days sat-mon --time-zone UTC --max-size 1Gi --stop-if 'up == 0' \
                    --objective 'slo:a b=99.9% within 5s over 1d' --disrupt c --workload-image w --node-agent --seed 4 --strict";
        let given = parse(shlex::split(line).unwrap());
        let got = parse(arguments(&given));
        let watch = |args: &Args| {
            (
                args.interval,
                args.random,
                args.hours,
                args.days,
                args.max_size,
                args.stop_if.clone(),
                args.objective.clone(),
            )
        };
        assert_eq!(watch(&got), watch(&given));
        assert!(got.options.state.strict);
        assert_eq!(
            (got.options.node_agent, got.options.seed, got.options.disrupt.as_deref()),
            (true, Some(4), Some("in-cluster"))
        );
    }
}

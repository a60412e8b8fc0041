//! Predicts times without a cluster.

use anyhow::Result;
use recoup_clusters::Profile;
use recoup_model::{
    action::StaticPod,
    cluster::configuration::{Configuration, Setting, names},
    plan::{Plan, ResolvedPlan, predict::DEFAULT_MINOR},
    suite::Flags,
    time::Span,
};

/// The experiment with predictions from the documented defaults.
pub fn predict_from_defaults(plan: &Plan) -> Result<ResolvedPlan> {
    let profile = Profile::load(&plan.profile)?;
    let settings = with_flags(&profile.configuration(profile.minor().unwrap_or(DEFAULT_MINOR)), &plan.flags);
    Ok(ResolvedPlan::predicted(plan.clone(), &settings))
}

/// Applies an experiment's component flags to `settings`, which gives the values that a run would read.
pub fn with_flags(settings: &Configuration, flags: &Flags) -> Configuration {
    use names::flags;
    let mut config = settings.clone();
    let all = flags.iter().flat_map(|(pod, args)| args.iter().map(move |(flag, text)| (*pod, flag, text)));
    for (pod, flag, text) in all {
        // etcd's timing flags are plain numbers of milliseconds: <https://etcd.io/docs/v3.5/tuning>.
        let millis = || text.parse().ok().map(Span::millis);
        let Some(span) = text.parse::<Span>().ok().or_else(millis) else { continue };
        let setting = Setting::new(span.0, format!("--{flag} of {}, by the experiment", pod.process()));
        let election = config.elections.get_mut(pod.process().program());
        let settings = &mut config.settings;
        let known = match (pod, flag.as_str()) {
            (_, flags::LEASE_DURATION) => election.map(|election| &mut election.lease_duration),
            (_, flags::RENEW_DEADLINE) => election.map(|election| &mut election.renew_deadline),
            (_, flags::RETRY_PERIOD) => election.map(|election| &mut election.retry_period),
            (StaticPod::KubeControllerManager, flags::NODE_GRACE) => settings.get_mut(names::NODE_GRACE),
            (StaticPod::KubeControllerManager, flags::NODE_MONITOR) => settings.get_mut(names::NODE_MONITOR),
            (StaticPod::Etcd, flags::ETCD_HEARTBEAT) => settings.get_mut(names::ETCD_HEARTBEAT),
            (StaticPod::Etcd, flags::ETCD_ELECTION) => settings.get_mut(names::ETCD_ELECTION),
            _ => None,
        };
        if let Some(known) = known {
            *known = setting;
        }
    }
    config
}

//! The options of `recoup watch`.

use std::{fmt, net::SocketAddr, path::PathBuf, str::FromStr};

use recoup_model::{objective::Objective, quantity::Bytes, streams::Namespaced, time::Span};

use super::{
    hours::{Days, Hours},
    options::{RunOptions, hidden},
};

/// The end of its help.
pub const HELP: &str = "\
To pause it: kubectl annotate namespace kube-system recoup.dev/pause=REASON
To resume:   kubectl annotate namespace kube-system recoup.dev/pause-

The exit code is 1 if an objective is missed, an invariant is broken, or a round has failed that no objective without
`within` allows for; 3 if a guard has stopped such a round, or an experiment or an objective never got a verdict;
otherwise as for `run`.";

#[derive(Debug, clap::Args)]
#[command(mut_args(hidden(["repeat", "retries", "delete"])))]
pub struct Args {
    /// Which experiments, as for `run`. slo/pod-start, slo/pod-heal and slo/scale check service levels, and break nothing
    /// but recoup's own pods.
    #[arg(value_name = "SUITE", required = true)]
    pub suites: Vec<String>,
    /// Begin no round after this time [default: until Ctrl-C or SIGTERM].
    #[arg(long = "for", value_name = "DURATION")]
    pub duration: Option<Span>,
    /// Stop after this number of rounds, or when no experiment can be set up.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub rounds: Option<u64>,
    /// The time between two rounds: a duration, or the bounds of a random one.
    #[arg(long, value_name = "MIN[..MAX]", default_value = "1m..5m")]
    pub interval: Interval,
    /// Draw the experiment of each round, instead of taking them in order.
    #[arg(long)]
    pub random: bool,
    /// Run only between these times of day, as in 09:00-17:00.
    #[arg(long, value_name = "FROM-TO", requires = "time_zone")]
    pub hours: Option<Hours>,
    /// Run only on these days, as in mon-thu,sat.
    #[arg(long, value_name = "DAYS", requires = "time_zone")]
    pub days: Option<Days>,
    /// The time zone of --hours and --days, as in Europe/Berlin or UTC.
    #[arg(long, value_name = "NAME")]
    pub time_zone: Option<String>,
    /// The share of rounds that must pass in a rolling window, as in '99% over 24h'; or that must recover in time, as in
    /// 'slo/pod-heal:pod replaced=99% within 30s over 24h'. May be repeated.
    #[arg(long, value_name = "[EXPERIMENT[:MILESTONE]=]OBJECTIVE")]
    pub objective: Vec<Objective>,
    /// Serve Prometheus metrics at this address, for example 127.0.0.1:9300.
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub listen: Option<SocketAddr>,
    /// Post JSON to this URL when an experiment changes between pass and fail.
    #[arg(long, value_name = "URL", env = "RECOUP_WEBHOOK", hide_env_values = true)]
    pub webhook: Option<String>,
    /// A YAML file with streams, written as under `streams` in a suite. No fault is injected while one of them fails.
    #[arg(long, value_name = "FILE")]
    pub guard: Option<PathBuf>,
    /// A round is stopped, and its faults undone, when a stream of --guard has been out for this long.
    #[arg(long, value_name = "DURATION", default_value = "5s")]
    pub guard_outage: Span,
    /// A PromQL query. While it has a result, as an alert that fires, no fault is injected. May be repeated.
    #[arg(long, value_name = "QUERY", requires = "prometheus")]
    pub stop_if: Vec<String>,
    /// The Prometheus server for --stop-if.
    #[arg(long, value_name = "URL", env = "RECOUP_PROMETHEUS", hide_env_values = true)]
    pub prometheus: Option<String>,
    /// The most that the records of rounds may take up. Failed rounds are kept longest.
    #[arg(long, value_name = "SIZE", default_value = "500Mi")]
    pub max_size: Bytes,
    /// Also keep the windows in this existing ConfigMap, so that replicas share them and a new pod has them.
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = |text: &str| Namespaced::try_from(text.to_owned()))]
    pub state: Option<Namespaced>,
    /// Run nothing: print manifests that run this command in the cluster of --disrupt, from this image of recoup.
    #[arg(long, value_name = "IMAGE", requires = "disrupt", conflicts_with_all = ["duration", "rounds", "fail_fast", "state", "listen", "driver", "setup"])]
    pub manifests: Option<String>,
    #[command(flatten)]
    pub options: RunOptions,
}

/// The bounds of the time between two rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interval {
    pub min: Span,
    pub max: Span,
}

impl FromStr for Interval {
    type Err = String;

    fn from_str(text: &str) -> Result<Interval, String> {
        let (min, max) = text.split_once("..").unwrap_or((text, text));
        let (min, max): (Span, Span) = (min.parse()?, max.parse()?);
        if min > max || max > Span::seconds(366 * 86_400) {
            return Err("write the shorter time first, as in 1m..5m, and at most a year".to_owned());
        }
        Ok(Interval { min, max })
    }
}

impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", self.min.written(), self.max.written())
    }
}

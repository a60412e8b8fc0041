//! Requests between nodes, and between pods on them: a matrix for the time before, during and after the fault.

use std::time::Duration;

use maud::{Markup, html};
use recoup_model::{
    humanize,
    result::{ExperimentResult, Length, StreamResult, WindowResult},
    suite::Window,
};

use super::state_rows::Names;
use crate::distributions::name;

/// Maximum number of pairs in the list of changes.
const LISTED: usize = 6;
/// A pair is slower if its median is at least twice that of the baseline, and longer by this.
const SLOWER: Duration = Duration::from_millis(5);

/// The stream name prefix and the heading of each network.
const NETWORKS: [(&str, &str); 2] =
    [("mesh/", "Network between nodes"), ("podmesh/", "Pod network between echo pods, by node")];

/// The requests from one node to another.
struct Pair<'a> {
    from: &'a str,
    to: &'a str,
    stream: &'a StreamResult,
}

impl<'a> Pair<'a> {
    fn of(network: &str, stream: &'a StreamResult) -> Option<Pair<'a>> {
        let (from, to) = stream.name.strip_prefix(network)?.split_once('/')?;
        Some(Pair { from, to, stream })
    }

    /// The median response time, or `None` if at least half of the requests failed.
    fn median(&self, window: Window) -> Option<Duration> {
        match self.stream.window(window)?.percent(50)?.estimate {
            Length::Exactly { value } => Some(value.0),
            Length::LessThan { .. } | Length::MoreThan { .. } => None,
        }
    }

    /// The share of failed requests, for example `12 % failed`, or `None` if all succeeded.
    fn failures(&self, window: Window) -> Option<String> {
        let WindowResult { answered, failed, .. } = self.stream.window(window)?;
        let percent = *failed as f64 * 100.0 / (answered + failed) as f64;
        (*failed > 0).then(|| format!("{percent:.0} % failed"))
    }

    fn is_slower(&self, window: Window) -> bool {
        let medians = self.median(Window::Before).zip(self.median(window));
        medians.is_some_and(|(before, now)| now >= before * 2 && now >= before + SLOWER)
    }

    /// Describes the change during the fault.
    fn change(&self, names: &Names) -> Option<String> {
        let what = match (self.failures(Window::During), self.median(Window::Before)) {
            (Some(failures), _) => format!("{failures} during the fault"),
            (None, Some(before)) if self.is_slower(Window::During) => {
                let during = self.median(Window::During).unwrap_or_default();
                format!(
                    "{} during the fault, {} before",
                    humanize::duration(during),
                    humanize::duration(before)
                )
            }
            _ => return None,
        };
        Some(format!("{} to {}: {what}", names.shorten(self.from), names.shorten(self.to)))
    }

    fn cell(&self, window: Window) -> Markup {
        let class = match self.failures(window) {
            Some(_) => "bad",
            None if self.is_slower(window) => "slow",
            None if self.median(window).is_some() => "good",
            None => "",
        };
        let text = self.failures(window).or_else(|| self.median(window).map(humanize::duration));
        let connect = self.stream.window(window).and_then(|window| window.connect);
        html! {
            td class=(class) {
                (text.unwrap_or_else(|| "–".into()))
                @if let Some(connect) = connect { br; span.quiet { "TCP " (humanize::duration(connect.0)) } }
            }
        }
    }
}

/// The matrices of the `mesh` probe; nothing if it was off.
pub(super) fn mesh(experiment: &ExperimentResult, names: &Names) -> Markup {
    html! {
        @for (network, heading) in NETWORKS { (matrices(experiment, names, network, heading)) }
    }
}

fn matrices(experiment: &ExperimentResult, names: &Names, network: &str, heading: &str) -> Markup {
    let pairs = experiment.streams.iter().filter_map(|stream| Pair::of(network, stream));
    let pairs: Vec<Pair<'_>> = pairs.collect();
    let mut nodes: Vec<&str> = pairs.iter().map(|pair| pair.from).collect();
    nodes.dedup();
    let changes: Vec<String> = pairs.iter().filter_map(|pair| pair.change(names)).collect();
    html! {
        @if !pairs.is_empty() {
            h3 { (heading) }
            @if changes.is_empty() { p { "No pair failed or became slower during the fault." } }
            ul {
                @for change in changes.iter().take(LISTED) { li { (change) } }
                @if changes.len() > LISTED { li { "and " (changes.len() - LISTED) " more pairs" } }
            }
            div.meshes {
                @for window in [Window::Before, Window::During, Window::After] {
                    table.mesh {
                        caption { (name(window)) }
                        tr { th { "from" } @for to in &nodes { th { "to " (names.shorten(to)) } } }
                        @for from in &nodes {
                            tr {
                                th { (names.shorten(from)) }
                                @for to in &nodes {
                                    @match pairs.iter().find(|pair| pair.from == *from && pair.to == *to) {
                                        Some(pair) => (pair.cell(window)),
                                        None => td {},
                                    }
                                }
                            }
                        }
                    }
                }
            }
            p.note {
                "Median response times of requests on new connections, and the times until their TCP connections \
                 were open. Red: requests failed. Yellow: at least twice as long as before the fault."
            }
        }
    }
}

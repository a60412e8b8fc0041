//! The common time axis of an experiment's drawings: seconds since the first fault.

use maud::{Markup, html};
use recoup_model::{
    humanize,
    result::{ExperimentResult, Measure},
    time::Offset,
};

use super::svg::{Axis, line, n, text};
use crate::wording;

/// Left edge of the plot; the names of the rows are before it.
pub(super) const LEFT: f64 = 250.0;
/// Right edge of the plot; the measured values are printed after it.
pub(super) const RIGHT: f64 = 950.0;
/// Width of a drawing, with room for about 45 letters after the plot.
pub(super) const WIDTH: f64 = 1270.0;

/// Budgets longer than this multiple of the events' time span are not drawn to scale.
const BUDGET_REACH: f64 = 2.0;

/// Converts times to coordinates.
#[derive(Clone, Debug)]
pub(super) struct Scale {
    zero: Offset,
    started: f64,
    ended: f64,
    from: f64,
    to: f64,
}

impl Scale {
    /// An axis for the part of the experiment with failures, changes and milestones.
    pub(super) fn of(experiment: &ExperimentResult) -> Scale {
        let zero = wording::fault_time(experiment);
        let relative = |at: Offset| at.seconds() - zero.seconds();
        let mut seen = Vec::new();
        for fault in &experiment.faults {
            seen.push(fault.from);
            seen.extend(fault.to);
        }
        for outage in experiment.streams.iter().flat_map(|stream| &stream.outages) {
            seen.extend([outage.start_low, outage.to.unwrap_or(experiment.ended)]);
        }
        for row in &experiment.states {
            seen.extend(row.spans.windows(2).flat_map(|pair| [pair[0].to, pair[1].from]));
        }
        for one in &experiment.milestones {
            if let Measure::Measured { high: time, .. } | Measure::Censored { more_than: time } = one.measure
            {
                seen.push(one.from.plus(time.0));
            }
        }
        let first = seen.iter().copied().map(relative).fold(0.0, f64::min);
        let last = seen.iter().copied().map(relative).fold(0.0, f64::max);
        let milestones = experiment.milestones.iter();
        let budgets = milestones.filter_map(|one| Some(relative(one.from.plus(one.budget()?.0))));
        let reach = (first + (last - first) * BUDGET_REACH).max(1.0);
        let drawn = budgets.filter(|end| *end <= reach).fold(last, f64::max);
        let width = (drawn - first).max(1.0);
        let started = relative(experiment.started);
        let ended = relative(experiment.ended);
        let from = (first - width * 0.06).max(started.min(0.0));
        Scale { zero, started, ended, from, to: drawn.max(from + 1.0) + width * 0.08 }
    }

    pub(super) fn seconds(&self, at: Offset) -> f64 {
        at.seconds() - self.zero.seconds()
    }

    /// The time since the fault, for example `+1.25 s`.
    pub(super) fn moment(&self, at: Offset) -> String {
        format!("{:+.2} s", self.seconds(at))
    }

    /// The coordinate of a time, limited to the plot.
    pub(super) fn x(&self, at: Offset) -> f64 {
        self.place(self.seconds(at))
    }

    /// The coordinate of seconds since the fault, limited to the plot.
    fn place(&self, seconds: f64) -> f64 {
        Axis::new((self.from, self.to), (LEFT, RIGHT)).at(seconds)
    }

    pub(super) fn beyond(&self, at: Offset) -> bool {
        self.seconds(at) > self.to
    }

    /// The coordinate of the end of observation.
    pub(super) fn observed(&self) -> f64 {
        self.place(self.ended)
    }

    /// The axis with its grid.
    pub(super) fn draw(&self, top: f64, bottom: f64) -> Markup {
        html! {
            @for (x, label) in self.ticks() {
                @let (grid, tick) = if label == "fault" { ("zero", "tick zero") } else { ("grid", "tick") };
                (line(grid, (x, top), (x, bottom)))
                (text(tick, x, top - 6.0, &label))
            }
            (line("frame", (LEFT, top), (RIGHT, top)))
            @if self.ended < self.to {
                @let x = self.observed();
                rect class="unobserved" x=(n(x)) y=(n(top)) width=(n(RIGHT - x)) height=(n(bottom - top)) {
                    title { "after the end of observation" }
                }
            }
        }
    }

    fn ticks(&self) -> Vec<(f64, String)> {
        const STEPS: [f64; 15] =
            [0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 15.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1200.0, 3600.0];
        let rough = (self.to - self.from) / 9.0;
        let step = STEPS.into_iter().find(|step| *step >= rough).unwrap_or(7200.0);
        let first = (self.from / step).ceil() as i64;
        let last = (self.to / step).floor() as i64;
        (first..=last)
            .map(|n| {
                let seconds = n as f64 * step;
                let label = match n {
                    0 => "fault".to_owned(),
                    _ if step < 1.0 => format!("{seconds:+.1} s"),
                    _ => format!("{seconds:+.0} s"),
                };
                (self.place(seconds), label)
            })
            .collect()
    }

    /// A sentence about the time outside the axis.
    pub(super) fn omitted(&self) -> Option<String> {
        let before = (self.from - self.started).max(0.0);
        let after = (self.ended - self.to).max(0.0);
        let parts: Vec<String> = [(before, "before"), (after, "after")]
            .into_iter()
            .filter(|(seconds, _)| *seconds >= 0.5)
            .map(|(seconds, side)| format!("{} {side}", humanize::seconds(seconds)))
            .collect();
        (!parts.is_empty())
            .then(|| format!("Not shown: {} this period, with no failures or changes.", parts.join(" and ")))
    }

    /// The axis and the edges of the plot, for the script.
    pub(super) fn data(&self) -> String {
        format!("{:.4} {:.4} {LEFT} {RIGHT} {WIDTH}", self.from, self.to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scale(from: f64, to: f64) -> Scale {
        Scale { zero: Offset(10_000_000), started: -10.0, ended: 60.0, from, to }
    }

    #[test]
    fn ticks_are_round_and_include_the_fault() {
        let labels: Vec<String> = scale(-1.0, 8.0).ticks().into_iter().map(|(_, label)| label).collect();
        assert_eq!(labels, ["-1 s", "fault", "+1 s", "+2 s", "+3 s", "+4 s", "+5 s", "+6 s", "+7 s", "+8 s"]);
        let labels: Vec<String> = scale(-9.0, 130.0).ticks().into_iter().map(|(_, label)| label).collect();
        assert_eq!(labels, ["fault", "+30 s", "+60 s", "+90 s", "+120 s"]);
    }

    #[test]
    fn times_outside_the_axis_are_limited_and_mentioned() {
        let scale = scale(-1.0, 9.0);
        assert!((scale.x(Offset(10_000_000)) - (LEFT + (RIGHT - LEFT) / 10.0)).abs() < 1e-9);
        assert!((scale.x(Offset(0)) - LEFT).abs() < 1e-9);
        assert!((scale.x(Offset(90_000_000)) - RIGHT).abs() < 1e-9);
        assert!(scale.beyond(Offset(90_000_000)));
        let said = scale.omitted().unwrap_or_default();
        assert!(said.contains("9 s before and 51 s after"), "{said}");
    }
}

//! Response times before, during and after the fault.

use recoup_model::{
    result::{ExperimentResult, Length, StreamResult, WindowResult},
    suite::Window,
};

pub(crate) const NOTE: &str = "Response times count from when the attempt was due, and a failed attempt counts as slower than \
    any response. “Before” is the baseline. “During” is the time of the fault, or until recovery if the fault has no duration. \
    “After” begins when the cluster is stable again.";

pub(crate) fn name(window: Window) -> &'static str {
    match window {
        Window::Before => "before",
        Window::During => "during",
        Window::After => "after",
    }
}

pub(crate) fn attempts(window: &WindowResult) -> String {
    let all = window.answered + window.failed;
    if window.failed == 0 { all.to_string() } else { format!("{all} ({} failed)", window.failed) }
}

/// The p90 of a stream in one part of the experiment.
fn p90(stream: &StreamResult, window: Window) -> Option<Length> {
    Some(stream.window(window)?.percent(90)?.estimate)
}

/// The p90 of a stream in seconds, before and during the fault; none if too many attempts failed.
fn change(stream: &StreamResult) -> Option<(f64, f64)> {
    let exact = |window| match p90(stream, window)? {
        Length::Exactly { value } => Some(value.0.as_secs_f64()),
        Length::LessThan { .. } | Length::MoreThan { .. } => None,
    };
    Some((exact(Window::Before)?.max(1e-6), exact(Window::During)?))
}

/// The streams that the verdict depends on and that have response times to compare, sorted by largest
/// slowdown.
pub(crate) fn decisive(experiment: &ExperimentResult) -> Vec<&StreamResult> {
    let streams = experiment.decisive.iter();
    let streams = streams.filter_map(|name| experiment.streams.iter().find(|stream| stream.name == *name));
    let comparable = |stream: &&StreamResult| {
        stream.windows.iter().filter(|window| !window.percentiles.is_empty()).count() > 1
    };
    let mut found: Vec<&StreamResult> = streams.filter(comparable).collect();
    let ratio = |stream: &StreamResult| change(stream).map_or(0.0, |(before, during)| during / before);
    found.sort_by(|a, b| ratio(b).total_cmp(&ratio(a)));
    found
}

/// The stream that slowed down most during the fault, in one sentence. Less than a factor of 2 or 10 ms does not count.
pub(crate) fn slowdown(experiment: &ExperimentResult) -> Option<String> {
    let streams = decisive(experiment).into_iter().filter_map(|stream| Some((stream, change(stream)?)));
    let slower: Vec<_> =
        streams.filter(|(_, (before, during))| during / before > 2.0 && during - before > 0.01).collect();
    let (worst, (before, during)) = slower.first()?;
    let others = match slower.len() - 1 {
        0 => String::new(),
        1 => "; another stream was slower, too".to_owned(),
        n => format!("; {n} other streams were slower, too"),
    };
    let [was, is] = [Window::Before, Window::During].map(|window| p90(worst, window));
    let name = &worst.name;
    let ratio = during / before;
    Some(format!(
        "Slower during the fault: stream {name} with a p90 of {} ({} before, {ratio:.1}x){others}.",
        is?, was?
    ))
}

//! The comparison of two runs: as JSON, Markdown and plain text.

use recoup_model::{
    result::Distribution,
    trials::compare::{Change, Comparison, Finding, Pair, Range},
};

use crate::{
    ReportError,
    repetition::{counted, p_value, percentile, size},
    terminal::wrap,
    text::{clean, escape, section},
    wording::SIMULATED,
};

/// A comparison as JSON. Shifts are in seconds.
pub fn comparison_json(comparison: &Comparison) -> Result<String, ReportError> {
    Ok(serde_json::to_string_pretty(comparison)? + "\n")
}

/// A comparison as Markdown for a job summary: a table with a row per milestone.
pub fn comparison_markdown(comparison: &Comparison) -> String {
    let simulated = if comparison.simulated { format!("> **{SIMULATED}**\n") } else { String::new() };
    let mut out = if comparison.simulated { format!("{simulated}\n") } else { String::new() };
    let before = escape(&comparison.before);
    let after = escape(&comparison.after);
    out += &format!("## recoup: {after} compared with {before}\n\n{}\n\n", summarize(comparison));
    let warnings = comparison.warnings.iter().map(|warning| format!("- **Warning:** {}\n", escape(warning)));
    out += &section("", warnings, "\n");
    if !comparison.experiments.is_empty() {
        out += "| experiment | milestone | p50 before | p50 after | difference |\n| --- | --- | --- | --- \
            | --- |\n";
    }
    let emphasise = |text: &str, finding: Finding| match finding {
        Finding::Slower | Finding::Quicker => format!("**{}**", escape(text)),
        Finding::NotShown | Finding::TooFew => escape(text),
    };
    for pair in &comparison.experiments {
        let before = pair.verdicts.before;
        let after = pair.verdicts.after;
        let difference = emphasise(&describe_verdicts(pair), pair.verdicts.finding);
        out += &format!("| {} | verdicts | {before} | {after} | {difference} |\n", escape(&pair.id));
        for change in &pair.milestones {
            let before = median(&change.before);
            let after = median(&change.after);
            let difference = emphasise(&describe_change(change), change.finding);
            out += &format!("| | {} | {before} | {after} | {difference} |\n", escape(&change.name));
        }
    }
    out + &format!("\n{}\n", note(comparison)) + if comparison.simulated { "\n" } else { "" } + &simulated
}

/// A comparison as plain text for stdout: a block per experiment, two lines per milestone.
pub fn comparison_terminal(comparison: &Comparison) -> String {
    let mut out = if comparison.simulated { format!("{SIMULATED}\n\n") } else { String::new() };
    out += &wrap(&format!("{} compared with {}", comparison.after, comparison.before), "");
    out.extend(comparison.warnings.iter().map(|warning| wrap(&format!("warning: {warning}"), "")));
    for pair in &comparison.experiments {
        let verdicts = &pair.verdicts;
        out += &format!("\n{}\n", clean(&pair.id));
        out += &wrap(&format!("verdicts: {} before, {} after", verdicts.before, verdicts.after), "  ");
        out += &wrap(&describe_verdicts(pair), "      ");
        for change in &pair.milestones {
            out += &wrap(&change.name, "  ");
            out += &wrap(&format!("before: p50 {}", median(&change.before)), "      ");
            out += &wrap(&format!("after: p50 {}", median(&change.after)), "      ");
            out += &wrap(&describe_change(change), "      ");
        }
    }
    out += &format!("\n{}{}", wrap(&summarize(comparison), ""), wrap(&note(comparison), ""));
    if comparison.simulated {
        out += &format!("\n{SIMULATED}\n");
    }
    out
}

/// The median of a milestone in one run, for example `1.40 s (1.31 s to 1.52 s), repetitions: 20`.
fn median(found: &Distribution) -> String {
    format!("{}, repetitions: {}", percentile(found, 50), counted(found))
}

/// The difference of a milestone, as a clause.
fn describe_change(change: &Change) -> String {
    let test = format!("{} ({})", p_value(change.p), change.test);
    let (longer, shorter) = if change.slower_is_worse { ("slower", "faster") } else { ("later", "earlier") };
    match change.finding {
        Finding::Slower => format!("{longer}{}; significant, {test}", amount(change, false)),
        Finding::Quicker => format!("{shorter}{}; significant, {test}", amount(change, true)),
        Finding::TooFew => {
            let needs = change.needs;
            format!(
                "too few repetitions to show any difference: each run needs at least {needs} (--repeat {needs})"
            )
        }
        Finding::NotShown => {
            let hidden = "the size of a possible difference is unknown, because some repetitions did not \
                reach the milestone";
            let shown = change.would_have_shown.map(|seconds| {
                format!("a difference of more than {} would have been significant", size(seconds))
            });
            format!("no significant difference, {test}; {}", shown.as_deref().unwrap_or(hidden))
        }
    }
}

/// The size of a difference with its confidence interval, as far as they are known.
fn amount(change: &Change, negate: bool) -> String {
    let range = |range: Range| {
        let (low, high) = match negate {
            true => (range.high.map(|x| -x), range.low.map(|x| -x)),
            false => (range.low, range.high),
        };
        match (low, high) {
            // Equal to the microsecond.
            (Some(low), Some(high)) if (high - low).abs() < 1e-6 => Some(signed(low)),
            (Some(low), Some(high)) => Some(format!("{} to {}", signed(low), signed(high))),
            (Some(low), None) => Some(format!("{} or more", signed(low))),
            (None, Some(high)) => Some(format!("{} or less", signed(high))),
            (None, None) => None,
        }
    };
    let shift = range(change.shift).map(|shift| format!(" by {shift}"));
    let interval = change.interval.and_then(range).map(|interval| format!(" (95 % confidence: {interval})"));
    shift.unwrap_or_default() + &interval.unwrap_or_default()
}

fn signed(seconds: f64) -> String {
    let size = size(seconds);
    if seconds < 0.0 && size != "0 s" { format!("−{size}") } else { size }
}

/// The difference of the verdicts, as a clause.
fn describe_verdicts(pair: &Pair) -> String {
    let Some(p) = pair.verdicts.p else {
        return "cannot be compared, because one run has no passed or failed repetition".into();
    };
    let test = format!("{} (Fisher's exact test)", p_value(p));
    match pair.verdicts.finding {
        Finding::Slower => format!("fails more often; significant, {test}"),
        Finding::Quicker => format!("fails less often; significant, {test}"),
        Finding::NotShown | Finding::TooFew => format!("no significant difference, {test}"),
    }
}

/// The number of significant differences.
fn summarize(comparison: &Comparison) -> String {
    let pairs = &comparison.experiments;
    if pairs.is_empty() {
        return "The two runs have no experiment in common.".into();
    }
    let count = |finding: Finding, slower_is_worse: bool| {
        let changes = pairs.iter().flat_map(|pair| &pair.milestones);
        changes.filter(|one| one.finding == finding && one.slower_is_worse == slower_is_worse).count()
    };
    let slower = count(Finding::Slower, true);
    let faster = count(Finding::Quicker, true);
    let onset = count(Finding::Slower, false) + count(Finding::Quicker, false);
    let few = count(Finding::TooFew, true) + count(Finding::TooFew, false);
    let all: usize = pairs.iter().map(|pair| pair.milestones.len()).sum();
    let mut out = format!("Milestones: {slower} of {all} slower, {faster} faster");
    for (number, what) in [(onset, "with earlier or later failures"), (few, "with too few repetitions")] {
        if number > 0 {
            out += &format!(", {number} {what}");
        }
    }
    let verdicts = |finding| pairs.iter().filter(|pair| pair.verdicts.finding == finding).count();
    let more = verdicts(Finding::Slower);
    let less = verdicts(Finding::Quicker);
    out + &format!(". Experiments: {more} of {} failed more often, {less} less often.", pairs.len())
}

fn note(comparison: &Comparison) -> String {
    format!(
        "A difference is significant at p < 0.05, after Holm's correction for all {} tests. Its size is the Hodges–Lehmann \
         estimate.",
        comparison.tests
    )
}

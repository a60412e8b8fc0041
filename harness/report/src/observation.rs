//! The result of an observation as a table, with the success rate and the longest outage of each stream.

use recoup_model::{
    humanize,
    result::{ExperimentResult, Outage, StreamResult, VIOLATING_OBJECT},
    time::Offset,
};

use crate::{state, text::section, wording::longest_outage};

/// The largest number of changes that are printed; the report's timeline shows all.
const CHANGES: usize = 30;

/// The table with a row per stream, followed by notes on anything that could not be observed.
pub fn observation(result: &ExperimentResult) -> String {
    let head = ["stream", "succeeded", "median", "p99", "outages", "longest", "failed in a row"];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(result.streams.iter().map(|stream| row(stream, result.ended)));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
    let widths: [usize; 7] = std::array::from_fn(width);
    let mut out = String::new();
    for row in rows {
        let cells = row.iter().zip(widths).enumerate();
        let cells = cells.map(|(column, (cell, width))| match column {
            0 => format!("{cell:width$}"),
            _ => format!("{cell:>width$}"),
        });
        out += cells.collect::<Vec<_>>().join("  ").trim_end();
        out.push('\n');
    }
    out += &section("\nNew and keep-alive connections\n", connections(result), "");
    out += &section("\nChanges in the cluster\n", changes(result).into_iter(), "");
    if let Some(coverage) = state::coverage(result) {
        out += &format!(
            "\nState of the objects\n  {coverage}\n{}",
            state::text(result, "  ", 120, &mut Default::default())
        );
        out.extend(state::gaps(result).take(CHANGES).map(|gap| format!("  {gap}\n")));
    }
    out + &section("\nNotes\n", result.notes.iter().map(|note| format!("  {note}\n")), "")
}

/// Compares requests on new connections with those on keep-alive connections, if either had an outage.
fn connections(result: &ExperimentResult) -> impl Iterator<Item = String> {
    result.streams.iter().filter_map(move |new| {
        let request = new.name.strip_suffix("/new")?;
        let mut streams = result.streams.iter();
        let keep_alive = streams.find(|stream| stream.name.strip_suffix("/reused") == Some(request))?;
        if new.outages.is_empty() && keep_alive.outages.is_empty() {
            return None;
        }
        let describe = |stream: &StreamResult| {
            let longest = longest_outage(stream, result.ended).map(|outage| length(outage, result.ended));
            format!("{}, longest outage {}", share(stream), longest.unwrap_or_else(|| "none".to_owned()))
        };
        Some(format!("  {request}: new {}; keep-alive {}\n", describe(new), describe(keep_alive)))
    })
}

/// The state changes that the cluster reported, each with its time since the beginning.
fn changes(result: &ExperimentResult) -> Vec<String> {
    let changes =
        result.states.iter().filter(|row| !row.name.starts_with(VIOLATING_OBJECT)).flat_map(|row| {
            let pairs = row.spans.iter().zip(row.spans.iter().skip(1));
            pairs.map(move |(before, after)| (after.from, &row.name, &before.value, &after.value))
        });
    let mut changes: Vec<_> = changes.collect();
    changes.sort();
    let line = |(at, name, before, after): &(Offset, &String, &String, &String)| {
        let at = humanize::duration(at.since(result.started));
        format!("  {at:>9}  {name}: {before} → {after}\n")
    };
    let more = changes.len().saturating_sub(CHANGES);
    let more = (more > 0).then(|| format!("  … and {more} more\n"));
    changes.iter().take(CHANGES).map(line).chain(more).collect()
}

fn row(stream: &StreamResult, ended: Offset) -> [String; 7] {
    let longest = longest_outage(stream, ended);
    let none = || "-".to_owned();
    let time =
        |span: Option<recoup_model::time::Span>| span.map_or_else(none, |span| humanize::duration(span.0));
    [
        stream.name.clone(),
        share(stream),
        time(stream.p50),
        time(stream.p99),
        stream.outages.len().to_string(),
        longest.map_or_else(none, |outage| length(outage, ended)),
        stream.outages.iter().map(|outage| outage.failed).max().unwrap_or_default().to_string(),
    ]
}

/// The success rate, which is never rounded up to 100 %. Attempts that recoup itself lost are not counted.
fn share(stream: &StreamResult) -> String {
    let lost = if stream.lost > 0 { format!(", {} lost", stream.lost) } else { String::new() };
    if stream.attempts == 0 {
        return format!("no result{lost}");
    }
    let good = stream.attempts - stream.failed;
    let thousandths = u128::from(good) * 100_000 / u128::from(stream.attempts);
    format!("{}.{:03} % of {}{lost}", thousandths / 1000, thousandths % 1000, stream.attempts)
}

fn length(outage: &Outage, ended: Offset) -> String {
    let length = humanize::duration(outage.length(ended));
    match outage.to {
        Some(to) => {
            let low = outage.end_low.since(outage.start_high);
            let high = to.since(outage.start_low);
            format!("{length} ({})", humanize::range(low, high))
        }
        None => format!("more than {length}"),
    }
}

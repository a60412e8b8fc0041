//! Formats the measurements as a Markdown table and as JSON.

use std::{collections::BTreeSet, fmt::Write as _, fs, path::Path, time::Duration};

use anyhow::{Context as _, Result};
use recoup_model::time::Span;
use serde_json::{Value, json};

use super::{
    machine::HostInfo,
    rows::{Key, Measurements, Rows, cpu_state},
    score::Errors,
};

/// A row's labels and results.
pub struct Row {
    /// The label columns.
    pub name: Vec<String>,
    /// The probes' period.
    pub period: Span,
    /// The row's measurements.
    pub measurements: Measurements,
}

/// All measurements, with the conditions under which they were taken.
pub struct Report {
    machine: HostInfo,
    seed: u64,
    /// The measurements by period, CPU state, outage type, connection and protocol.
    pub rows: Rows,
    /// The share of total CPU time in use during the measurement, by CPU state.
    pub loads: Vec<(bool, Option<f64>)>,
    /// Descriptions of the real clusters that were measured.
    pub clusters: Vec<String>,
}

impl Report {
    /// Creates an empty report.
    pub fn new(machine: HostInfo, seed: u64) -> Report {
        Report { machine, seed, rows: Rows::new(), loads: Vec::new(), clusters: Vec::new() }
    }

    /// The missed goals, by table row.
    pub fn missed_goals(&self) -> Vec<String> {
        let mut rows = self.summary();
        rows.extend(self.detail());
        let all = rows.iter().flat_map(|row| {
            let name = row.name.join(", ");
            row.measurements
                .score
                .missed_goals(row.period.0)
                .into_iter()
                .map(move |what| format!("{name}: {what}"))
        });
        all.collect()
    }

    /// Writes accuracy.md and accuracy.json, and prints the Markdown.
    pub fn write(&self, dir: &Path) -> Result<()> {
        let markdown = self.markdown()?;
        let measurements = serde_json::to_string_pretty(&self.json())?;
        write(dir, "accuracy", &markdown, &measurements)
    }

    /// Rows by CPU state and period, across all kinds of outage.
    fn summary(&self) -> Vec<Row> {
        let keys: BTreeSet<(bool, bool, Duration)> =
            self.rows.keys().map(|k| (k.frozen(), k.busy, k.period)).collect();
        let row = |(frozen, busy, period): (bool, bool, Duration)| {
            let what = if frozen { "API server" } else { "all targets" };
            let name = vec![cpu_state(busy).to_owned(), Span(period).to_string(), what.to_owned()];
            Row::sum(name, period, &self.rows, |key| {
                (key.frozen(), key.busy, key.period) == (frozen, busy, period)
            })
        };
        keys.into_iter().filter_map(row).collect()
    }

    /// Rows by CPU state, period, kind of outage and connection.
    fn detail(&self) -> Vec<Row> {
        let keys: BTreeSet<Key> = self.rows.keys().map(|key| Key { tls: false, ..*key }).collect();
        let row = |requested: Key| {
            let Key { busy, period, mode, new, .. } = requested;
            let conn = if new { "new" } else { "keep-alive" };
            let name = [cpu_state(busy).into(), Span(period).to_string(), mode.to_string(), conn.into()];
            Row::sum(name.to_vec(), period, &self.rows, |key| Key { tls: false, ..*key } == requested)
        };
        keys.into_iter().filter_map(row).collect()
    }

    fn markdown(&self) -> Result<String> {
        let mut text = String::new();
        writeln!(text, "# Accuracy of the probes\n")?;
        writeln!(text, "{}; seed {}.", self.machine.describe(), self.seed)?;
        for (busy, used) in &self.loads {
            let used = used.map_or("unknown".into(), |used| format!("{:.0} %", used * 100.0));
            writeln!(
                text,
                "{}: {used} of all processor time in use, the bench's own included.",
                cpu_state(*busy)
            )?;
        }
        let worst = |of: fn(&Measurements) -> f64| self.rows.values().map(of).fold(0.0, f64::max);
        let latest = worst(|f| f.latest);
        let stalled = worst(|f| f.stalled);
        writeln!(
            text,
            "Probes were sent up to {latest:.0} ms late. The longest stall (of the host or of a \
             real server) lasted {stalled:.0} ms."
        )?;
        for cluster in &self.clusters {
            writeln!(text, "{cluster}")?;
        }
        let head = "\nErrors are measured minus true, in milliseconds; ± is the 95 % interval of the mean. \
                    Missed: longer than two periods, but undetected or merged with another outage. Outside: \
                    not within the stated bounds. Extra: seen, but not caused by the target. Unknown: near a stall \
                    of half a period or longer (of the host or of a real \
                    server); counted but not scored.\n";
        writeln!(text, "{head}")?;
        table(&mut text, &["load", "period", "what"], &self.summary())?;
        writeln!(text, "\n## By kind of outage and connection\n")?;
        table(&mut text, &["load", "period", "outage", "connection"], &self.detail())?;
        Ok(text)
    }

    fn json(&self) -> Value {
        let rows: Vec<Value> =
            self.rows.iter().map(|(key, measurements)| row_json(key, measurements)).collect();
        let loads: Vec<Value> = self
            .loads
            .iter()
            .map(|(busy, used)| json!({"load": cpu_state(*busy), "processorShare": used}))
            .collect();
        json!({
            "machine": self.machine,
            "seed": self.seed,
            "loads": loads,
            "clusters": self.clusters,
            "missedGoals": self.missed_goals(),
            "rows": rows,
        })
    }
}

fn row_json(key: &Key, measurements: &Measurements) -> Value {
    let score = &measurements.score;
    json!({
        "load": cpu_state(key.busy),
        "period": Span(key.period),
        "outage": key.mode,
        "connection": if key.new { "new" } else { "kept" },
        "tls": key.tls,
        "outages": score.outages,
        "unknown": score.unknown,
        "missed": score.missed,
        "merged": score.merged,
        "extra": score.false_outages,
        "outsideBounds": score.outside,
        "length": Errors::new(&score.length),
        "start": Errors::new(&score.start),
        "end": Errors::new(&score.end),
        "boundsWidth": Errors::new(&score.width),
        "truthKnownTo": score.longest_transition,
        "attempts": measurements.attempts,
        "lost": measurements.lost,
        "latestAttempt": measurements.latest,
        "machineStalled": measurements.stalled,
    })
}

fn table(text: &mut String, columns: &[&str], rows: &[Row]) -> Result<()> {
    let measurements = "outages | unknown | missed | outside | extra | length: bias | p50 | p99 | max | start: bias | p99 | goals";
    writeln!(text, "| {} | {measurements} |", columns.join(" | "))?;
    writeln!(text, "|{}{}", " --- |".repeat(columns.len()), " ---: |".repeat(11) + " --- |")?;
    for Row { name, period, measurements } in rows {
        let score = &measurements.score;
        let length = Errors::new(&score.length);
        let start = Errors::new(&score.start);
        let bias = |e: Errors| format!("{:+.2} ± {:.2}", e.bias, 1.96 * e.uncertainty);
        let goals = if score.missed_goals(period.0).is_empty() { "reached" } else { "missed" };
        writeln!(
            text,
            "| {} | {} | {} | {} | {} | {} | {} | {:.1} | {:.1} | {:.1} | {} | {:.1} | {goals} |",
            name.join(" | "),
            score.outages,
            score.unknown,
            score.missed + score.merged,
            score.outside,
            score.false_outages,
            bias(length),
            length.p50,
            length.p99,
            length.max,
            bias(start),
            start.p99,
        )?;
    }
    Ok(())
}

/// Writes `NAME.md` and `NAME.json` to `dir`, and prints the Markdown.
pub fn write(dir: &Path, name: &str, markdown: &str, json: &str) -> Result<()> {
    fs::create_dir_all(dir).with_context(|| dir.display().to_string())?;
    for (end, text) in [("md", markdown), ("json", json)] {
        let path = dir.join(format!("{name}.{end}"));
        fs::write(&path, text).with_context(|| path.display().to_string())?;
        eprintln!("written: {}", path.display());
    }
    println!("{markdown}");
    Ok(())
}

impl Row {
    /// Sums the measurements whose keys match `fits` into one row.
    pub fn sum(name: Vec<String>, period: Duration, rows: &Rows, fits: impl Fn(&Key) -> bool) -> Option<Row> {
        let mut sum = Measurements::default();
        let mut any = false;
        for (_, measurements) in rows.iter().filter(|(key, _)| fits(key)) {
            any = true;
            sum.score.add(&measurements.score);
            sum.attempts += measurements.attempts;
            sum.lost += measurements.lost;
            sum.latest = sum.latest.max(measurements.latest);
            sum.stalled = sum.stalled.max(measurements.stalled);
        }
        any.then_some(Row { name, period: Span(period), measurements: sum })
    }
}

//! A streaming parser for the Prometheus text format. It keeps only a few dozen values from the 1 to 3 MB
//! that an API server exposes.

use std::collections::BTreeMap;

use recoup_model::{
    action::StaticPod,
    cluster::metrics::{Metric, MetricType, STARTED, Source, of},
    record::reading::{condense, put},
};

/// The series of [`STARTED`], which every component written in Go has.
const START_TIME: &str = "process_start_time_seconds";

/// The maximum length of a buffered line. No metric that recoup reads has longer lines.
const LONGEST: usize = 16 * 1024;

/// The values of one source so far, summed over all other labels.
#[derive(Clone, Debug, Default)]
struct Sum {
    seen: bool,
    value: f64,
    count: f64,
    buckets: Vec<(f64, f64)>,
}

#[derive(Debug)]
struct SelectedMetric {
    metric: &'static Metric,
    /// One sum for each of the metric's alternative sources.
    sums: Vec<Sum>,
}

/// Reads a component's `/metrics`, in chunks of any size.
#[derive(Debug, Default)]
pub struct Reader {
    requested: Vec<SelectedMetric>,
    started: Option<f64>,
    /// The start of an incomplete line.
    open: Vec<u8>,
    /// The incomplete line is too long and is skipped.
    skip: bool,
    /// The last metric name that was ignored. Caching it saves time, because a histogram has thousands of
    /// lines with one name.
    unexpected: Vec<u8>,
}

impl Reader {
    /// A reader for the metrics of a component.
    pub fn new(component: StaticPod) -> Reader {
        let requested = of(component)
            .map(|metric| SelectedMetric { metric, sums: vec![Sum::default(); metric.sources.len()] });
        Reader { requested: requested.collect(), ..Reader::default() }
    }

    /// Reads the next chunk.
    pub fn feed(&mut self, mut piece: &[u8]) {
        while let Some(end) = piece.iter().position(|byte| *byte == b'\n') {
            let (line, rest) = piece.split_at(end);
            let mut open = std::mem::take(&mut self.open);
            if open.is_empty() && !self.skip {
                self.read_line(line);
            } else if !std::mem::take(&mut self.skip) {
                open.extend_from_slice(line);
                self.read_line(&open);
            }
            piece = &rest[1..];
        }
        if self.open.len() + piece.len() > LONGEST {
            self.skip = true;
            self.open.clear();
        } else if !self.skip {
            self.open.extend_from_slice(piece);
        }
    }

    /// Returns the values by name, in millionths. Missing series are omitted. A histogram has three types of
    /// keys: `name/count`, `name/sum`, and `name/le/BOUND` for the observations up to a bound.
    pub fn finish(mut self) -> BTreeMap<String, i64> {
        let last = std::mem::take(&mut self.open);
        self.read_line(&last);
        let mut values = BTreeMap::new();
        for SelectedMetric { metric, sums } in self.requested {
            let Some(sum) = sums.into_iter().find(|sum| sum.seen) else { continue };
            if metric.kind == MetricType::Histogram {
                condense(metric.name, sum.count, sum.value, sum.buckets, &mut values);
            } else {
                put(&mut values, metric.name.to_owned(), sum.value);
            }
        }
        if let Some(started) = self.started.filter(|_| !values.is_empty()) {
            put(&mut values, STARTED.to_owned(), started);
        }
        values
    }

    fn read_line(&mut self, line: &[u8]) {
        let after = line.strip_prefix(&*self.unexpected).and_then(|rest| rest.first());
        if line.first().is_none_or(|first| *first == b'#') || matches!(after, Some(b'{' | b' ')) {
            return;
        }
        let Ok(line) = std::str::from_utf8(line) else { return };
        // Searching for a single character is much faster than other searches, and there are tens of
        // thousands of lines.
        let Some(end) = line.find('{').or_else(|| line.find(' ')) else { return };
        let (name, rest) = line.split_at(end);
        if name == START_TIME {
            self.started = number(rest);
            return;
        }
        let mut requested = false;
        for SelectedMetric { metric, sums } in &mut self.requested {
            let suffixes: &[&str] =
                if metric.kind == MetricType::Histogram { &["_bucket", "_count", "_sum"] } else { &[""] };
            for (sources, sum) in metric.sources.iter().zip(sums) {
                for source in *sources {
                    let suffix = name.strip_prefix(source.family);
                    if let Some(suffix) = suffix.filter(|suffix| suffixes.contains(suffix)) {
                        requested = true;
                        add(source, suffix, rest, sum);
                    }
                }
            }
        }
        if !requested {
            name.as_bytes().clone_into(&mut self.unexpected);
        }
    }
}

/// Adds a line to a metric. `suffix` is what follows the family's name.
fn add(source: &Source, suffix: &str, rest: &str, sum: &mut Sum) {
    let mut bound = None;
    let mut fitting = 0;
    let mut rest = rest;
    if let Some(mut labels) = rest.strip_prefix('{') {
        while let Some((label, value)) = next_label(&mut labels) {
            if label == "le" {
                bound = value.parse::<f64>().ok();
            }
            if let Some((_, values)) = source.only.iter().find(|(requested, _)| *requested == label) {
                fitting += usize::from(values.iter().any(|requested| is(requested, value)));
            }
        }
        rest = labels;
    }
    if fitting < source.only.len() {
        return;
    }
    let Some(value) = number(rest) else { return };
    match (suffix, bound) {
        ("_count", _) => sum.count += value,
        // The `+Inf` bucket is skipped, because it equals the count.
        ("_bucket", Some(bound)) if bound.is_finite() => {
            match sum.buckets.binary_search_by(|(known, _)| known.total_cmp(&bound)) {
                Ok(at) => sum.buckets[at].1 += value,
                Err(at) => sum.buckets.insert(at, (bound, value)),
            }
        }
        ("_bucket", _) => return,
        _ => sum.value += value,
    }
    sum.seen = true;
}

fn is(requested: &str, value: &str) -> bool {
    match requested.strip_suffix('*') {
        Some(beginning) => value.starts_with(beginning),
        None => requested == value,
    }
}

/// Parses the next label and its value. At the closing brace, consumes the brace and returns `None`.
fn next_label<'a>(labels: &mut &'a str) -> Option<(&'a str, &'a str)> {
    let text = labels.trim_start_matches([',', ' ']);
    if let Some(rest) = text.strip_prefix('}') {
        *labels = rest;
        return None;
    }
    let (name, value) = text.split_once('=')?;
    let value = value.strip_prefix('"')?;
    let is_escaped =
        |end: usize| value[..end].bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1;
    let mut end = value.find('"')?;
    while is_escaped(end) {
        end += 1 + value[end + 1..].find('"')?;
    }
    *labels = &value[end + 1..];
    Some((name, &value[..end]))
}

/// The value after the labels; a timestamp may follow.
fn number(rest: &str) -> Option<f64> {
    rest.split_ascii_whitespace().next()?.parse().ok().filter(|value: &f64| value.is_finite())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(component: StaticPod, text: &str) -> BTreeMap<String, i64> {
        let mut reader = Reader::new(component);
        reader.feed(text.as_bytes());
        reader.finish()
    }

    const SERVER: &str = r#"# HELP apiserver_request_total [STABLE] Counter
# TYPE apiserver_request_total counter
apiserver_request_total{code="200",resource="leases",verb="PUT",client="a} \"b\\"} 40
apiserver_request_total{code="200",resource="leases",verb="GET"} 7
apiserver_request_total{code="409",resource="leases",verb="PUT"} 2
apiserver_request_total{code="429",resource="pods",verb="LIST"} 3
apiserver_request_total{code="503",resource="pods",verb="LIST"} 5
apiserver_request_terminations_total{code="429",resource="pods"} 1
apiserver_request_total_other{code="429"} 1000
apiserver_current_inflight_requests{request_kind="mutating"} 2
apiserver_current_inflight_requests{request_kind="readOnly"} 4 1700000000000
apiserver_request_duration_seconds_bucket{verb="GET",le="0.05"} 8
apiserver_request_duration_seconds_bucket{verb="GET",le="0.1"} 9
apiserver_request_duration_seconds_bucket{verb="GET",le="0.15"} 10
apiserver_request_duration_seconds_bucket{verb="GET",le="+Inf"} 10
apiserver_request_duration_seconds_sum{verb="GET"} 0.5
apiserver_request_duration_seconds_count{verb="GET"} 10
apiserver_request_duration_seconds_bucket{verb="WATCH",le="0.05"} 100
apiserver_request_duration_seconds_count{verb="WATCH"} 100
process_start_time_seconds 1.7e+09
"#;

    #[test]
    fn series_are_summed_over_other_labels_and_nothing_else_is_kept() {
        let values = read(StaticPod::KubeApiserver, SERVER);
        let requested = [
            ("leaseRenewals", 42_000_000),
            ("throttled", 4_000_000),
            ("errors", 5_000_000),
            ("inflight", 6_000_000),
            ("readDuration/count", 10_000_000),
            ("readDuration/sum", 500_000),
            ("readDuration/le/0.05", 8_000_000),
            // 0.15 is too close to 0.1.
            ("readDuration/le/0.1", 9_000_000),
            (STARTED, 1_700_000_000_000_000),
        ];
        assert_eq!(values, requested.map(|(key, value)| (key.to_owned(), value)).into());
    }

    #[test]
    fn pieces_may_have_any_size() {
        let unchunked = read(StaticPod::KubeApiserver, SERVER);
        for size in [1, 7, 64, 1000] {
            let mut reader = Reader::new(StaticPod::KubeApiserver);
            SERVER.as_bytes().chunks(size).for_each(|piece| reader.feed(piece));
            assert_eq!(reader.finish(), unchunked, "pieces of {size}");
        }
    }

    #[test]
    fn a_line_that_is_too_long_is_skipped() {
        let mut reader = Reader::new(StaticPod::Etcd);
        for _ in 0..100 {
            reader.feed(&[b'x'; 1024]);
        }
        reader.feed(b"\netcd_server_proposals_pending 3\n");
        assert_eq!(reader.finish(), BTreeMap::from([("proposalsPending".to_owned(), 3_000_000)]));
    }

    #[test]
    fn the_newer_name_has_precedence() {
        let old = "scheduler_e2e_scheduling_duration_seconds_count{result=\"scheduled\"} 5\n";
        let new = "scheduler_scheduling_attempt_duration_seconds_count{result=\"scheduled\"} 6\n";
        let count = |text: &str| read(StaticPod::KubeScheduler, text).get("attemptDuration/count").copied();
        assert_eq!(count(old), Some(5_000_000));
        assert_eq!(count(&format!("{old}{new}")), Some(6_000_000));
        assert_eq!(count("scheduler_pending_pods{queue=\"active\"} 1\n"), None, "absent is not zero");
    }

    #[test]
    fn unrelated_text_yields_no_metrics() {
        for text in ["", "\n\n", "Client sent an HTTP request to an HTTPS server.\n", "{\"kind\":\"Status\"}"]
        {
            assert!(read(StaticPod::Etcd, text).is_empty(), "{text}");
        }
        let odd = "etcd_server_proposals_pending\netcd_server_proposals_pending{a=\"b\n\
                   etcd_server_proposals_pending NaN\nprocess_start_time_seconds 1\n";
        assert!(read(StaticPod::Etcd, odd).is_empty());
    }

    #[test]
    fn a_reading_stays_small() {
        // Like etcd's: 14 bounds from 1 ms on, each twice the last.
        let bounds = || (0..14).map(|n| 0.001 * 2_f64.powi(n));
        let mut text = String::from("process_start_time_seconds 1\n");
        for metric in of(StaticPod::Etcd) {
            let family = metric.sources[0][0].family;
            match metric.kind {
                MetricType::Histogram => {
                    for (n, bound) in bounds().enumerate() {
                        text += &format!("{family}_bucket{{le=\"{bound}\"}} {}\n", n + 1);
                    }
                    text += &format!("{family}_sum 9\n{family}_count 1000\n");
                }
                _ => text += &format!("{family} 1\n"),
            }
        }
        let values = read(StaticPod::Etcd, &text);
        assert!(values.len() <= 60, "{}", values.len());
    }
}

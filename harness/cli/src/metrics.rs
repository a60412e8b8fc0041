//! Prometheus metrics of a running observation (`recoup observe --listen`).

use std::{
    convert::Infallible,
    fmt::Write as _,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use hyper::{
    Request, Response,
    body::Incoming,
    header::{CONTENT_TYPE, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use recoup_model::{
    cluster::observation::FailureClass,
    probes::Stream,
    record::event::{Event, Record},
    time::Offset,
};
use tokio::{net::TcpListener, time::sleep};

/// See <https://prometheus.io/docs/instrumenting/exposition_formats>.
const FORMAT: HeaderValue = HeaderValue::from_static("text/plain; version=0.0.4");

/// The pause after a failed `accept`.
const PAUSE: Duration = Duration::from_secs(1);

/// What a stream has seen so far.
#[derive(Default)]
struct Counts {
    stream: String,
    answered: u64,
    failed: u64,
    /// Attempts that recoup itself lost.
    lost: u64,
    /// The sum of all response times.
    seconds: f64,
    /// When the last answered attempt was sent.
    last_answered: Offset,
    failing_since: Option<Instant>,
}

/// The counts so far, indexed by stream number.
pub struct Metrics(Mutex<Vec<Counts>>);

impl Metrics {
    pub fn new(streams: &[Stream]) -> Metrics {
        let counts = streams.iter().map(|stream| Counts { stream: stream.name.clone(), ..Counts::default() });
        Metrics(Mutex::new(counts.collect()))
    }

    /// Counts a record if it is an attempt.
    pub fn count(&self, record: &Record) {
        let Event::Sample(sample) = &record.event else { return };
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(counts) = all.get_mut(sample.stream as usize) else { return };
        match &sample.failure {
            None => {
                counts.answered += 1;
                counts.seconds += sample.done.since(sample.due).as_secs_f64();
                counts.last_answered = counts.last_answered.max(sample.sent);
                counts.failing_since = None;
            }
            Some(failure) if failure.class == FailureClass::Observer => counts.lost += 1,
            Some(_) => {
                counts.failed += 1;
                // A failed attempt that was sent before the last answered one does not start an outage.
                if sample.sent > counts.last_answered {
                    let began = Instant::now().checked_sub(sample.done.since(sample.sent));
                    counts.failing_since = counts.failing_since.or(began);
                }
            }
        }
    }

    fn text(&self) -> String {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut text = String::new();
        let mut metric = |name: &str, kind: &str, help: &str, lines: &dyn Fn(&Counts) -> String| {
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
            text.extend(all.iter().map(lines));
        };
        metric("recoup_requests_total", "counter", "Requests by their outcome.", &|counts| {
            let Counts { stream, answered, failed, lost, .. } = counts;
            let outcomes = [("answered", answered), ("failed", failed), ("lost by recoup", lost)];
            let line = |(outcome, count)| {
                format!("recoup_requests_total{{stream=\"{stream}\",outcome=\"{outcome}\"}} {count}\n")
            };
            outcomes.map(line).concat()
        });
        metric("recoup_response_seconds", "summary", "Time until an answer.", &|counts| {
            let Counts { stream, answered, seconds, .. } = counts;
            format!(
                "recoup_response_seconds_sum{{stream=\"{stream}\"}} {seconds}\n\
                 recoup_response_seconds_count{{stream=\"{stream}\"}} {answered}\n"
            )
        });
        metric("recoup_outage_seconds", "gauge", "Time since the outage began; 0 without one.", &|counts| {
            let since = counts.failing_since.map_or(0.0, |since| since.elapsed().as_secs_f64());
            format!("recoup_outage_seconds{{stream=\"{}\"}} {since}\n", counts.stream)
        });
        text
    }

    /// Responds to every request with the metrics.
    pub async fn serve(self: Arc<Metrics>, listener: TcpListener) {
        loop {
            let Ok((connection, _)) = listener.accept().await else {
                // Too many open files, for example.
                sleep(PAUSE).await;
                continue;
            };
            let metrics = Arc::clone(&self);
            let answer = service_fn(move |_: Request<Incoming>| {
                let mut response = Response::new(metrics.text());
                response.headers_mut().insert(CONTENT_TYPE, FORMAT);
                async { Ok::<_, Infallible>(response) }
            });
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(connection), answer));
        }
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::{
        cluster::observation::{Failure, Observation},
        probes::Rate,
        record::event::Sample,
        time::Span,
    };
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpStream,
    };

    use super::*;

    #[tokio::test]
    async fn attempts_are_counted_by_outcome_and_served() {
        let rate = Rate { period: Span::millis(200), timeout: Span::millis(2000), slow: None };
        let metrics = Arc::new(Metrics::new(&[Stream::new(Observation::Converge, rate)]));
        let attempt = |sent: u64, failure: Option<FailureClass>| {
            let at = |millis: u64| Offset::default().plus(Duration::from_millis(millis));
            let failure = failure.map(|class| Failure::new(class, "no"));
            let sample = Sample {
                stream: 0,
                due: at(sent),
                sent: at(sent),
                done: at(sent + 250),
                observed: None,
                failure,
            };
            metrics.count(&Record { at: at(250), event: Event::Sample(sample) });
        };
        let failures = [None, None, Some(FailureClass::Observer), Some(FailureClass::Refused)];
        for (sent, failure) in (1..).zip(failures) {
            attempt(sent, failure);
        }
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let mut connection = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        tokio::spawn(Arc::clone(&metrics).serve(listener));
        connection.write_all(b"GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await.unwrap();
        let mut answer = String::new();
        connection.read_to_string(&mut answer).await.unwrap();
        assert!(answer.contains("content-type: text/plain; version=0.0.4"), "{answer}");
        for line in [
            "recoup_requests_total{stream=\"converge\",outcome=\"answered\"} 2\n",
            "recoup_requests_total{stream=\"converge\",outcome=\"failed\"} 1\n",
            "recoup_requests_total{stream=\"converge\",outcome=\"lost by recoup\"} 1\n",
            "recoup_response_seconds_sum{stream=\"converge\"} 0.5\n",
        ] {
            assert!(answer.contains(line), "{line} is not in {answer}");
        }
        assert!(!answer.contains("recoup_outage_seconds{stream=\"converge\"} 0\n"), "{answer}");
    }

    #[test]
    fn the_dashboard_queries_only_metrics_that_are_served() {
        let rate = Rate { period: Span::millis(200), timeout: Span::millis(2000), slow: None };
        let served = Metrics::new(&[Stream::new(Observation::Converge, rate)]).text();
        let dashboard = include_str!("../../../docs/grafana.json");
        let end = |c: char| !c.is_ascii_lowercase() && c != '_';
        let asked = dashboard.split("recoup_").skip(1).filter_map(|rest| rest.split(end).next());
        let asked: Vec<String> = asked.map(|name| format!("\nrecoup_{name}{{")).collect();
        assert_eq!(asked.len(), 6, "{asked:?}");
        assert!(asked.iter().all(|name| served.contains(name)), "{asked:?} in {served}");
    }
}

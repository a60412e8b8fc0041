//! Prometheus metrics of streams, and the server of `--listen`.

use std::{
    collections::VecDeque,
    convert::Infallible,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use hyper::{
    Request, Response,
    body::Incoming,
    header::{CONTENT_TYPE, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use prometheus::{
    CounterVec, GaugeVec, HistogramOpts, HistogramVec, Opts, Registry, TEXT_FORMAT, TextEncoder,
    core::Collector,
};
use recoup_judge::analysis::outage_detector::{Edge, OutageDetector};
use recoup_model::{
    cluster::observation::FailureClass,
    probes::Stream,
    record::event::{Event, Record},
    time::Offset,
};
use tokio::{net::TcpListener, time::sleep};

/// The pause after a failed `accept`.
const PAUSE: Duration = Duration::from_secs(1);
/// Histogram buckets in seconds, from an API request to a pod startup. There are few buckets, because a
/// cluster has dozens of streams.
const RESPONSE_BUCKETS: [f64; 7] = [0.01, 0.1, 1.0, 2.5, 5.0, 10.0, 30.0];
/// The number of failed attempts to remember per stream: 17 minutes of an `http` stream.
const REMEMBERED: usize = 10_000;
const OUTCOMES: [&str; 3] = ["answered", "failed", "lost by recoup"];

/// A registry that creates and holds metrics.
#[derive(Clone, Default)]
pub struct Metrics(Registry);

impl Metrics {
    fn register<C: Collector + Clone + 'static>(&self, metric: C) -> Result<C> {
        self.0.register(Box::new(metric.clone()))?;
        Ok(metric)
    }

    pub fn counter(&self, name: &str, help: &str, labels: &[&str]) -> Result<CounterVec> {
        self.register(CounterVec::new(Opts::new(name, help), labels)?)
    }

    pub fn gauge(&self, name: &str, help: &str, labels: &[&str]) -> Result<GaugeVec> {
        self.register(GaugeVec::new(Opts::new(name, help), labels)?)
    }

    pub fn histogram(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
        buckets: &[f64],
    ) -> Result<HistogramVec> {
        self.register(HistogramVec::new(HistogramOpts::new(name, help).buckets(buckets.to_vec()), labels)?)
    }
}

/// The outage state of a stream.
#[derive(Default)]
struct Outage {
    detector: OutageDetector,
    failing_since: Option<Instant>,
    period: Duration,
    /// When the latest failed attempts were sent.
    failed: VecDeque<Offset>,
}

/// The metrics of the streams that are running.
pub struct StreamMetrics {
    all: Metrics,
    requests: CounterVec,
    responses: HistogramVec,
    outages: GaugeVec,
    /// The name and outage state of each stream, indexed by stream number.
    streams: Mutex<Vec<(String, Outage)>>,
}

impl StreamMetrics {
    /// Adds the metrics of streams to `all`.
    pub fn new(all: Metrics) -> Result<StreamMetrics> {
        Ok(StreamMetrics {
            requests: all.counter(
                "recoup_requests_total",
                "Requests by their outcome.",
                &["stream", "outcome"],
            )?,
            responses: all.histogram(
                "recoup_response_seconds",
                "Response time of successful requests.",
                &["stream"],
                &RESPONSE_BUCKETS,
            )?,
            outages: all.gauge(
                "recoup_outage_seconds",
                "Duration of the current outage; 0 if there is no outage.",
                &["stream"],
            )?,
            streams: Mutex::default(),
            all,
        })
    }

    fn streams(&self) -> MutexGuard<'_, Vec<(String, Outage)>> {
        self.streams.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the set of running streams.
    pub fn begin(&self, streams: &[Stream]) {
        let responding = |stream: &Stream| Outage { period: stream.rate.period.0, ..Outage::default() };
        let mut running = self.streams();
        *running = streams.iter().map(|stream| (stream.name.clone(), responding(stream))).collect();
        self.outages.reset();
        for Stream { name, .. } in streams {
            self.responses.with_label_values(&[name]);
            OUTCOMES
                .iter()
                .for_each(|outcome| drop(self.requests.with_label_values(&[name.as_str(), outcome])));
        }
    }

    /// Counts a record if it is an attempt.
    pub fn count(&self, record: &Record) {
        let Event::Sample(sample) = &record.event else { return };
        let mut all = self.streams();
        let Some((name, outage)) = all.get_mut(sample.stream as usize) else { return };
        match outage.detector.push(sample) {
            Some(Edge::Began) => {
                outage.failing_since = Instant::now().checked_sub(sample.done.since(sample.sent))
            }
            Some(Edge::Ended(_)) => outage.failing_since = None,
            None => {}
        }
        let [answered, failed, lost] = OUTCOMES;
        let outcome = match &sample.failure {
            None => {
                self.responses
                    .with_label_values(&[name.as_str()])
                    .observe(sample.done.since(sample.due).as_secs_f64());
                answered
            }
            Some(failure) if failure.class == FailureClass::Observer => lost,
            Some(_) => {
                outage.failed.push_front(sample.sent);
                outage.failed.truncate(REMEMBERED);
                failed
            }
        };
        self.requests.with_label_values(&[name.as_str(), outcome]).inc();
    }

    /// The streams that are failing, each with the duration of its outage.
    pub fn outages(&self) -> Vec<(String, Duration)> {
        self.streams()
            .iter()
            .filter_map(|(name, outage)| Some((name.clone(), outage.failing_since?.elapsed())))
            .collect()
    }

    /// How long each stream failed within the last `window`. Each failed attempt counts as one period.
    pub fn failed_within(&self, window: Duration) -> Vec<(String, Duration)> {
        let failed = |outage: &Outage| {
            let now =
                outage.detector.last_responded().max(outage.failed.front().copied()).unwrap_or_default();
            outage.period * outage.failed.iter().filter(|sent| now.since(**sent) < window).count() as u32
        };
        self.streams().iter().map(|(name, outage)| (name.clone(), failed(outage))).collect()
    }

    /// All metrics in the Prometheus text format.
    pub fn text(&self) -> String {
        for (name, outage) in &*self.streams() {
            let seconds = outage.failing_since.map_or(0.0, |since| since.elapsed().as_secs_f64());
            self.outages.with_label_values(&[name]).set(seconds);
        }
        TextEncoder::new().encode_to_string(&self.all.0.gather()).unwrap_or_default()
    }

    /// Responds to every request with all metrics.
    pub async fn serve(self: Arc<StreamMetrics>, listener: TcpListener) {
        loop {
            let Ok((connection, _)) = listener.accept().await else {
                // Too many open files, for example.
                sleep(PAUSE).await;
                continue;
            };
            let metrics = Arc::clone(&self);
            let reply = service_fn(move |_: Request<Incoming>| {
                let mut response = Response::new(metrics.text());
                response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(TEXT_FORMAT));
                async { Ok::<_, Infallible>(response) }
            });
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(connection), reply));
        }
    }
}

/// Binds the `--listen` address, if one was given.
pub async fn listen(address: Option<SocketAddr>) -> Result<Option<TcpListener>> {
    let Some(address) = address else { return Ok(None) };
    TcpListener::bind(address).await.map(Some).with_context(|| format!("--listen {address}"))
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
        let metrics = Arc::new(StreamMetrics::new(Metrics::default()).unwrap());
        metrics.begin(&[Stream::new(Observation::Converge, rate)]);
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
        let mut reply = String::new();
        connection.read_to_string(&mut reply).await.unwrap();
        assert!(reply.contains("content-type: text/plain; version=0.0.4"), "{reply}");
        for line in [
            "recoup_requests_total{outcome=\"answered\",stream=\"converge\"} 2\n",
            "recoup_requests_total{outcome=\"failed\",stream=\"converge\"} 1\n",
            "recoup_requests_total{outcome=\"lost by recoup\",stream=\"converge\"} 1\n",
            "recoup_response_seconds_sum{stream=\"converge\"} 0.5\n",
        ] {
            assert!(reply.contains(line), "{line} is not in {reply}");
        }
        assert!(!reply.contains("recoup_outage_seconds{stream=\"converge\"} 0\n"), "{reply}");
    }
}

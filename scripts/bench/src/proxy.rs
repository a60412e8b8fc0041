//! `proxy`: compares the proxy for `requests` steps with a direct connection to a fake API server.
//!
//! The client, the proxy and the fake API server are separate processes. The direct connection has no TLS, so
//! the difference includes the cost of TLS. The relay on a node is not measured.

use std::{
    convert::Infallible,
    fs,
    io::{self, BufRead as _, BufReader},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt as _, future::try_join_all, stream};
use http_body_util::{BodyExt as _, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    Request, Response,
    body::{Bytes, Frame, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::{TokioExecutor, TokioIo},
};
use recoup_engine::{recorder::Clock, runtime::real_time};
use recoup_proxy::{LocalProxy, Proxy};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

use super::machine::HostInfo;

const GET: &str = "/api/v1/namespaces/a/pods/b";
const LIST: &str = "/api/v1/pods";
const WATCH: &str = "/api/v1/pods?watch=1";
const WATCHES: usize = 1000;
const LIST_BYTES: usize = 200_000_000;
const CHUNK: &[u8] = &[b' '; 40_000];
/// About the size of a pod.
const OBJECT: &[u8] = &[b' '; 4000];
const CLIENTS: usize = 8;
const LOAD: Duration = Duration::from_secs(5);

/// The connection details that a server prints once it is listening.
#[derive(Default, Serialize, Deserialize)]
struct Listening {
    url: String,
    certificate: Vec<u8>,
    token: String,
}

/// A server process, which exits when its standard input is closed.
struct Server {
    child: Child,
    at: Listening,
}

impl Server {
    /// Starts a proxy in front of `api`, or the fake API server if `api` is `None`.
    fn start(api: Option<&Server>) -> Result<Server> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("proxy-serve").args(api.map(|api| &api.at.url));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let line = BufReader::new(child.stdout.take().context("no output")?).lines().next();
        Ok(Server { at: serde_json::from_str(&line.context("the server exited")??)?, child })
    }

    /// The server's peak resident memory, in MiB.
    fn peak(&self) -> Result<f64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
        Ok(kib.context("no VmHWM")?.trim().parse::<f64>()? / 1024.0)
    }

    /// Returns an HTTP/1.1 client. This is the worst case, because each watch needs its own connection.
    fn client(&self) -> Result<impl AsyncFn(&str) -> Result<reqwest::Response>> {
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates([self.at.certificate.clone().into()]);
        let tls = rustls::ClientConfig::builder_with_provider(recoup_transport::crypto::provider().into())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let client = reqwest::Client::builder().no_proxy().http1_only().use_preconfigured_tls(tls).build()?;
        Ok(async move |path: &str| {
            let request = client.get(format!("{}{path}", self.at.url)).bearer_auth(&self.at.token);
            Ok(request.send().await?.error_for_status()?)
        })
    }

    async fn median(&self) -> Result<f64> {
        let get = self.client()?;
        let mut times = Vec::new();
        for _ in 0..2000 {
            let began = Instant::now();
            get(GET).await?.bytes().await?;
            times.push(began.elapsed());
        }
        times.sort();
        Ok(times[times.len() / 2].as_secs_f64() * 1000.0)
    }

    async fn rate(&self) -> Result<f64> {
        let get = self.client()?;
        let began = Instant::now();
        let counts = (0..CLIENTS).map(async |_| {
            let mut count = 0.0;
            while began.elapsed() < LOAD {
                get(GET).await?.bytes().await?;
                count += 1.0;
            }
            anyhow::Ok(count)
        });
        Ok(try_join_all(counts).await?.iter().sum::<f64>() / began.elapsed().as_secs_f64())
    }
}

/// Measures, and prints a table.
///
/// # Errors
/// If a request fails.
pub fn run() -> Result<()> {
    // Set the default crypto provider. Then raise the open file limit, which the servers inherit.
    recoup_transport::crypto::install_default();
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })?;
    let api = Server::start(None)?;
    println!("{}\n\n| | direct | through the proxy |\n| --- | ---: | ---: |", HostInfo::read().describe());
    real_time()?.block_on(async {
        let proxy = Server::start(Some(&api))?;
        println!("| median of a request | {:.2} ms | {:.2} ms |", api.median().await?, proxy.median().await?);
        println!(
            "| requests a second, by {CLIENTS} clients | {:.0} | {:.0} |",
            api.rate().await?,
            proxy.rate().await?
        );

        let proxy = Server::start(Some(&api))?;
        let get = proxy.client()?;
        let idle = proxy.peak()?;
        let mut bytes = 0;
        let mut list = get(LIST).await?;
        while let Some(chunk) = list.chunk().await? {
            bytes += chunk.len();
        }
        ensure!(bytes == LIST_BYTES, "the list had {bytes} bytes");
        println!("| peak memory: idle, and after a list of 200 MB | | {idle:.0}, {:.0} MiB |", proxy.peak()?);

        let proxy = Server::start(Some(&api))?;
        let get = proxy.client()?;
        let mut open = Vec::new();
        for _ in 0..WATCHES {
            let mut watch = get(WATCH).await?;
            watch.chunk().await?.context("a watch closed early")?;
            open.push(watch);
        }
        println!("| peak memory with {} watches | | {:.0} MiB |", open.len(), proxy.peak()?);
        Ok(())
    })
}

/// Runs a proxy for the URL `api`, or else the fake API server, until standard input is closed.
///
/// # Errors
/// If the server cannot listen.
pub fn serve(api: Option<String>) -> Result<()> {
    let runtime = real_time()?;
    let _inside = runtime.enter();
    let wait = |at: Listening| {
        println!("{}", serde_json::to_string(&at)?);
        Ok(io::copy(&mut io::stdin(), &mut io::sink()).map(drop)?)
    };
    let Some(api) = api else {
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"))?;
        let url = format!("http://{}", listener.local_addr()?);
        runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(
                    http1::Builder::new().serve_connection(TokioIo::new(client), service_fn(respond)),
                );
            }
        });
        return wait(Listening { url, ..Listening::default() });
    };
    let proxy = Proxy::default();
    let clock = Clock::start();
    let _observing = proxy.observe(move |at| clock.offset(at), drop);
    let client: Client<HttpConnector, Full<Bytes>> = Client::builder(TokioExecutor::new()).build_http();
    let local = LocalProxy::start(&proxy, "a", move |mut request| {
        *request.uri_mut() = format!("{api}{}", request.uri()).parse().unwrap_or_default();
        client.request(request.map(Full::new))
    })?;
    wait(Listening {
        url: local.url().into(),
        certificate: local.certificate().into(),
        token: local.token().into(),
    })
}

async fn respond(
    request: Request<Incoming>,
) -> Result<Response<UnsyncBoxBody<Bytes, Infallible>>, Infallible> {
    let parts = |part: &'static [u8], count| {
        stream::repeat_with(move || Ok(Frame::data(Bytes::from_static(part)))).take(count)
    };
    Ok(Response::new(match request.uri().path_and_query().map(|path| path.as_str()) {
        Some(LIST) => StreamBody::new(parts(CHUNK, LIST_BYTES / CHUNK.len())).boxed_unsync(),
        Some(WATCH) => StreamBody::new(parts(OBJECT, 1).chain(stream::pending())).boxed_unsync(),
        _ => Full::from(OBJECT).boxed_unsync(),
    }))
}

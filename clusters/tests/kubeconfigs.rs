//! Realistic kubeconfigs, tested against a TLS server that requires a client certificate or a token.

use std::{
    convert::Infallible,
    env,
    error::Error,
    fs, io,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use http_body_util::Full;
use hyper::{
    Request, Response, StatusCode,
    body::{Bytes, Incoming},
    service::service_fn,
};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto,
};
use k8s_openapi::ByteString;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};
use recoup_clusters::{
    Attempt,
    existing::{KubeconfigOptions, ObservationOptions, Observed, observe, read_certificates},
};
use recoup_model::{
    cluster::observation::{Conn, Endpoint, FailureClass, Freshness, Observation},
    probes::Rate,
    time::Span,
};
use rustls::{
    RootCertStore, ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer},
    server::WebPkiClientVerifier,
};
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_bidirectional},
    net::{TcpListener, TcpStream},
    process::Command,
    time,
};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use wiremock::{Mock, MockServer, ResponseTemplate, matchers::any};

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const TOKEN: &str = "right";

/// A PEM certificate with its key.
struct Identity {
    certificate: String,
    key: String,
}

/// The mock API server's settings, and the requests that it received.
#[derive(Default)]
struct ServerState {
    /// The valid token.
    token: String,
    /// The Endpoints object that lists the API servers. If `None`, reading it returns HTTP 403.
    endpoints: Option<String>,
    /// The path of each request, with its `Impersonate-User` and `Impersonate-Group` headers.
    asked: Vec<(String, [String; 2])>,
    /// The server name (SNI) in the most recent TLS handshake.
    server_name: Option<String>,
}

struct TestServer {
    directory: tempfile::TempDir,
    address: SocketAddr,
    authority: String,
    issuer: Issuer<'static, KeyPair>,
    client: Identity,
    served: Arc<Mutex<ServerState>>,
}

fn issued(name: &str, issuer: &Issuer<'_, KeyPair>) -> Result<(CertificateDer<'static>, KeyPair, Identity)> {
    issued_until(2100, name, issuer)
}

fn issued_until(
    year: i32,
    name: &str,
    issuer: &Issuer<'_, KeyPair>,
) -> Result<(CertificateDer<'static>, KeyPair, Identity)> {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let mut params = CertificateParams::new([name.to_owned()])?;
    params.not_after = date_time_ymd(year, 3, 2);
    let certificate = params.signed_by(&key, issuer)?;
    let identity = Identity { certificate: certificate.pem(), key: key.serialize_pem() };
    Ok((certificate.der().clone(), key, identity))
}

impl TestServer {
    /// A server whose certificate is for `name`.
    async fn start(name: &str) -> Result<TestServer> {
        TestServer::start_with(name, &["h2", "http/1.1"]).await
    }

    /// Like [`TestServer::start`], but offers only these ALPN protocols.
    async fn start_with(name: &str, protocols: &[&str]) -> Result<TestServer> {
        let mut params = CertificateParams::new(Vec::new())?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let authority = params.self_signed(&key)?;
        let issuer = Issuer::new(params, key);
        let (server, server_key, _) = issued(name, &issuer)?;
        let (.., client) = issued("somebody", &issuer)?;

        let mut roots = RootCertStore::empty();
        roots.add(authority.der().clone())?;
        let provider = Arc::new(recoup_transport::crypto::provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier.allow_unauthenticated().build()?)
            .with_single_cert(vec![server], PrivateKeyDer::try_from(server_key.serialize_der())?)?;
        config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let served = Arc::new(Mutex::new(ServerState { token: TOKEN.to_owned(), ..ServerState::default() }));
        tokio::spawn(serve(listener, TlsAcceptor::from(Arc::new(config)), Arc::clone(&served)));
        let directory = tempfile::tempdir()?;
        Ok(TestServer { directory, address, authority: authority.pem(), issuer, client, served })
    }

    /// Writes a kubeconfig with these fields of its cluster and its user.
    fn write(&self, cluster: &str, user: &str) -> io::Result<PathBuf> {
        let path = self.directory.path().join("kubeconfig");
        let text = format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: it\n\
             contexts: [{{name: it, context: {{cluster: c, user: u, namespace: team}}}}]\n\
             clusters: [{{name: c, cluster: {{{cluster}}}}}]\nusers: [{{name: u, user: {{{user}}}}}]\n"
        );
        fs::write(&path, text)?;
        Ok(path)
    }

    /// Writes a kubeconfig with these cluster and user fields, and starts an observation with it.
    async fn observe_as(&self, cluster: &str, user: &str) -> Result<Observed> {
        observe_with(&self.write(cluster, user)?, None).await
    }

    fn server(&self) -> String {
        format!("server: 'https://{}'", self.address)
    }

    fn trusted(&self) -> String {
        format!("{}, certificate-authority-data: {}", self.server(), base64(&self.authority))
    }
}

fn options(file: &Path, context: Option<&str>) -> ObservationOptions {
    ObservationOptions {
        probes_workloads: false,
        kubeconfig: KubeconfigOptions { file: Some(file.to_owned()), context: context.map(str::to_owned) },
        namespace: None,
        read_only: false,
        checks_state: false,
        urls: Vec::new(),
        declared: Default::default(),
        pods: None,
        rate: Rate { period: Span::millis(200), timeout: Span::seconds(2), slow: None },
    }
}

async fn observe_with(file: &Path, context: Option<&str>) -> Result<Observed> {
    let options = options(file, context);
    let interrupted = CancellationToken::new();
    Ok(time::timeout(Duration::from_secs(20), observe(&options, &interrupted)).await??)
}

fn base64(bytes: impl AsRef<[u8]>) -> String {
    let value = serde_json::to_value(ByteString(bytes.as_ref().to_vec()));
    value.ok().and_then(|value| value.as_str().map(str::to_owned)).unwrap_or_default()
}

async fn serve(listener: TcpListener, acceptor: TlsAcceptor, served: Arc<Mutex<ServerState>>) {
    while let Ok((stream, _)) = listener.accept().await {
        let acceptor = acceptor.clone();
        let served = Arc::clone(&served);
        tokio::spawn(async move {
            let Ok(stream) = acceptor.accept(stream).await else { return };
            let (_, session) = stream.get_ref();
            let known = session.peer_certificates().is_some();
            served.lock().unwrap_or_else(PoisonError::into_inner).server_name =
                session.server_name().map(str::to_owned);
            let service = service_fn(move |request| {
                let response = respond(&request, known, &served);
                async move { Ok::<_, Infallible>(response) }
            });
            let server = auto::Builder::new(TokioExecutor::new());
            drop(server.serve_connection(TokioIo::new(stream), service).await);
        });
    }
}

/// The watch event for the first write.
const WATCHED: &str = concat!(r#"{"type": "ADDED", "object": {"metadata": {"resourceVersion": "1"}}}"#, "\n");

fn respond(request: &Request<Incoming>, known: bool, served: &Mutex<ServerState>) -> Response<Full<Bytes>> {
    let header = |name: &str| {
        let values = request.headers().get_all(name).iter().filter_map(|value| value.to_str().ok());
        values.collect::<Vec<_>>().join(",")
    };
    let path = request.uri().path().to_owned();
    let mut served = served.lock().unwrap_or_else(PoisonError::into_inner);
    served.asked.push((path.clone(), ["impersonate-user", "impersonate-group"].map(header)));
    let may = known || header("authorization") == format!("Bearer {}", served.token);
    let endpoints = served.endpoints.as_deref().filter(|_| path.ends_with("/endpoints/kubernetes"));
    let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
    let (status, body) = match endpoints {
        _ if !may => (StatusCode::UNAUTHORIZED, r#"{"message": "Unauthorized"}"#),
        Some(endpoints) => (StatusCode::OK, endpoints),
        None if path.ends_with("/version") => (StatusCode::OK, r#"{"gitVersion": "v1.36.2"}"#),
        None if path.ends_with("/namespaces/team/configmaps") && is_watch => (StatusCode::OK, WATCHED),
        None if path.contains("/namespaces/team/configmaps") => {
            (StatusCode::OK, r#"{"metadata": {"resourceVersion": "1"}}"#)
        }
        None => (StatusCode::FORBIDDEN, r#"{"message": "forbidden: only the namespace team"}"#),
    };
    let mut response = Response::new(Full::new(Bytes::copy_from_slice(body.as_bytes())));
    *response.status_mut() = status;
    response
}

/// Asserts that all API streams are observed, and that the skipped probes have the expected reasons.
fn is_complete(observed: &Observed) {
    let names: Vec<&str> = observed.streams.iter().map(|stream| stream.name.as_str()).collect();
    assert_eq!(
        names,
        [
            "api/read/lb/new",
            "api/write/lb/new",
            "api/read/lb/reused",
            "api/write/lb/reused",
            "api/watch/lb/reused"
        ]
    );
    let count_skipped =
        |why: &str| observed.not_testable.iter().filter(|missing| missing.contains(why)).count();
    let reasons = [count_skipped("only the namespace team"), count_skipped("--workload-image")];
    assert_eq!(reasons, [4, 2], "{:?}", observed.not_testable);
}

#[tokio::test]
async fn certificates_as_data_and_as_files_next_to_the_kubeconfig() {
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let Identity { certificate, key } = &api.client;
    let data = format!("client-certificate-data: {}, client-key-data: {}", base64(certificate), base64(key));
    is_complete(&api.observe_as(&api.trusted(), &data).await.unwrap());
    for (name, text) in [("ca.crt", &api.authority), ("me.crt", certificate), ("me.key", key)] {
        fs::write(api.directory.path().join(name), text).unwrap();
    }
    let cluster = format!("{}, certificate-authority: ca.crt", api.server());
    is_complete(&api.observe_as(&cluster, "client-certificate: me.crt, client-key: me.key").await.unwrap());
}

/// A private key as k3s and OpenSSL write it (RFC 5915), with the name of its curve.
fn ec_private_key(key: &KeyPair) -> String {
    let pkcs8 = key.serialize_der();
    let (private, public) = pkcs8[pkcs8.len() - 107..].split_at(37);
    let p256 = [0xa0, 0x0a, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];
    let text = base64([&[0x30, 0x77][..], private, &p256, public].concat());
    format!("-----BEGIN EC PRIVATE KEY-----\n{text}\n-----END EC PRIVATE KEY-----\n")
}

#[tokio::test]
async fn a_certificate_of_an_intermediate_authority_with_an_ec_private_key() {
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let intermediate = params.signed_by(&key, &api.issuer).unwrap().pem();
    let (_, key, Identity { certificate, .. }) = issued("somebody", &Issuer::new(params, key)).unwrap();
    let chain = base64(certificate + &intermediate);
    let key = base64(ec_private_key(&key));
    let user = format!("client-certificate-data: {chain}, client-key-data: {key}");
    is_complete(&api.observe_as(&api.trusted(), &user).await.unwrap());
}

#[tokio::test]
async fn without_a_certificate_authority_those_of_the_system_are_trusted() {
    // Set SSL_CERT_FILE in a child process, because other threads of this process may read it at any time.
    const KUBECONFIG: &str = "KUBECONFIG_OF_CHILD_PROCESS";
    if let Some(file) = env::var_os(KUBECONFIG) {
        is_complete(&observe_with(Path::new(&file), None).await.unwrap());
        return;
    }
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let authorities = api.directory.path().join("authorities.pem");
    fs::write(&authorities, &api.authority).unwrap();
    let kubeconfig = api.write(&api.server(), &format!("token: {TOKEN}")).unwrap();
    observe_with(&kubeconfig, None).await.err().expect("an unknown authority");
    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["--exact", "kubeconfigs::without_a_certificate_authority_those_of_the_system_are_trusted"]);
    child.env("SSL_CERT_FILE", authorities).env_remove("SSL_CERT_DIR").env(KUBECONFIG, kubeconfig);
    let output = child.output().await.unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("1 passed"), "{text}");
}

#[tokio::test]
async fn a_server_without_http2_is_observed_and_the_result_says_so() {
    for (protocols, is_noted) in [(&["h2", "http/1.1"][..], false), (&["http/1.1"][..], true)] {
        let api = TestServer::start_with("127.0.0.1", protocols).await.unwrap();
        let observed = api.observe_as(&api.trusted(), &format!("token: {TOKEN}")).await.unwrap();
        is_complete(&observed);
        let notes = observed.notes.join("\n");
        assert_eq!(notes.contains("the server does not offer HTTP/2"), is_noted, "{notes}");
    }
}

/// A kubeconfig user whose credential plugin runs `script`, which must set `T` to the token. The token is
/// already expired, so the kube crate would run the plugin for every request.
fn with_expired_token(script: &str) -> String {
    let script = format!(
        "{script}; echo '{{\"apiVersion\": \"client.authentication.k8s.io/v1\", \"kind\": \"ExecCredential\", \
         \"status\": {{\"token\": \"'$T'\", \"expirationTimestamp\": \"2020-01-01T00:00:00Z\"}}}}'"
    );
    format!(
        "exec: {{apiVersion: client.authentication.k8s.io/v1, command: sh, interactiveMode: Never, args: ['-c', {script:?}]}}"
    )
}

#[tokio::test]
async fn a_replaced_token_is_read_again_and_a_401_until_then_is_no_outage() {
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let file = api.directory.path().join("token");
    fs::write(&file, TOKEN).unwrap();
    let read = Observation::ApiRead { via: Endpoint::Lb, conn: Conn::New, from: Freshness::Cache };
    let attempt = Attempt { number: 0, timeout: Duration::from_secs(10) };
    let file_user = format!("tokenFile: {}", file.display());
    let plugin = with_expired_token(&format!("T=$(cat {})", file.display()));
    for (user, next) in [(file_user, "second"), (plugin, "third")] {
        let observed = api.observe_as(&api.trusted(), &user).await.unwrap();
        api.served.lock().unwrap().token = next.to_owned();
        let failure = observed.observer().observe(&read, attempt).await.unwrap_err();
        assert_eq!(failure.class, FailureClass::Observer, "{failure}");
        fs::write(&file, next).unwrap();
        // recoup reads the token again after 5 s.
        time::pause();
        time::advance(Duration::from_secs(5)).await;
        time::resume();
        let renewed = async {
            while observed.observer().observe(&read, attempt).await.is_err() {
                time::sleep(Duration::from_millis(100)).await;
            }
        };
        time::timeout(Duration::from_secs(60), renewed).await.expect("the new token is used");
    }
}

#[tokio::test(start_paused = true)]
async fn a_credential_plugin_that_hangs_is_named() {
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let user = "exec: {apiVersion: client.authentication.k8s.io/v1, command: sleep, args: ['9'], \
                interactiveMode: Never}";
    let options = options(&api.write(&api.trusted(), user).unwrap(), None);
    let error = observe(&options, &CancellationToken::new()).await.err().expect("it hangs").to_string();
    assert!(error.contains("the credential plugin `sleep 9` did not finish"), "{error}");
}

#[tokio::test]
async fn tokens_token_files_and_credential_plugins() {
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let file = api.directory.path().join("token");
    // The output of `kubectl create token` ends with a newline.
    fs::write(&file, format!("{TOKEN}\n")).unwrap();
    let credential = "{\"apiVersion\": \"client.authentication.k8s.io/v1\", \"kind\": \"ExecCredential\", \
                      \"status\": {\"token\": \"'$T'\"}}";
    let plugin = format!(
        "exec: {{apiVersion: client.authentication.k8s.io/v1, command: sh, interactiveMode: Never, \
         env: [{{name: T, value: {TOKEN}}}], args: ['-c', {:?}]}}",
        format!("echo '{credential}'")
    );
    // This plugin requires the cluster information.
    let informed = format!(
        "exec: {{apiVersion: client.authentication.k8s.io/v1beta1, command: sh, interactiveMode: Never, \
         provideClusterInfo: true, env: [{{name: T, value: {TOKEN}}}], args: ['-c', {:?}]}}",
        format!(
            "case $KUBERNETES_EXEC_INFO in *v1beta1*{}*) echo '{}';; esac",
            api.address,
            credential.replace("/v1", "/v1beta1")
        )
    );
    for user in [format!("token: {TOKEN}"), format!("tokenFile: {}", file.display()), plugin, informed] {
        is_complete(
            &api.observe_as(&api.trusted(), &user).await.unwrap_or_else(|error| panic!("{user}: {error}")),
        );
    }
}

#[tokio::test]
async fn no_request_waits_for_a_credential_plugin() {
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let runs = api.directory.path().join("runs");
    let user = with_expired_token(&format!("echo >> {}; sleep 1; T={TOKEN}", runs.display()));
    is_complete(&api.observe_as(&api.trusted(), &user).await.unwrap());
    let runs = fs::read_to_string(runs).unwrap().lines().count();
    let asked = api.served.lock().unwrap().asked.len();
    assert!(runs < asked / 2, "{runs} runs for {asked} requests");
}

#[tokio::test]
async fn other_names_path_prefixes_impersonation_and_proxies() {
    let api = TestServer::start("kubernetes.example.com").await.unwrap();
    let token = format!("token: {TOKEN}");
    let named = format!("{}, tls-server-name: kubernetes.example.com", api.trusted());
    is_complete(&api.observe_as(&named, &token).await.unwrap());

    let unchecked = format!("{}, insecure-skip-tls-verify: true, tls-server-name: bastion", api.server());
    let observed = api.observe_as(&unchecked, &token).await.unwrap();
    assert!(
        observed.notes.iter().any(|note| note.contains("insecure-skip-tls-verify")),
        "{:?}",
        observed.notes
    );
    assert_eq!(api.served.lock().unwrap().server_name.as_deref(), Some("bastion"));

    let behind = TestServer::start("kubernetes.example.com").await.unwrap();
    let server = format!("{}/k8s/clusters/c-m-1", behind.address);
    let trusted = behind.trusted().replace(&behind.address.to_string(), &server);
    let prefix = format!("{trusted}, tls-server-name: kubernetes.example.com");
    let user = format!("{token}, as: somebody, as-groups: [admins, viewers]");
    is_complete(&behind.observe_as(&prefix, &user).await.unwrap());
    for (path, who) in &behind.served.lock().unwrap().asked {
        assert!(
            path.starts_with("/k8s/clusters/c-m-1/") && *who == ["somebody", "admins,viewers"],
            "{path} {who:?}"
        );
    }

    let (proxy, heard) = start_proxy("http", api.address).await.unwrap();
    let through = format!("{named}, proxy-url: 'http://{proxy}'");
    let observed = api.observe_as(&through, &token).await.unwrap();
    is_complete(&observed);
    assert!(observed.notes.iter().any(|note| note.contains("through the proxy")), "{:?}", observed.notes);
    assert!(!heard.lock().unwrap().is_empty());
}

/// A proxy that forwards every client to one server, and records what each client sends to it.
async fn start_proxy(
    scheme: &'static str,
    server: SocketAddr,
) -> Result<(SocketAddr, Arc<Mutex<Vec<String>>>)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let heard = Arc::<Mutex<Vec<String>>>::default();
    let hears = Arc::clone(&heard);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let hears = Arc::clone(&hears);
            tokio::spawn(async move {
                let mut stream = BufReader::new(stream);
                let words = match scheme {
                    "http" => read_connect(&mut stream).await,
                    _ => read_socks(&mut stream).await,
                };
                let (Ok(words), Ok(mut server)) = (words, TcpStream::connect(server).await) else { return };
                hears.lock().unwrap_or_else(PoisonError::into_inner).push(words);
                drop(copy_bidirectional(&mut stream, &mut server).await);
            });
        }
    });
    Ok((address, heard))
}

/// Accepts an HTTP CONNECT request and returns its request line and headers.
async fn read_connect(stream: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    Ok(head)
}

/// Accepts a SOCKS5 handshake (RFC 1928 and 1929) and returns the client's `user:password`.
async fn read_socks(stream: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut hello = [0; 3];
    stream.read_exact(&mut hello).await?;
    let [_version, _methods, method] = hello;
    stream.write_all(&[5, method]).await?;
    let mut words = Vec::new();
    if method == 2 {
        stream.read_u8().await?;
        for _ in ["user", "password"] {
            let mut word = vec![0; stream.read_u8().await?.into()];
            stream.read_exact(&mut word).await?;
            words.push(String::from_utf8_lossy(&word).into_owned());
        }
        stream.write_all(&[1, 0]).await?;
    }
    // A CONNECT request for an IPv4 address has 10 bytes.
    stream.read_exact(&mut [0; 10]).await?;
    stream.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await?;
    Ok(words.join(":"))
}

#[tokio::test]
async fn proxies_get_the_user_and_the_password_of_their_url() {
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let in_base64 = "Proxy-Authorization: Basic bWU6c2VjcmV0\r\n";
    for (scheme, words) in [("http", in_base64), ("socks5", "me:secret")] {
        let (proxy, heard) = start_proxy(scheme, api.address).await.unwrap();
        let through = format!("{}, proxy-url: '{scheme}://me:secret@{proxy}'", api.trusted());
        is_complete(&api.observe_as(&through, &format!("token: {TOKEN}")).await.unwrap());
        let heard = heard.lock().unwrap();
        assert!(!heard.is_empty() && heard.iter().all(|head| head.contains(words)), "{heard:?}");
    }
}

#[tokio::test]
async fn addresses_without_scheme_or_port_and_of_ipv6() {
    let api = TestServer::start("kubernetes.example.com").await.unwrap();
    for (server, asked) in [("10.0.0.1", "10.0.0.1:443"), ("https://[fd00::1]:6443", "[fd00::1]:6443")] {
        let (proxy, heard) = start_proxy("http", api.address).await.unwrap();
        let cluster = format!(
            "{}, tls-server-name: kubernetes.example.com, proxy-url: 'http://{proxy}'",
            api.trusted().replace(&format!("https://{}", api.address), server)
        );
        is_complete(&api.observe_as(&cluster, &format!("token: {TOKEN}")).await.unwrap());
        let heard = heard.lock().unwrap();
        let asked = format!("CONNECT {asked} ");
        assert!(!heard.is_empty() && heard.iter().all(|head| head.starts_with(&asked)), "{heard:?}");
    }
}

#[tokio::test]
async fn a_redirect_of_an_application_is_not_an_outage() {
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let shop = MockServer::start().await;
    let to_login = ResponseTemplate::new(302).insert_header("location", "/login");
    Mock::given(any()).respond_with(to_login).mount(&shop).await;
    let file = api.write(&api.trusted(), &format!("token: {TOKEN}")).unwrap();
    let options = ObservationOptions { urls: vec![shop.uri()], ..options(&file, None) };
    let observed = observe(&options, &CancellationToken::new()).await.unwrap();
    let url = Observation::Url { name: shop.address().to_string() };
    let attempt = Attempt { number: 0, timeout: Duration::from_secs(10) };
    observed.observer().observe(&url, attempt).await.expect("a response");
}

#[tokio::test]
async fn api_servers_that_do_not_respond_are_probed_concurrently() {
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = json!({ "ip": "127.0.0.1" });
    let port = silent.local_addr().unwrap().port();
    // Probing 15 addresses sequentially would exceed the timeout in `observe_with`.
    let subset = json!({ "addresses": vec![address; 15], "ports": [{ "port": port }] });
    api.served.lock().unwrap().endpoints = Some(json!({ "subsets": [subset] }).to_string());
    let observed = api.observe_as(&api.trusted(), &format!("token: {TOKEN}")).await.unwrap();
    let unreachable: usize =
        observed.not_testable.iter().map(|why| why.matches("no response within").count()).sum();
    assert_eq!(unreachable, 15, "{:?}", observed.not_testable);
}

#[tokio::test]
async fn the_first_error_says_what_to_do() {
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let (.., Identity { certificate, key }) = issued_until(2020, "somebody", &api.issuer).unwrap();
    let expired =
        format!("client-certificate-data: {}, client-key-data: {}", base64(&certificate), base64(&key));
    let nobody = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let elsewhere = api.trusted().replace(&api.address.to_string(), &nobody.to_string());
    for (cluster, user, words) in [
        (api.trusted(), "token: wrong", ["401 Unauthorized", "log in again"]),
        (api.trusted(), expired.as_str(), ["cannot connect to", "certificate expired on 2020-03-02"]),
        (elsewhere, "token: right", ["refused", "VPN or a proxy"]),
    ] {
        let error = api.observe_as(&cluster, user).await.err().expect(user).to_string();
        assert!(words.iter().all(|word| error.contains(word)), "{error}");
    }
    api.observe_as(&api.trusted(), &format!("token: {TOKEN}")).await.unwrap();
    let path = api.directory.path().join("kubeconfig");
    let text = fs::read_to_string(&path).unwrap().replace("namespace: team", "namespace: other");
    fs::write(&path, text).unwrap();
    let error = observe_with(&path, None).await.err().expect("no permissions").to_string();
    assert!(error.contains("only the namespace team") && error.contains("`recoup permissions`"), "{error}");
}

#[tokio::test]
async fn certificates_of_user_and_server_are_read_with_a_kubeconfig_alone() {
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let port = format!("of port {}", api.address.port());
    // With the expired client certificate, no API request succeeds.
    for (year, expires) in [(2090, "2090-03-02"), (2020, "2020-03-02")] {
        let (.., Identity { certificate, key }) = issued_until(year, "somebody", &api.issuer).unwrap();
        let user =
            format!("client-certificate-data: {}, client-key-data: {}", base64(&certificate), base64(&key));
        let file = api.write(&api.trusted(), &user).unwrap();
        let options = KubeconfigOptions { file: Some(file.clone()), context: None };
        let found = read_certificates(&options).await.unwrap();
        let found: Vec<_> = found.iter().map(|one| (one.file.as_str(), one.expires.as_str())).collect();
        assert_eq!(found, [(file.to_str().unwrap(), expires), (port.as_str(), "2100-03-02")]);
    }
}

#[tokio::test]
async fn another_certificate_at_the_same_address_is_seen_once() {
    let [one, other] =
        [TestServer::start("127.0.0.1").await.unwrap(), TestServer::start("127.0.0.1").await.unwrap()];
    let to = Arc::new(Mutex::new(one.address));
    let balancer = balancer(Arc::clone(&to)).await.unwrap();
    let cluster = format!("server: 'https://{balancer}', insecure-skip-tls-verify: true");
    let observed = one.observe_as(&cluster, &format!("token: {TOKEN}")).await.unwrap();
    let read = &observed.streams[0];
    assert_eq!(read.name, "api/read/lb/new");
    let mut seen = Vec::new();
    for server in [&one, &other, &one] {
        *to.lock().unwrap() = server.address;
        let attempt = Attempt { number: 0, timeout: Duration::from_secs(10) };
        seen.push(observed.observer().observe(&read.observation, attempt).await.unwrap());
    }
    assert_ne!(seen[0], seen[1]);
    assert_eq!(seen[1], seen[2], "the first certificate was known");
}

#[tokio::test]
async fn individual_api_servers_get_frequent_reads_and_rare_writes() {
    let api = TestServer::start("kubernetes.default.svc").await.unwrap();
    let balancer = balancer(Arc::new(Mutex::new(api.address))).await.unwrap();
    let cluster = api.trusted().replace(&api.address.to_string(), &balancer.to_string());
    let cluster = format!("{cluster}, tls-server-name: kubernetes.default.svc");
    let address = json!({ "ip": api.address.ip() });
    let port = api.address.port();
    let subset = json!({ "addresses": [address], "ports": [{ "port": port }] });
    api.served.lock().unwrap().endpoints = Some(json!({ "subsets": [subset] }).to_string());
    let observed = api.observe_as(&cluster, &format!("token: {TOKEN}")).await.unwrap();
    let own = observed.streams.iter().filter(|stream| stream.name.contains("/127.0.0.1/"));
    let own: Vec<(&str, Span)> = own.map(|stream| (stream.name.as_str(), stream.rate.period)).collect();
    let often = Span::millis(200);
    let seldom = Span::seconds(1);
    assert_eq!(
        own,
        [
            ("api/read/127.0.0.1/new", often),
            ("api/write/127.0.0.1/new", seldom),
            ("api/read/127.0.0.1/reused", often),
            ("api/write/127.0.0.1/reused", seldom),
            ("api/watch/127.0.0.1/reused", seldom)
        ]
    );
}

/// Starts a TCP load balancer that forwards each new connection to the current value of `to`.
async fn balancer(to: Arc<Mutex<SocketAddr>>) -> Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let Ok(to) = to.lock().map(|to| *to) else { return };
            tokio::spawn(async move {
                let Ok(mut server) = TcpStream::connect(to).await else { return };
                drop(copy_bidirectional(&mut stream, &mut server).await);
            });
        }
    });
    Ok(address)
}

#[tokio::test]
async fn an_unusable_setting_is_rejected_with_the_name_of_its_field() {
    let api = TestServer::start("127.0.0.1").await.unwrap();
    let prompts = "exec: {apiVersion: client.authentication.k8s.io/v1, command: sh, interactiveMode: Always}";
    let missing = "exec: {apiVersion: client.authentication.k8s.io/v1, command: no-such-plugin, \
                   installHint: get it from the shop}";
    for (user, words) in [
        ("username: me, password: secret", ["`username`", "token"]),
        (prompts, ["`exec.interactiveMode`", "needs an interactive terminal"]),
        (missing, ["no-such-plugin", "get it from the shop"]),
    ] {
        let rejected = api.observe_as(&api.trusted(), user).await.err().expect(user).to_string();
        assert!(words.iter().all(|word| rejected.contains(word)), "{rejected}");
        assert!(!rejected.contains("secret"), "{rejected}");
    }
    let path = api.directory.path().join("kubeconfig");
    let rejected = observe_with(&path, Some("other")).await.err().expect("no such context").to_string();
    assert!(
        rejected.contains("the command line refers to the context \"other\"")
            && rejected.ends_with("available: it"),
        "{rejected}"
    );
    let text = fs::read_to_string(&path).unwrap().replace("user: u,", "user: nobody,");
    fs::write(&path, text).unwrap();
    let rejected = observe_with(&path, None).await.err().expect("no such user").to_string();
    assert!(rejected.contains("the user \"nobody\"") && rejected.ends_with("available: u"), "{rejected}");
}

//! Sends a request to the Kubernetes API as client-go does in a pod: with the pod's CA certificate and its
//! ServiceAccount token.

use std::{
    fs,
    io::{self, BufReader, ErrorKind, Write as _},
    net::SocketAddr,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use recoup_node::FetchResult;
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned,
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, ServerName, pem::PemObject as _},
};

use super::fetch::{FailedOperation, measure, read_response, send, while_doing};

/// Requests `/readyz`, which fails if the API server rejects the token or cannot do its work. `credentials` is the
/// directory with `token` and `ca.crt`, which are read for each request because the kubelet replaces them.
pub fn request(server: SocketAddr, credentials: &Path, timeout: Duration) -> FetchResult {
    let mut result: FetchResult = measure(timeout, |deadline| exchange(server, credentials, deadline));
    match result.status {
        401 => result.body = "an API server rejected the pod's ServiceAccount token".to_owned(),
        // The server has accepted the token. Some clusters do not let pods read `/readyz`.
        403 => result.status = 200,
        500.. => result.body = "an API server behind the Service kubernetes is not ready".to_owned(),
        _ => {}
    }
    result
}

fn exchange(
    server: SocketAddr,
    credentials: &Path,
    deadline: Instant,
) -> Result<FetchResult, FailedOperation> {
    let token: String =
        fs::read_to_string(credentials.join("token")).map_err(while_doing("read the pod's token"))?;
    let config: ClientConfig =
        trust(&credentials.join("ca.crt")).map_err(while_doing("read the pod's ca.crt"))?;
    let session = ClientConnection::new(Arc::new(config), ServerName::from(server.ip()))
        .map_err(|error| ("start TLS", io::Error::other(error)))?;
    let mut stream = StreamOwned::new(session, send(server, "", deadline)?.into_inner());
    let request = format!(
        "GET /readyz HTTP/1.1\r\nHost: {server}\r\nAuthorization: Bearer {}\r\nUser-Agent: recoup\r\n\
         Connection: close\r\n\r\n",
        token.trim()
    );
    stream
        .write_all(request.as_bytes())
        .and_then(|()| stream.flush())
        .map_err(while_doing("TLS handshake"))?;
    Ok(read_response(&mut BufReader::new(stream)).map_err(while_doing("receive"))?.0)
}

fn trust(file: &Path) -> io::Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&fs::read(file)?).flatten());
    if roots.is_empty() {
        return Err(io::Error::new(ErrorKind::InvalidData, "the file has no certificate"));
    }
    let builder = ClientConfig::builder_with_provider(provider());
    let builder = builder.with_safe_default_protocol_versions().map_err(io::Error::other)?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}

/// The cryptography for TLS.
#[expect(
    deprecated,
    reason = "recoup needs no post-quantum key exchange, and aws-lc-rs takes longer to build"
)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use rustls::{ServerConfig, ServerConnection, pki_types::PrivateKeyDer};

    use super::*;
    use crate::workload::http::read_head;

    /// Sends a request with `token` to a server that has a certificate for `name`, and accepts only `valid`.
    fn request_with(name: &str, token: &str) -> FetchResult {
        let issued = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("ca.crt"), issued.cert.pem()).unwrap();
        fs::write(directory.path().join("token"), token).unwrap();
        let key = PrivateKeyDer::try_from(issued.signing_key.serialize_der()).unwrap();
        let config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![issued.cert.der().clone()], key)
            .unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            let session = ServerConnection::new(Arc::new(config)).unwrap();
            let mut stream = BufReader::new(StreamOwned::new(session, listener.accept().unwrap().0));
            let Ok(Some(head)) = read_head(&mut stream) else { return };
            let status = if head.contains("Bearer valid\r\n") { 200 } else { 401 };
            write!(stream.get_mut(), "HTTP/1.1 {status} X\r\nContent-Length: 0\r\n\r\n").unwrap();
        });
        request(address, directory.path(), Duration::from_secs(10))
    }

    #[test]
    fn a_rejected_token_or_a_certificate_for_another_address_is_a_failure() {
        assert_eq!(request_with("127.0.0.1", "valid\n").status, 200);
        let rejected = request_with("127.0.0.1", "other");
        assert_eq!((rejected.status, rejected.body.contains("rejected the pod's")), (401, true));
        let untrusted = request_with("127.0.0.9", "valid");
        assert!(!untrusted.ok && untrusted.message.contains("certificate"), "{untrusted:?}");
    }
}

//! The certificates with which the proxy terminates TLS. It presents itself to a client as the API server,
//! and to the API server as that client.
//!
//! A bearer token passes through unchanged, but a client certificate cannot. The proxy therefore has a copy
//! of the certificate signed for its own key. It uses the copy only for a client that proved possession of
//! the original's key. The proxy's key exists only in memory.

use std::{net::IpAddr, sync::Arc};

use futures::future::BoxFuture;
use rcgen::KeyPair;
use recoup_model::relay::{Original, Reissue, Reissued};
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, pem::PemObject as _},
    server::{WebPkiClientVerifier, danger::ClientCertVerifier},
};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

use crate::{ProxyError, copies::Copies};

/// A callback that has a control plane node sign a certificate with the cluster's CA.
pub type Signer = Box<dyn Fn(Reissue) -> BoxFuture<'static, Result<Reissued, ProxyError>> + Send + Sync>;

/// A DNS name in the serving certificate of every API server.
const API_SERVER: &str = "kubernetes.default.svc";

/// The proxy's key, and its certificates from the cluster's CA.
pub struct Identities {
    key: KeyPair,
    signer: Signer,
    roots: Arc<RootCertStore>,
    acceptor: TlsAcceptor,
    copies: Copies,
}

pub(crate) fn private_key(key: &KeyPair) -> PrivateKeyDer<'static> {
    PrivatePkcs8KeyDer::from(key.serialize_der()).into()
}

fn read(pem: &str) -> Result<CertificateDer<'static>, ProxyError> {
    CertificateDer::from_pem_slice(pem.as_bytes()).map_err(ProxyError::certificate)
}

/// Accepts HTTP/2 and HTTP/1.1 with this certificate.
pub(crate) fn acceptor(
    certificate: CertificateDer<'static>,
    key: &KeyPair,
    clients: Arc<dyn ClientCertVerifier>,
) -> Result<TlsAcceptor, ProxyError> {
    let builder = ServerConfig::builder_with_provider(provider());
    let builder = builder.with_safe_default_protocol_versions().map_err(ProxyError::certificate)?;
    let config =
        builder.with_client_cert_verifier(clients).with_single_cert(vec![certificate], private_key(key));
    let mut config = config.map_err(ProxyError::certificate)?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config).into())
}

impl Identities {
    /// Creates a key, and obtains a serving certificate that is also valid for `addresses`, the IP addresses
    /// of the control plane nodes.
    ///
    /// # Errors
    /// If no node signs the certificate.
    pub async fn new(signer: Signer, addresses: Vec<IpAddr>) -> Result<Identities, ProxyError> {
        let key = generate_key()?;
        let request = Reissue { public_key: key.public_key_pem(), of: Original::Server(addresses) };
        let Reissued { certificate, ca } = signer(request).await?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(ca.as_bytes()).flatten());
        let roots = Arc::new(roots);
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
        let clients = clients.allow_unauthenticated().build().map_err(ProxyError::certificate)?;
        let acceptor = acceptor(read(&certificate)?, &key, clients)?;
        Ok(Identities { key, signer, roots, acceptor, copies: Copies::default() })
    }

    /// Performs the TLS handshake with the client, and then with the server under that client's identity.
    pub(crate) async fn handshake(
        &self,
        client: TcpStream,
        server: TcpStream,
    ) -> Result<(server::TlsStream<TcpStream>, client::TlsStream<TcpStream>), ProxyError> {
        let client = self.acceptor.accept(client).await?;
        let session = client.get_ref().1;
        let protocols = Vec::from_iter(session.alpn_protocol().map(<[u8]>::to_vec));
        let original =
            session.peer_certificates().and_then(<[_]>::first).map(|certificate| certificate.to_vec());
        let builder = ClientConfig::builder_with_provider(provider());
        let builder = builder.with_safe_default_protocol_versions().map_err(ProxyError::certificate)?;
        let builder = builder.with_root_certificates(Arc::clone(&self.roots));
        // Each connection has its own configuration, so that it cannot resume another client's TLS session.
        let mut config = match original {
            Some(original) => builder
                .with_client_auth_cert(vec![self.copy(original).await?], private_key(&self.key))
                .map_err(ProxyError::certificate)?,
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = protocols;
        let name = ServerName::try_from(API_SERVER).map_err(ProxyError::certificate)?;
        Ok((client, TlsConnector::from(Arc::new(config)).connect(name, server).await?))
    }

    async fn copy(&self, original: Vec<u8>) -> Result<CertificateDer<'static>, ProxyError> {
        let sign = async {
            let of = Original::Client(pem::encode(&pem::Pem::new("CERTIFICATE", original.clone())));
            let signed = (self.signer)(Reissue { public_key: self.key.public_key_pem(), of }).await;
            read(&signed?.certificate)
        };
        self.copies.of(&original, sign).await
    }
}

/// Generates a P-256 key. With rcgen's default, P-384, each TLS handshake takes more CPU time.
pub(crate) fn generate_key() -> Result<KeyPair, ProxyError> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(ProxyError::certificate)
}

/// The cryptography for TLS.
#[expect(
    deprecated,
    reason = "recoup needs no post-quantum key exchange, and aws-lc-rs takes longer to build"
)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

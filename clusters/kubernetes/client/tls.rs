//! TLS settings of recoup's clients, and the kubeconfig of a kind cluster.

use std::sync::Arc;

use hyper_rustls::ConfigBuilderExt as _;
use k8s_openapi::ByteString;
use recoup_model::yaml;
use recoup_transport::crypto;
use rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature},
    pki_types::{
        CertificateDer, PrivateKeyDer, ServerName, UnixTime,
        pem::{self, PemObject},
    },
    sign::{CertifiedKey, SingleCertAndKey},
};
use serde::Deserialize;
use serde_json::Value;

use crate::ClusterError;

/// The reason why a client certificate and its key cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    #[error("the client certificate is not valid PEM: {0}")]
    CertificatePem(#[source] pem::Error),
    #[error("the client key is not valid PEM: {0}")]
    KeyPem(#[source] pem::Error),
    #[error("the client key is not supported: {0}")]
    UnsupportedKey(#[source] Error),
    #[error("the client certificate cannot be read")]
    InvalidCertificate,
    #[error("the client key does not belong to the client certificate")]
    KeyMismatch,
}

/// Parses a kubeconfig that kind wrote, which has one cluster, one user and embedded certificates. Returns
/// the URL of the API server or load balancer, and the TLS configuration of the cluster's administrator.
pub fn read_kubeconfig(text: &str) -> Result<(String, ClientConfig), ClusterError> {
    let config: Value = yaml::parse("kubeconfig", text).map_err(unusable)?;
    let cluster = &config["clusters"][0]["cluster"];
    let user = &config["users"][0]["user"];
    let decode = |entry: &Value, key: &str| {
        let decoded =
            ByteString::deserialize(&entry[key]).map_err(|error| unusable(format!("{key}: {error}")))?;
        if decoded.0.is_empty() {
            Err(unusable(format!("the kubeconfig has no {key}")))
        } else {
            Ok(decoded.0)
        }
    };
    let tls = client_tls(
        &decode(cluster, "certificate-authority-data")?,
        &decode(user, "client-certificate-data")?,
        &decode(user, "client-key-data")?,
    )?;
    let server = cluster["server"].as_str().ok_or_else(|| unusable("the kubeconfig has no server"))?;
    Ok((server.trim_end_matches('/').to_owned(), tls))
}

/// Builds a TLS configuration with a client certificate. All arguments are PEM-encoded.
pub fn client_tls(authority: &[u8], certificate: &[u8], key: &[u8]) -> Result<ClientConfig, ClusterError> {
    let authorities =
        CertificateDer::pem_slice_iter(authority).collect::<Result<_, _>>().map_err(unusable)?;
    configure(authorities, Some(identity(certificate, key).map_err(unusable)?))
}

/// Loads a PEM-encoded client certificate and its key, and checks that they match. The check in rustls cannot
/// be used, because it rejects X.509 version 1 certificates, which MicroK8s issues and API servers accept.
pub fn identity(certificate: &[u8], key: &[u8]) -> Result<Arc<SingleCertAndKey>, IdentityError> {
    let chain = CertificateDer::pem_slice_iter(certificate).collect::<Result<Vec<_>, _>>();
    let chain = chain.map_err(IdentityError::CertificatePem)?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(IdentityError::KeyPem)?;
    let key = ring::sign::any_supported_type(&key).map_err(IdentityError::UnsupportedKey)?;
    let first = chain.first().and_then(|der| x509_parser::parse_x509_certificate(der).ok());
    let (_, first) = first.ok_or(IdentityError::InvalidCertificate)?;
    if key.public_key().is_some_and(|public| public.as_ref() != first.public_key().raw) {
        return Err(IdentityError::KeyMismatch);
    }
    Ok(Arc::new(CertifiedKey::new(chain, key).into()))
}

/// Builds a TLS configuration that trusts these CA certificates.
pub fn trust(authorities: Vec<CertificateDer<'static>>) -> Result<ClientConfig, ClusterError> {
    configure(authorities, None)
}

/// Builds a TLS configuration that trusts the CA certificates of the local host.
pub fn trust_system_roots() -> Result<ClientConfig, ClusterError> {
    let builder = ClientConfig::builder_with_provider(Arc::new(crypto::provider()));
    let builder = builder.with_safe_default_protocol_versions().map_err(unusable)?.with_native_roots();
    let builder = builder.map_err(|_| ClusterError::Missing {
        missing: "this host has no CA certificates".to_owned(),
        remedy: "install CA certificates, or set SSL_CERT_FILE or the stream's tls.ca to a CA file"
            .to_owned(),
    })?;
    let mut tls = builder.with_no_client_auth();
    tls.resumption = Resumption::disabled();
    Ok(tls)
}

/// Builds a TLS configuration that accepts any certificate, for servers that generate a self-signed
/// certificate at every start.
pub fn trust_any_certificate() -> Result<ClientConfig, ClusterError> {
    let mut tls = trust(Vec::new())?;
    tls.dangerous().set_certificate_verifier(Arc::new(AnyCertificate(Arc::new(crypto::provider()))));
    Ok(tls)
}

/// Builds a TLS configuration without session resumption, so that a new connection costs as much as it costs
/// a real client. client-go configures no session cache either; see `TLSConfigFor` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/transport/transport.go>.
fn configure(
    authorities: Vec<CertificateDer<'static>>,
    identity: Option<Arc<SingleCertAndKey>>,
) -> Result<ClientConfig, ClusterError> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority).map_err(unusable)?;
    }
    // Some clients do not select a crypto provider themselves, and need the default.
    crypto::install_default();
    let builder = ClientConfig::builder_with_provider(Arc::new(crypto::provider()))
        .with_safe_default_protocol_versions()
        .map_err(unusable)?
        .with_root_certificates(roots);
    let mut tls = match identity {
        Some(identity) => builder.with_client_cert_resolver(identity),
        None => builder.with_no_client_auth(),
    };
    tls.resumption = Resumption::disabled();
    Ok(tls)
}

fn unusable(error: impl std::fmt::Display) -> ClusterError {
    ClusterError::Missing {
        missing: format!("recoup found no usable certificates ({error})"),
        remedy: "check the output of `kind get kubeconfig --name NAME`".into(),
    }
}

/// Accepts every certificate, but still verifies the handshake signature.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, cert, dss, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kubeconfig_that_lacks_something_is_rejected() {
        let kubeconfig = "clusters:\n- cluster:\n    certificate-authority-data: QUJD\n    server: https://127.0.0.1:1\n\
            users:\n- user:\n    client-certificate-data: QUJD\n    client-key-data: QUJD\n";
        let error = |text: &str| read_kubeconfig(text).map(drop).unwrap_err().to_string();
        assert!(error(&kubeconfig.replace("client-key-data", "x")).contains("no client-key-data"));
        assert!(error("clusters: []\nusers: []\n").contains("no certificate-authority-data"));
        assert!(error(kubeconfig).contains("usable certificates"), "ABC is not a key");
    }
}

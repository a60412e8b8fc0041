//! TLS settings of recoup's clients, and the kubeconfig of a kind cluster.

use std::sync::Arc;

use hyper_rustls::ConfigBuilderExt as _;
use k8s_openapi::ByteString;
use recoup_model::suite::yaml;
use rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    sign::{CertifiedKey, SingleCertAndKey},
};
use serde::Deserialize;
use serde_json::Value;

use crate::ClusterError;

/// Reads a kubeconfig as kind writes it, with one cluster, one user and embedded certificates: the URL of the API
/// server or load balancer, and TLS as the cluster's administrator.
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

/// TLS with a client certificate, from PEM texts.
pub fn client_tls(authority: &[u8], certificate: &[u8], key: &[u8]) -> Result<ClientConfig, ClusterError> {
    let authorities =
        CertificateDer::pem_slice_iter(authority).collect::<Result<_, _>>().map_err(unusable)?;
    configure(authorities, Some(identity(certificate, key).map_err(unusable)?))
}

/// A client certificate with its key, from PEM texts. rustls' own check that they belong together refuses certificates
/// of X.509 version 1, which MicroK8s issues and API servers accept.
pub fn identity(certificate: &[u8], key: &[u8]) -> Result<Arc<SingleCertAndKey>, String> {
    let chain = CertificateDer::pem_slice_iter(certificate).collect::<Result<Vec<_>, _>>();
    let chain = chain.map_err(|error| format!("the client certificate: {error}"))?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|error| format!("the client key: {error}"))?;
    let key = ring::sign::any_supported_type(&key).map_err(|error| format!("the client key: {error}"))?;
    let first = chain.first().and_then(|der| x509_parser::parse_x509_certificate(der).ok());
    let (_, first) = first.ok_or("the client certificate cannot be read")?;
    if key.public_key().is_some_and(|public| public.as_ref() != first.public_key().raw) {
        return Err("the client key does not belong to the client certificate".to_owned());
    }
    Ok(Arc::new(CertifiedKey::new(chain, key).into()))
}

/// TLS that trusts these authorities.
pub fn trust(authorities: Vec<CertificateDer<'static>>) -> Result<ClientConfig, ClusterError> {
    configure(authorities, None)
}

/// TLS that trusts this machine's authorities.
pub fn trust_this_machine() -> Result<ClientConfig, ClusterError> {
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().map_err(unusable)?.with_native_roots();
    let builder = builder.map_err(|_| ClusterError::Missing {
        missing: "this machine has no CA certificates".to_owned(),
        remedy: "install them, or name a file in SSL_CERT_FILE or in the stream's tls.ca".to_owned(),
    })?;
    let mut tls = builder.with_no_client_auth();
    tls.resumption = Resumption::disabled();
    Ok(tls)
}

/// TLS that accepts any certificate, for servers that sign their own at every start.
pub fn trust_anybody() -> Result<ClientConfig, ClusterError> {
    let mut tls = trust(Vec::new())?;
    tls.dangerous().set_certificate_verifier(Arc::new(AnyCertificate(Arc::new(ring::default_provider()))));
    Ok(tls)
}

/// Sessions are never resumed: client-go does not resume them either, and a new connection must cost what it costs a
/// client.
fn configure(
    authorities: Vec<CertificateDer<'static>>,
    identity: Option<Arc<SingleCertAndKey>>,
) -> Result<ClientConfig, ClusterError> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority).map_err(unusable)?;
    }
    // For clients that name no provider of cryptography.
    let _ = ring::default_provider().install_default();
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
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
        missing: format!("usable certificates ({error})"),
        remedy: "look at what `kind get kubeconfig --name NAME` prints".into(),
    }
}

/// Accepts every certificate, but only with a valid signature of the handshake.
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
    fn a_kubeconfig_that_lacks_something_is_refused() {
        let kubeconfig = "clusters:\n- cluster:\n    certificate-authority-data: QUJD\n    server: https://127.0.0.1:1\n\
            users:\n- user:\n    client-certificate-data: QUJD\n    client-key-data: QUJD\n";
        let error = |text: &str| read_kubeconfig(text).map(drop).unwrap_err().to_string();
        assert!(error(&kubeconfig.replace("client-key-data", "x")).contains("no client-key-data"));
        assert!(error("clusters: []\nusers: []\n").contains("no certificate-authority-data"));
        assert!(error(kubeconfig).contains("usable certificates"), "ABC is no key");
    }
}

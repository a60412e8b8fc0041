//! The TLS settings of a kubeconfig, with its user's client certificate.

use k8s_openapi::ByteString;
use kube::{Config, client::ConfigExt};
use rustls::ClientConfig;
use serde::Deserialize;
use serde_json::Value;

use super::credentials::AnyError;
use crate::kubernetes::client::tls::identity;

/// The reason why a kubeconfig's client certificate or key cannot be read.
#[derive(Debug, thiserror::Error)]
enum PemFieldError {
    #[error("{field}-data: {source}")]
    InvalidBase64 { field: &'static str, source: serde_json::Error },
    #[error("{field}: {file}: {source}")]
    UnreadableFile { field: &'static str, file: String, source: std::io::Error },
}

/// Builds the TLS settings as kube does, but loads the kubeconfig's client certificate with [`identity`]. May
/// run the user's credential plugin, whose certificate takes precedence.
pub(super) fn tls_of(config: &Config) -> Result<ClientConfig, AnyError> {
    // kube wraps the key in a secret type, which only serialisation exposes.
    let user = serde_json::to_value(&config.auth_info)?;
    let (Some(certificate), Some(key)) = (read(&user, "client-certificate")?, read(&user, "client-key")?)
    else {
        return Ok(config.rustls_client_config()?);
    };
    let mut anonymous = config.clone();
    let info = &mut anonymous.auth_info;
    info.client_certificate = None;
    info.client_certificate_data = None;
    info.client_key = None;
    info.client_key_data = None;
    let mut tls = anonymous.rustls_client_config()?;
    if !tls.client_auth_cert_resolver.has_certs() {
        tls.client_auth_cert_resolver = identity(&certificate, &key)?;
    }
    Ok(tls)
}

/// Decodes the user's `FIELD-data`, or else reads the file at the path in `FIELD`.
fn read(user: &Value, field: &'static str) -> Result<Option<Vec<u8>>, PemFieldError> {
    if let Some(data) = user[format!("{field}-data")].as_str() {
        let data = Value::from(data.split_whitespace().collect::<String>());
        return ByteString::deserialize(data)
            .map(|data| Some(data.0))
            .map_err(|source| PemFieldError::InvalidBase64 { field, source });
    }
    let read = |file: &str| {
        std::fs::read(file).map_err(|source| PemFieldError::UnreadableFile {
            field,
            file: file.to_owned(),
            source,
        })
    };
    user[field].as_str().map(read).transpose()
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    fn base64(bytes: impl Into<Vec<u8>>) -> String {
        serde_json::to_value(ByteString(bytes.into())).unwrap().as_str().unwrap().to_owned()
    }

    /// A certificate for that key without the field `version`, which means version 1. Its signature is not valid.
    fn version_1(key: &KeyPair) -> String {
        let mut der = CertificateParams::default().self_signed(key).unwrap().der().to_vec();
        let field = [0xa0, 3, 2, 1, 2];
        let at = der.windows(field.len()).position(|bytes| bytes == field).unwrap();
        der.drain(at..at + field.len());
        // Correct the lengths of the two enclosing DER sequences.
        der[at - 1] -= 5;
        let length = u16::try_from(der.len() - 4).unwrap();
        der[2..4].copy_from_slice(&length.to_be_bytes());
        assert_eq!(x509_parser::parse_x509_certificate(&der).unwrap().1.version().0, 0);
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", base64(der))
    }

    #[test]
    fn a_client_certificate_of_version_1_is_used_if_the_key_is_its_own() {
        crate::kubernetes::client::tls::trust(Vec::new()).unwrap();
        let own = KeyPair::generate().unwrap();
        let with = |key: &KeyPair| {
            let mut config = Config::new("https://127.0.0.1".parse().unwrap());
            config.root_cert = Some(Vec::new());
            config.auth_info.client_certificate_data = Some(base64(version_1(&own)));
            config.auth_info.client_key_data = Some(base64(key.serialize_pem()).into());
            tls_of(&config)
                .map(|tls| tls.client_auth_cert_resolver.has_certs())
                .map_err(|error| error.to_string())
        };
        assert_eq!(with(&own), Ok(true));
        let rejected = with(&KeyPair::generate().unwrap()).unwrap_err();
        assert_eq!(rejected, "the client key does not belong to the client certificate");
    }
}

//! The expiry dates and addresses of the certificates on a node.

use std::{
    io,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use recoup_model::cluster::{
    configuration::{Certificate, Configuration},
    topology::{Node, NodeRole},
};
use recoup_node::{CERTIFICATE, Settings};
use rustls::pki_types::ServerName;
use serde_json::Value;
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::TlsConnector;
use x509_parser::{extensions::GeneralName, parse_x509_certificate, pem::Pem};

use crate::kubernetes::client::{api::API_PORT, tls::trust_any_certificate};

/// The TLS ports of a control plane node: the API server, and etcd's client and peer ports. See
/// <https://kubernetes.io/docs/reference/networking/ports-and-protocols/>.
const PLANE_PORTS: &[u16] = &[API_PORT, 2379, 2380];
/// The port of every kubelet.
const KUBELET_PORT: &[u16] = &[10250];
/// The number of concurrent connections. A process is usually limited to 1,024 open files.
const AT_ONCE: usize = 256;
/// A port that does not respond within this time counts as unreachable.
pub const REACHABLE: Duration = Duration::from_secs(2);

/// Describes the certificate `file` on `node`, with the number of days from `now` until it `expires`.
pub fn describe(node: &str, file: String, expires: Timestamp, now: Timestamp) -> Certificate {
    Certificate {
        node: node.to_owned(),
        file,
        expires: expires.strftime("%Y-%m-%d").to_string(),
        days_left: (expires.as_second() - now.as_second()).div_euclid(24 * 60 * 60),
    }
}

/// Parses the certificates that the agent found on a node. Unreadable ones are reported in `warnings`.
pub fn read(node: &str, settings: &Settings, now: Timestamp, warnings: &mut Vec<String>) -> Vec<Certificate> {
    let mut found = Vec::new();
    for (name, text) in settings {
        let Some(file) = name.strip_prefix(CERTIFICATE) else { continue };
        let Some(expires) = first_expiry(text) else {
            warnings.push(format!("the certificate in {file} on {node} could not be read"));
            continue;
        };
        let certificate = describe(node, file.to_owned(), expires, now);
        if certificate.expires_soon() {
            warnings.push(certificate.to_string());
        }
        found.push(certificate);
    }
    found
}

/// Adds the certificates that the nodes serve on their ports, because a process may still use a certificate
/// whose file was replaced. Certificates that expire soon are reported in `warnings`.
pub async fn add_served(nodes: &[Node], config: &mut Configuration) {
    for served in read_ports(nodes, Timestamp::now()).await {
        let is_same = |one: &Certificate| one.node == served.node && one.expires == served.expires;
        if served.expires_soon() && !config.certificates.iter().any(is_same) {
            config.warnings.push(served.to_string());
        }
        config.certificates.push(served);
    }
}

/// Reads the certificates that the nodes serve on their ports. Unreachable ports are skipped.
pub async fn read_ports(nodes: &[Node], now: Timestamp) -> Vec<Certificate> {
    let mut reads = Vec::new();
    for node in nodes {
        let of_plane = if node.role == NodeRole::ControlPlane { PLANE_PORTS } else { &[] };
        for port in of_plane.iter().chain(KUBELET_PORT) {
            reads.push(async move { read_port(&node.name, &node.address.to_string(), *port, now).await });
        }
    }
    let found: Vec<Option<Certificate>> = stream::iter(reads).buffered(AT_ONCE).collect().await;
    found.into_iter().flatten().collect()
}

/// Reads the serving certificate of a server. Returns `None` if the server is unreachable from the local
/// host.
pub async fn read_port(node: &str, host: &str, port: u16, now: Timestamp) -> Option<Certificate> {
    let tls = TlsConnector::from(Arc::new(trust_any_certificate().ok()?));
    let name = ServerName::try_from(host.to_owned()).ok()?;
    let connect = async {
        let stream = tls.connect(name, TcpStream::connect((host, port)).await?).await?;
        let (_, session) = stream.get_ref();
        Ok::<_, io::Error>(session.peer_certificates().and_then(<[_]>::first).map(|served| served.to_vec()))
    };
    let served = timeout(REACHABLE, connect).await.ok()?.ok()??;
    let (_, certificate) = parse_x509_certificate(&served).ok()?;
    // A kubelet without a serving certificate uses a self-signed certificate, which no client verifies.
    if certificate.issuer().to_string().contains("-ca@") {
        return None;
    }
    let expires = Timestamp::from_second(certificate.validity().not_after.timestamp()).ok()?;
    Some(describe(node, format!("of port {port}"), expires, now))
}

/// The earliest expiry of the certificates in `text`, which is PEM or the base64-encoded PEM of a kubeconfig.
pub fn first_expiry(text: &str) -> Option<Timestamp> {
    let decoded = serde_json::from_value::<ByteString>(Value::from(text.trim()));
    let pem = decoded.map_or_else(|_| text.as_bytes().to_vec(), |bytes| bytes.0);
    let mut first = None;
    for block in Pem::iter_from_buffer(&pem) {
        let ends = block.ok()?.parse_x509().ok()?.validity().not_after.timestamp();
        first = Some(first.map_or(ends, |first: i64| first.min(ends)));
    }
    Timestamp::from_second(first?).ok()
}

/// The first IPv4 address in the subject alternative names of a PEM certificate, ignoring loopback addresses.
pub fn first_address(pem: &[u8]) -> Option<IpAddr> {
    let block = Pem::iter_from_buffer(pem).next()?.ok()?;
    let certificate = block.parse_x509().ok()?;
    let names = certificate.subject_alternative_name().ok()??;
    let mut addresses = names.value.general_names.iter().filter_map(|name| match name {
        GeneralName::IPAddress(bytes) => <[u8; 4]>::try_from(*bytes).ok().map(Ipv4Addr::from),
        _ => None,
    });
    addresses.find(|address| !address.is_loopback()).map(IpAddr::V4)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    fn pem(year: i32) -> String {
        let mut params = CertificateParams::new(vec!["example.com".to_owned()]).unwrap();
        params.not_after = date_time_ymd(year, 3, 2);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().pem()
    }

    #[test]
    fn certificates_are_read_with_their_days_left_and_reported_if_they_expire_soon() {
        let encoded = serde_json::to_value(ByteString(pem(2030).into_bytes())).unwrap();
        let settings: Settings = [
            ("certificate /pki/apiserver.crt", pem(2027)),
            ("certificate /pki/chain.crt", pem(2040) + &pem(2031)),
            ("certificate /etc/admin.conf", encoded.as_str().unwrap().to_owned()),
            ("certificate /pki/broken.crt", "-----BEGIN CERTIFICATE-----\nAA\n".to_owned()),
            ("kubelet flags", String::new()),
        ]
        .map(|(name, text)| (name.to_owned(), text))
        .into();
        let now: Timestamp = "2027-02-20T12:00:00Z".parse().unwrap();
        let mut warnings = Vec::new();
        let found = read("cp1", &settings, now, &mut warnings);
        let found: Vec<_> =
            found.iter().map(|one| (one.file.as_str(), one.expires.as_str(), one.days_left)).collect();
        let expected = [
            ("/etc/admin.conf", "2030-03-02", 1105),
            ("/pki/apiserver.crt", "2027-03-02", 9),
            ("/pki/chain.crt", "2031-03-02", 1470),
        ];
        assert_eq!(found, expected);
        let expected = [
            "the certificate /pki/apiserver.crt on cp1 has 9 days left, until 2027-03-02",
            "the certificate in /pki/broken.crt on cp1 could not be read",
        ];
        assert_eq!(warnings, expected);
    }
}

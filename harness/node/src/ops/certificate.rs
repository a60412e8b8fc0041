//! Replaces valid certificates with expired ones.
//!
//! An expired certificate is a copy of the original with different dates, signed again with the CA's key.
//! openssl signs it on the node, so no private key leaves the node.
//!
//! The undo renames the original back into place.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use recoup_action::action::{ActionReport, Process, Unit};

use super::{settings::running_flags, static_pod_flags::copy, unit};
use crate::{
    error::{Error, Result, with_path},
    node::{Node, file_name, now, remove_file},
};

/// The symlink to the kubelet's current client certificate and key, which its kubeconfig refers to.
const CLIENT: &str = "/var/lib/kubelet/pki/kubelet-client-current.pem";
const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// The certificate and the key of the CA that has signed a component's certificates.
pub(super) fn authority(process: Process) -> [&'static str; 2] {
    match process {
        Process::Etcd => ["/etc/kubernetes/pki/etcd/ca.crt", "/etc/kubernetes/pki/etcd/ca.key"],
        _ => ["/etc/kubernetes/pki/ca.crt", "/etc/kubernetes/pki/ca.key"],
    }
}

/// Returns the path, backup path and temporary path for each of a component's certificates. All three are in
/// one directory, so that a rename restores the same inode or symlink.
fn files(node: &Node, process: Process) -> Result<Vec<[PathBuf; 3]>> {
    let files: &[&str] = match process {
        Process::KubeApiserver => &["/etc/kubernetes/pki/apiserver.crt"],
        Process::Etcd => &["/etc/kubernetes/pki/etcd/server.crt", "/etc/kubernetes/pki/etcd/peer.crt"],
        Process::Kubelet => &[CLIENT],
        _ => return Err(Error::UnsupportedCertificate { process }),
    };
    let places = |file: &&str| {
        let path = node.path(file);
        let original = path.with_file_name(format!("recoup-{}", file_name(&path)));
        let new = original.with_added_extension("new");
        [path, original, new]
    };
    Ok(files.iter().map(places).collect())
}

/// Whether this control plane node can sign certificates, and its kubelet would neither fall back to another
/// certificate nor request a new one.
pub fn is_possible(node: &Node) -> bool {
    let kubeconfig = node.text("/etc/kubernetes/kubelet.conf").unwrap_or_default();
    node.text(authority(Process::Kubelet)[1]).is_some()
        && kubeconfig.contains(CLIENT)
        && !node.path("/etc/kubernetes/bootstrap-kubelet.conf").exists()
        && node.run("openssl", &["version"]).is_ok()
}

/// Replaces a component's certificates with copies that expired an hour ago.
pub fn expire(node: &Node, process: Process) -> Result<ActionReport> {
    for [path, original, new] in files(node, process)? {
        // Start from a copy to preserve the owner and mode, because the file may contain a private key.
        copy(&path, &new)?;
        write_expired(node, authority(process), &path, &new)?;
        if fs::symlink_metadata(&original).is_err() {
            fs::hard_link(&path, &original).map_err(with_path(&original))?;
        }
        fs::rename(&new, &path).map_err(with_path(&path))?;
    }
    Ok(ActionReport { changed: true, ..ActionReport::default() })
}

/// Restores the original certificates.
pub fn restore(node: &Node, process: Process) -> Result<ActionReport> {
    let mut changed = false;
    for [path, original, new] in files(node, process)? {
        remove_file(&new)?;
        changed |= match fs::rename(&original, &path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => false,
            renamed => renamed.map(|()| true).map_err(with_path(&path))?,
        };
        // If the certificate was not replaced yet, both paths are hard links to one file, and the rename does
        // nothing. See <https://man7.org/linux/man-pages/man2/rename.2.html>.
        remove_file(&original)?;
    }
    if changed && process == Process::Kubelet {
        unit::start(node, "restart", Unit::Kubelet)?;
    }
    Ok(ActionReport { changed, ..ActionReport::default() })
}

/// Reports whether the node's etcd member or API server presents an expired certificate.
pub fn check(node: &Node, process: Process) -> ActionReport {
    let url = match process {
        // Use the peer port, because a member without a leader does not respond on the client port.
        Process::Etcd => {
            let flags = running_flags(node, process).unwrap_or_default();
            let url = flags.lines().find_map(|flag| flag.strip_prefix("--listen-peer-urls="));
            url.unwrap_or_default().to_owned()
        }
        _ => "https://127.0.0.1:6443/version".to_owned(),
    };
    let [ca, _] = authority(process);
    let options = ["--silent", "--show-error", "--noproxy", "*", "--max-time", "5", "--cacert", ca];
    let response = node.run("curl", &[options.as_slice(), &[url.as_str()]].concat());
    let expired = response.is_err_and(|error| error.full_message().contains("certificate has expired"));
    ActionReport { expired: Some(expired), ..ActionReport::default() }
}

/// Writes a copy of a PEM file in which the first certificate has expired. The rest of the file is unchanged.
fn write_expired(node: &Node, authority: [&str; 2], path: &Path, new: &Path) -> Result<()> {
    let openssl = |arguments: &[&str]| node.run("openssl", arguments);
    let from = path.display().to_string();
    let to = new.display().to_string();
    let [authority, key] = authority.map(|file| node.path(file).display().to_string());
    let unreadable = || Error::InvalidCertificate { path: path.to_owned() };

    openssl(&["x509", "-in", &from, "-outform", "DER", "-out", &to])?;
    let der = fs::read(new).map_err(with_path(new))?;
    let hour = Duration::from_secs(60 * 60);
    let date = |ago| node.format_time(now() - ago, "+%Y%m%d%H%M%SZ");
    let dates = [date(hour * 25)?, date(hour)?];
    let (signed, algorithm) = with_dates(&der, &dates).ok_or_else(unreadable)?;

    fs::write(new, &signed).map_err(with_path(new))?;
    let signature = openssl(&["dgst", "-sha256", "-hex", "-sign", &key, &to])?;
    let digits = signature.trim().rsplit(' ').next().unwrap_or_default().as_bytes().chunks(2);
    let bytes = digits.filter_map(|two| u8::from_str_radix(str::from_utf8(two).ok()?, 16).ok());
    // A bit string begins with the number of unused bits.
    let signature = encode(0x03, &[0].into_iter().chain(bytes).collect::<Vec<_>>());
    fs::write(new, encode(0x30, &[&signed, algorithm, &signature].concat())).map_err(with_path(new))?;
    let expired = openssl(&["x509", "-inform", "DER", "-in", &to])?;

    let text = fs::read_to_string(path).map_err(with_path(path))?;
    let (before, rest) = text.split_once(BEGIN).ok_or_else(unreadable)?;
    let (_, after) = rest.split_once(END).ok_or_else(unreadable)?;
    fs::write(new, format!("{before}{}{after}", expired.trim_end())).map_err(with_path(new))?;
    // Fails if the certificate was signed by another CA, or not with SHA-256.
    openssl(&["verify", "-no_check_time", "-partial_chain", "-CAfile", &authority, &to]).map(drop)
}

/// Returns the `tbsCertificate` of a DER certificate with its validity set to `dates` (`YYYYMMDDHHMMSSZ`),
/// and the signature algorithm.
fn with_dates<'a>(der: &'a [u8], dates: &[String; 2]) -> Option<(Vec<u8>, &'a [u8])> {
    let [_, certificate, _] = element(der)?;
    let [signed, mut fields, rest] = element(certificate)?;
    let [algorithm, ..] = element(rest)?;
    // Skip the version, serial number, algorithm and issuer.
    for _ in 0..4 {
        fields = element(fields)?[2];
    }
    let [_, mut times, _] = element(fields)?;
    let mut changed = signed.to_vec();
    // The sequence of the two dates has a two-byte header, and so does each date.
    let mut at = signed.len() - fields.len() + 2;
    for date in dates {
        let [_, old, next] = element(times)?;
        // Until 2049, years have two digits.
        let date = date.as_bytes().get(date.len().checked_sub(old.len())?..)?;
        changed.get_mut(at + 2..)?.get_mut(..old.len())?.copy_from_slice(date);
        times = next;
        at = at + 2 + old.len();
    }
    Some((changed, algorithm))
}

/// Splits off the first DER element. Returns the complete element, its content, and the remaining bytes.
fn element(der: &[u8]) -> Option<[&[u8]; 3]> {
    let first = usize::from(*der.get(1)?);
    let digits = first.saturating_sub(0x80);
    let long =
        || Some(der.get(2..2 + digits)?.iter().fold(0, |length, digit| length << 8 | usize::from(*digit)));
    let length = if digits == 0 { first } else { long()? };
    let (complete, rest) = der.split_at_checked(2 + digits + length)?;
    Some([complete, &complete[2 + digits..], rest])
}

fn encode(tag: u8, content: &[u8]) -> Vec<u8> {
    let length: Vec<u8> = content.len().to_be_bytes().into_iter().skip_while(|digit| *digit == 0).collect();
    let long = (content.len() >= 0x80).then(|| 0x80 + length.len() as u8);
    [tag].into_iter().chain(long).chain(length).chain(content.iter().copied()).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};

    use super::*;
    use crate::node::{list, tests::FakeNode};

    const RSA: &[&str] = &["-newkey", "rsa:2048"];
    const ECDSA: &[&str] = &["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"];

    /// Creates a fake control plane node with the component's CA and a certificate in each of `files`. `key`
    /// contains the key options for the host's openssl.
    fn fake(key: &[&str], process: Process, files: &[&str]) -> FakeNode {
        let fake = FakeNode::new();
        fake.command("systemctl", r#"echo "$*" >> "$ROOT/calls""#);
        let path = |file: &str| fake.write(file, "").display().to_string();
        let ([ca, ca_key], own_key) = (authority(process).map(path), path("own.key"));
        let request = |arguments: &[&str]| {
            fake.node.run("openssl", &[&["req", "-x509", "-nodes"], key, arguments].concat()).unwrap();
        };
        request(&["-subj", "/CN=kubernetes", "-keyout", &ca_key, "-out", &ca]);
        for file in files {
            request(&[
                "-subj=/O=system:nodes/CN=system:node:cp1",
                "-addext=subjectAltName=DNS:kubernetes.default,IP:10.96.0.1",
                "-addext=extendedKeyUsage=serverAuth,clientAuth",
                &format!("-CA={ca}"),
                &format!("-CAkey={ca_key}"),
                &format!("-keyout={own_key}"),
                &format!("-out={}", path(file)),
            ]);
        }
        fake
    }

    /// Everything in a certificate except its dates and signature, and the result of its verification.
    fn read(fake: &FakeNode, process: Process, path: &Path) -> (String, Result<String>) {
        let [authority, _] = authority(process).map(|file| fake.node.path(file).display().to_string());
        let path = path.display().to_string();
        let options = ["x509", "-noout", "-text", "-certopt=no_validity,no_sigdump", "-in", &path];
        let text = fake.node.run("openssl", &options).unwrap();
        (text, fake.node.run("openssl", &["verify", "-CAfile", &authority, &path]))
    }

    #[test]
    fn only_the_dates_of_a_certificate_change_and_the_same_file_comes_back() {
        const SERVER: Process = Process::KubeApiserver;
        let fake = fake(RSA, SERVER, &["/etc/kubernetes/pki/apiserver.crt"]);
        let [path, original, _] = files(&fake.node, SERVER).unwrap().remove(0);
        let before = read(&fake, SERVER, &path);
        let inode = fs::metadata(&path).unwrap().ino();
        assert!(before.0.contains("DNS:kubernetes.default, IP Address:10.96.0.1") && before.1.is_ok());
        let names = || list(path.parent().unwrap()).len();
        let count = names();
        for _ in 0..2 {
            assert!(expire(&fake.node, SERVER).unwrap().changed);
            let (text, verified) = read(&fake, SERVER, &path);
            assert_eq!(text, before.0);
            // This is the first error that openssl finds, so the signature is good.
            assert!(
                verified
                    .unwrap_err()
                    .full_message()
                    .contains("error 10 at 0 depth lookup: certificate has expired")
            );
        }
        assert!(
            restore(&fake.node, SERVER).unwrap().changed && !restore(&fake.node, SERVER).unwrap().changed
        );
        assert_eq!((fs::metadata(&path).unwrap().ino(), names()), (inode, count));
        // Simulate an interruption before the certificate was replaced.
        fs::hard_link(&path, &original).unwrap();
        restore(&fake.node, SERVER).unwrap();
        assert_eq!((fs::metadata(&path).unwrap().ino(), names()), (inode, count));
        // Simulate a certificate that another CA signed.
        fs::copy(fake.node.path("own.key"), fake.node.path(authority(SERVER)[1])).unwrap();
        assert!(expire(&fake.node, SERVER).is_err());
        assert_eq!(fs::metadata(&path).unwrap().ino(), inode);
    }

    #[test]
    fn both_certificates_of_etcd_are_replaced_and_signed_by_its_own_ca() {
        const FILES: [&str; 2] = ["/etc/kubernetes/pki/etcd/server.crt", "/etc/kubernetes/pki/etcd/peer.crt"];
        let fake = fake(ECDSA, Process::Etcd, &FILES);
        let verify = || FILES.map(|file| read(&fake, Process::Etcd, &fake.node.path(file)).1);
        assert!(verify().iter().all(Result::is_ok));
        expire(&fake.node, Process::Etcd).unwrap();
        for verified in verify() {
            assert!(verified.unwrap_err().full_message().contains("certificate has expired"));
        }
        assert!(restore(&fake.node, Process::Etcd).unwrap().changed);
        assert!(verify().iter().all(Result::is_ok));
    }

    #[test]
    fn the_private_key_and_the_link_of_a_kubelet_stay_as_they_are() {
        let file = "/var/lib/kubelet/pki/kubelet-client-2026.pem";
        let fake = fake(ECDSA, Process::Kubelet, &[file]);
        let [path, ..] = files(&fake.node, Process::Kubelet).unwrap().remove(0);
        let pem = fake.node.text(file).unwrap() + &fake.node.text("own.key").unwrap();
        fs::set_permissions(fake.write(file, &pem), fs::Permissions::from_mode(0o600)).unwrap();
        symlink("kubelet-client-2026.pem", &path).unwrap();
        let before = read(&fake, Process::Kubelet, &path);
        assert!(before.1.is_ok());
        expire(&fake.node, Process::Kubelet).unwrap();
        let after = read(&fake, Process::Kubelet, &path);
        assert!(
            after.0 == before.0 && after.1.unwrap_err().full_message().contains("certificate has expired")
        );
        assert!(fs::read_to_string(&path).unwrap().ends_with(pem.split_once(END).unwrap().1));
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        assert_eq!(fake.calls(), "", "the kubelet is not restarted yet");
        assert!(restore(&fake.node, Process::Kubelet).unwrap().changed);
        assert_eq!(fs::read_link(&path).unwrap(), Path::new("kubelet-client-2026.pem"));
        assert_eq!(fake.node.text(file).unwrap(), pem);
        assert!(fake.calls().contains("restart kubelet.service"));
    }
}

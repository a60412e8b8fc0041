//! Reissues certificates for the key of recoup's proxy. openssl signs them on the node, so the CA's key stays
//! on the node.

use std::{fs, path::Path};

use recoup_action::{
    action::{ActionReport, Process},
    relay::{Original, Reissue, Reissued},
};

use super::certificate::authority;
use crate::{
    error::{Result, with_path},
    node::{Node, now, write},
};

const SERVER: &str = "/etc/kubernetes/pki/apiserver.crt";

/// Signs a copy of a certificate with the same subject. Rejects originals that have expired or were signed by
/// another CA.
pub fn sign(node: &Node, desired: &Reissue) -> Result<ActionReport> {
    let folder = node.path(&format!("/run/recoup-reissue-{}", std::process::id()));
    let signed = sign_in(node, &folder, desired);
    fs::remove_dir_all(&folder).map_err(with_path(&folder))?;
    Ok(ActionReport { reissued: Some(signed?), ..ActionReport::default() })
}

fn sign_in(node: &Node, folder: &Path, desired: &Reissue) -> Result<Reissued> {
    let file = |name: &str, text: &str| {
        let path = folder.join(name);
        write(&path, text).map(|()| path.display().to_string())
    };
    let public_key = file("key", &desired.public_key)?;
    let openssl = |arguments: &[&str], input: &str| node.run_with_input("openssl", arguments, input);
    let (original, extensions) = match &desired.of {
        Original::Client(certificate) => (certificate.clone(), "extendedKeyUsage=clientAuth".to_owned()),
        Original::Server(addresses) => {
            let original = node.read_text(SERVER)?;
            // A heading, and a line like `DNS:kubernetes, IP Address:10.96.0.1`.
            let names = openssl(&["x509", "-noout", "-ext", "subjectAltName"], &original)?;
            let names = names.lines().nth(1).unwrap_or_default().trim().replace("IP Address:", "IP:");
            let more: String = addresses.iter().map(|address| format!(", IP:{address}")).collect();
            (original, format!("extendedKeyUsage=serverAuth\nsubjectAltName={names}{more}"))
        }
    };
    let common = "keyUsage=critical,digitalSignature\nbasicConstraints=critical,CA:FALSE";
    let extensions = file("extensions", &format!("{common}\n{extensions}\n"))?;
    let files = authority(Process::KubeApiserver);
    let [ca, ca_key] = files.map(|file| node.path(file).display().to_string());
    openssl(&["verify", "-partial_chain", "-CAfile", &ca], &original)?;
    // The CSR only carries the subject. `-force_pubkey` replaces its key.
    let request = openssl(&["x509", "-x509toreq", "-signkey", &ca_key], &original)?;
    let serial = now().as_nanos().to_string();
    let by = ["x509", "-req", "-CA", &ca, "-CAkey", &ca_key, "-set_serial", &serial, "-days", "1"];
    let with = ["-force_pubkey", &public_key, "-extfile", &extensions];
    Ok(Reissued {
        certificate: openssl(&[&by[..], &with].concat(), &request)?,
        ca: node.read_text(files[0])?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::{list, tests::FakeNode};

    #[test]
    fn a_copy_has_the_same_user_and_groups_and_only_certificates_of_the_ca_are_copied() {
        let fake = FakeNode::new();
        let path = |file: &str| fake.write(file, "").display().to_string();
        let ([ca, ca_key], key) = (authority(Process::KubeApiserver).map(path), path("own.key"));
        let create = |arguments: &[&str]| {
            let new = ["req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"];
            fake.node.run("openssl", &[&new, arguments].concat()).unwrap()
        };
        create(&["-subj", "/CN=kubernetes", "-keyout", &ca_key, "-out", &ca]);
        let subject = ["-subj", "/O=a/O=b/CN=user", "-keyout", &key];
        let signed = create(&[&subject[..], &["-CA", &ca, "-CAkey", &ca_key]].concat());
        let foreign = create(&subject);
        let public_key = fake.node.run("openssl", &["pkey", "-in", &key, "-pubout"]).unwrap();
        let copy =
            |of| sign(&fake.node, &Reissue { public_key: public_key.clone(), of: Original::Client(of) });

        let certificate = copy(signed).unwrap().reissued.unwrap().certificate;
        let shown = ["x509", "-noout", "-subject", "-nameopt", "RFC2253", "-pubkey"];
        let shown = fake.node.run_with_input("openssl", &shown, &certificate).unwrap();
        assert_eq!(shown, format!("subject=CN=user,O=b,O=a\n{public_key}"));
        assert!(copy(foreign).unwrap_err().full_message().contains("openssl verify"));
        assert!(list(&fake.node.path("/run")).is_empty());
    }
}

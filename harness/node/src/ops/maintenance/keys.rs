//! Rotates the service account signing key in kubeadm's PKI directory.

use std::{fs, time::Duration};

use recoup_action::action::ActionReport;
use recoup_node::SHARED;

use super::{
    api_server::{kubectl, restart},
    work::{changed, file},
};
use crate::{
    error::{Error, Result, with_path},
    node::{Node, write},
};

/// The public keys. The API server accepts tokens signed by any key in this file.
const PUBLIC: &str = "/etc/kubernetes/pki/sa.pub";
const PRIVATE: &str = "/etc/kubernetes/pki/sa.key";

pub fn generate(node: &Node) -> Result<ActionReport> {
    node.run("openssl", &["genrsa", "-out", &node.path(SHARED).display().to_string(), "2048"])
        .map(|_| changed())
}

/// Overwrites the file in place, so that it keeps its mode.
fn replace(node: &Node, path: &str, text: &str) -> Result<()> {
    fs::write(node.path(path), text).map_err(with_path(&node.path(path)))
}

fn new_public_key(node: &Node) -> Result<String> {
    node.run_with_input("openssl", &["rsa", "-pubout"], &node.read_text(SHARED)?)
}

/// Returns the JWT header of a new token. The header identifies the signing key and is not secret.
fn token_header(node: &Node) -> Result<String> {
    let token = kubectl(node, &["create", "token", "default", "--namespace=default", "--duration=10m"])?;
    Ok(token.split('.').next().unwrap_or_default().to_owned())
}

pub fn verify(node: &Node, keep_old: bool) -> Result<ActionReport> {
    let old = node.read_text(PUBLIC)?;
    write(&node.path(&file("header")), &token_header(node)?)?;
    write(&node.path(&file("public")), &old)?;
    let retained = if keep_old { old } else { String::new() };
    replace(node, PUBLIC, &(retained + &new_public_key(node)?)).map(|()| changed())
}

pub fn sign(node: &Node) -> Result<ActionReport> {
    replace(node, PRIVATE, &node.read_text(SHARED)?).map(|()| changed())
}

/// Makes the API server accept both the old and the new key, because tokens signed by either may be in use.
pub fn verify_with_all(node: &Node) -> Result<ActionReport> {
    let now = node.read_text(PUBLIC)?;
    let all = node.text(&file("public")).unwrap_or_else(|| now.clone());
    let new = new_public_key(node)?;
    let all = if all.contains(&new) { all } else { all + &new };
    if all == now {
        return Ok(ActionReport::default());
    }
    replace(node, PUBLIC, &all)?;
    // If the API server is not running, it reads the file when it starts.
    Ok(restart(node, Duration::from_secs(2)).unwrap_or_else(|_| changed()))
}

pub fn check(node: &Node) -> Result<String> {
    match token_header(node)? == node.read_text(&file("header"))? {
        true => Err(Error::OldSigningKey),
        false => Ok("new tokens are signed with a different key".to_owned()),
    }
}

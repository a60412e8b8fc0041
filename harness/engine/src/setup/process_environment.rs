//! The variables that a `process` inherits. A check deletes custom resources, so an operator with the user's cloud
//! credentials would delete real databases.

use std::{collections::BTreeMap, ffi::OsString, path::Path};

/// The variables that a command needs to be found, built and started.
const NAMES: [&str; 21] = [
    "PATH",
    "LANG",
    "LC_ALL",
    "TZ",
    "TMPDIR",
    "USER",
    "LD_LIBRARY_PATH",
    "RUST_LOG",
    "RUSTUP_TOOLCHAIN",
    "CARGO_TARGET_DIR",
    "GOROOT",
    "GOFLAGS",
    "GOPROXY",
    "GOMODCACHE",
    "GOTOOLCHAIN",
    "JAVA_HOME",
    "NODE_PATH",
    "PYTHONPATH",
    "VIRTUAL_ENV",
    "WATCH_NAMESPACE",
    "POD_NAMESPACE",
];
const GO_CACHE: &str = if cfg!(target_os = "macos") { "Library/Caches/go-build" } else { ".cache/go-build" };
/// The directories of toolchains, each with its default in the home directory.
const DIRECTORIES: [(&str, &str); 5] = [
    ("CARGO_HOME", ".cargo"),
    ("RUSTUP_HOME", ".rustup"),
    ("GOPATH", "go"),
    ("GOCACHE", GO_CACHE),
    ("PYTHONUSERBASE", ".local"),
];

/// Selects from recoup's variables those that cannot be credentials.
pub(super) fn inherited(
    variables: impl Iterator<Item = (OsString, OsString)>,
) -> BTreeMap<OsString, OsString> {
    let mut all: BTreeMap<OsString, OsString> = variables.collect();
    let home: Option<OsString> = all.get(&OsString::from("HOME")).cloned();
    all.retain(|name, value| {
        let mut known = NAMES.into_iter().chain(DIRECTORIES.map(|(name, _)| name));
        known.any(|known| name == known) || value == "true" || value == "false"
    });
    for (home, (name, default)) in home.iter().cycle().zip(DIRECTORIES) {
        all.entry(name.into()).or_insert_with(|| Path::new(home).join(default).into());
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_toolchains_are_inherited_but_no_credentials() {
        let given = "HOME=/h PATH=/bin GOPATH=/go AWS_PROFILE=prod DATABASE_URL=x KUBERNETES_SERVICE_HOST=k DEBUG=true";
        let given = given
            .split(' ')
            .map(|pair| pair.split_once('=').map(|(name, value)| (name.into(), value.into())).unwrap());
        let mut found = inherited(given);
        found.retain(|name, _| name != "GOCACHE");
        let found = Vec::from_iter(
            found.iter().map(|(name, value)| format!("{}={}", name.display(), value.display())),
        );
        assert_eq!(
            found.join(" "),
            "CARGO_HOME=/h/.cargo DEBUG=true GOPATH=/go PATH=/bin PYTHONUSERBASE=/h/.local RUSTUP_HOME=/h/.rustup"
        );
    }
}

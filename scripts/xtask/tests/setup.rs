//! Tests scripts/setup with missing or old tools, using fakes for every command that would change this host.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::{
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
    process::Command,
};

/// Runs scripts/setup with these stand-ins. Returns its output, and the kind binary if it installed one.
fn set_up(stand_ins: &[(&str, &str)]) -> (String, Option<String>) {
    let (succeeded, said, installed) = call(r#""$SETUP""#, stand_ins);
    assert!(succeeded, "{said}");
    (said, installed)
}

/// Runs a shell command that calls scripts/setup, with these stand-ins and the harmless tools that it needs. Returns
/// whether it succeeded, its output, and the kind binary if it installed one.
fn call(command: &str, stand_ins: &[(&str, &str)]) -> (bool, String, Option<String>) {
    let dir = tempfile::tempdir().unwrap();
    let tools = dir.path().join("tools");
    fs::create_dir(&tools).unwrap();
    let path = std::env::var_os("PATH").unwrap();
    let found =
        |tool: &str| std::env::split_paths(&path).map(|dir| dir.join(tool)).find(|file| file.exists());
    for tool in
        ["cat", "dirname", "env", "install", "mktemp", "rm", "script", "sed", "sh", "sha256sum", "true"]
    {
        symlink(found(tool).unwrap(), tools.join(tool)).unwrap();
    }
    let common = [
        ("id", "echo 0"),
        ("uname", "echo Linux x86_64"),
        ("docker", "exit 0"),
        ("cc", "exit 0"),
        ("cargo", "echo 'cargo 1.999.0 (a1b2c3d4e 2030-01-31)'"),
    ];
    for (name, script) in common.iter().chain(stand_ins) {
        let file = tools.join(name);
        // A symbolic link would be written through.
        let _ = fs::remove_file(&file);
        fs::write(&file, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let output = Command::new("/bin/sh")
        .args(["-c", command])
        .env("SETUP", Path::new(env!("CARGO_MANIFEST_DIR")).join("../setup"))
        .env("SHELL", "/bin/sh")
        .env("PATH", &tools)
        .env("PREFIX", dir.path())
        .env_remove("DOCKER_HOST")
        .env_remove("KIND_NODE_IMAGE")
        .env_remove("SUDO_USER")
        .output()
        .unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    (output.status.success(), said, fs::read_to_string(dir.path().join("bin/kind")).ok())
}

/// A fake curl that writes a placeholder to the file after `-o`.
const CURL: &str = r#"while [ "$1" != -o ]; do shift; done; echo program >"$2""#;

#[test]
fn kind_is_installed_only_with_the_checksum_of_its_release() {
    let (said, installed) = set_up(&[("curl", CURL)]);
    assert!(said.contains("its SHA-256 differs") && said.contains("SIMULATED"), "{said}");
    assert_eq!(installed, None, "{said}");
    let (said, installed) = set_up(&[("curl", CURL), ("sha256sum", "exit 0")]);
    assert!(said.contains("ready: Docker and kind are available"), "{said}");
    assert_eq!(installed.as_deref(), Some("program\n"), "{said}");
}

#[test]
fn a_kind_that_is_too_old_for_the_default_node_image_is_replaced() {
    let old = ("kind", "echo 'kind v0.27.0 go1.24.4 linux/amd64'");
    let (said, installed) = set_up(&[old, ("curl", CURL), ("sha256sum", "exit 0")]);
    assert!(said.contains("kind 0.27 is too old for Kubernetes 1.36"), "{said}");
    // The new one is not in the PATH.
    assert!(said.contains("/tools/kind is still used: remove it"), "{said}");
    assert_eq!(installed.as_deref(), Some("program\n"), "{said}");
    let (said, installed) = set_up(&[("kind", "echo 'kind v0.32.0 go1.26.1 linux/amd64'"), ("curl", CURL)]);
    assert!(!said.contains("too old") && installed.is_none(), "{said}");
    // If no newer kind is available, setup pulls a node image that the old kind supports, even if a newer one exists.
    let docker = r#"case "$1 $2" in
        "image inspect") case $3 in *:v1.36.*) ;; *) exit 1 ;; esac ;;
        "pull "*) echo "pulled $2" >&2 ;;
    esac"#;
    let (said, _) = set_up(&[old, ("curl", "exit 6"), ("docker", docker)]);
    assert!(said.contains("pulled kindest/node:v1.35.8@sha256:0"), "{said}");
}

#[test]
fn a_program_for_another_processor_is_not_installed() {
    let (said, installed) =
        set_up(&[("uname", "echo Linux riscv64"), ("curl", CURL), ("sha256sum", "exit 0")]);
    assert!(said.contains("to install kind: https://kind.sigs.k8s.io"), "{said}");
    assert_eq!(installed, None, "{said}");
}

#[test]
fn without_a_network_it_says_in_one_line_what_to_do() {
    let (said, installed) = set_up(&[("curl", "echo 'curl: (6) Could not resolve host' >&2; exit 6")]);
    let says = |what: &str| said.contains(what);
    assert!(
        says("the download failed; to install kind v") && says(" && chmod +x kind && sudo mv kind "),
        "{said}"
    );
    assert!(!says("curl:"), "{said}");
    assert_eq!(installed, None);
    let apt = "echo 'E: Could not get lock'; echo 'E: Is another process using it?'; exit 100";
    let (said, _) = set_up(&[("curl", "exit 6"), ("apt-get", apt)]);
    let failed = said.lines().find(|line| line.contains("installing kind failed: E: Is another process"));
    assert!(failed.is_some() && !said.contains("Could not"), "{said}");
}

#[test]
fn the_default_node_image_is_downloaded_if_there_is_none() {
    let docker = r#"case "$1 $2" in
        "image inspect") exit 1 ;;
        "pull "*) echo "pulled $2" >&2 ;;
    esac"#;
    let (said, _) = set_up(&[("kind", "exit 0"), ("docker", docker)]);
    assert!(said.contains("pulled kindest/node:v1.36.4@sha256:0"), "{said}");
    assert!(said.contains("ready: Docker and kind are available"), "{said}");
    let (said, _) = set_up(&[("kind", "exit 0"), ("docker", &docker.replace("echo", "exit 1; echo"))]);
    let says = "the download failed; on another host: docker pull kindest/node:v1.36.4 && docker save";
    assert!(said.contains(says) && said.contains("SIMULATED"), "{said}");
}

/// Fakes that let the script download kind, which is missing.
const NO_KIND: [(&str, &str); 2] = [("curl", CURL), ("sha256sum", "exit 0")];

/// Membership in the `docker` group takes effect only at the next login.
#[test]
fn the_user_who_calls_it_can_use_docker_at_once() {
    let stand_ins = [
        // `WHO` is root or alice.
        ("id", r#"case "$1 $WHO" in -un*) echo alice ;; *root) echo 0 ;; *) echo 1000 ;; esac"#),
        (
            "sudo",
            r#"export WHO=root
            [ "$1" != -n ] || shift
            [ "$1" != -u ] || { WHO=$2; shift 2; }
            exec "$@""#,
        ),
        (
            "docker",
            r#"[ "$1" != info ] || [ "$WHO" = root ] || [ -e "$PREFIX/allowed" ] ||
            { echo 'permission denied while trying to connect' >&2; exit 1; }"#,
        ),
        ("dockerd", "exit 0"),
        ("usermod", r#"[ "$*" = "-aG docker alice" ]"#),
        ("chown", r#"[ "$*" = "alice /var/run/docker.sock" ] && : >"$PREFIX/allowed""#),
        ("kind", "exit 0"),
    ];
    for command in [r#""$SETUP""#, r#"WHO=root SUDO_USER=alice "$SETUP""#] {
        let (_, said, _) = call(command, &stand_ins);
        assert!(
            said.contains("alice can now use Docker") && said.contains("ready: Docker and kind"),
            "{said}"
        );
    }
    let (_, said, _) = call(r#""$SETUP" --check"#, &stand_ins);
    assert!(said.contains("sudo usermod -aG docker alice, then log in again"), "{said}");
}

#[test]
fn in_a_terminal_sudo_may_ask_for_a_password_but_only_once() {
    let in_terminal = r#"script -qec "$SETUP" /dev/null >&2"#;
    let user = ("id", "echo 1000");
    let with_password = ("sudo", r#"[ "$1" != -n ] && exec "$@""#);
    let (_, said, installed) = call(in_terminal, &[&NO_KIND[..], &[user, with_password]].concat());
    assert!(installed.is_some(), "{said}");
    let (_, said, installed) = call(r#""$SETUP""#, &[&NO_KIND[..], &[user, with_password]].concat());
    assert!(installed.is_none() && said.contains("to install kind v"), "{said}");
    let refused = ("sudo", "echo refused; exit 1");
    let (_, said, installed) = call(in_terminal, &[&NO_KIND[..], &[user, refused]].concat());
    assert!(installed.is_none() && said.matches("refused").count() == 1, "{said}");
}

#[test]
fn without_a_recent_rust_it_fails_before_it_installs_anything() {
    for cargo in ["echo 'cargo 1.85.0 (d73d2caf9 2024-12-31)'", "exit 127"] {
        let stand_ins = [&NO_KIND[..], &[("cargo", cargo)]].concat();
        let (succeeded, said, installed) = call(r#""$SETUP""#, &stand_ins);
        let advice =
            concat!("recoup needs Rust ", env!("CARGO_PKG_RUST_VERSION"), " or later: install it from");
        assert!(!succeeded && said.contains(advice) && installed.is_none(), "{said}");
        // Rust is not needed if recoup is already installed.
        let (said, installed) = set_up(&[&stand_ins[..], &[("recoup", "exit 0")]].concat());
        assert!(installed.is_some(), "{said}");
    }
}

#[test]
fn on_fedora_it_also_installs_the_static_libc() {
    let dnf = ("dnf", r#"echo "dnf $*"; exit 1"#);
    let (said, _) = set_up(&[dnf, ("kind", "exit 0")]);
    let installs = "dnf install -y -q --setopt=install_weak_deps=False gcc glibc-static";
    assert!(said.contains(installs), "{said}");
    let (said, _) = set_up(&[dnf, ("kind", "exit 0"), ("id", "echo 1000")]);
    assert!(said.contains("(on Fedora: sudo dnf install gcc glibc-static)"), "{said}");
    let (said, _) = set_up(&[dnf, ("kind", "exit 0"), ("cc", "echo /dev/null")]);
    assert!(!said.contains("glibc-static"), "{said}");
}

#[test]
fn if_docker_runs_in_a_virtual_host_setup_shows_how_to_use_a_container() {
    let stopped = [("uname", "echo Darwin"), ("docker", "exit 1")];
    let on_linux = [("docker", "echo Docker Desktop")];
    for (stand_ins, starts) in [(&stopped[..], true), (&on_linux[..], false)] {
        let (said, installed) = set_up(&[&NO_KIND[..], stand_ins].concat());
        let build = "docker build --tag recoup --file scripts/container/Dockerfile .";
        assert!(said.contains(build) && said.contains("SIMULATED") && installed.is_none(), "{said}");
        assert_eq!(said.contains("start Docker Desktop"), starts, "{said}");
    }
}

//! The agent's errors.
//!
//! The traits are implemented without thiserror, because every build of recoup compiles the agent's
//! dependencies a second time for the nodes.

use std::{
    fmt, io,
    net::{AddrParseError, SocketAddr},
    path::{Path, PathBuf},
    process::ExitStatus,
    string::FromUtf8Error,
};

use recoup_action::action::Process;
use recoup_node::TOKEN_HASH;

const COMMANDS: &str = "act|capabilities|settings|audit|lock|undo|try|delay|serve|prober|agent|enter|install|\
                        ingress|exec|relay|canary";

/// The result of an operation on the node.
pub type Result<T> = std::result::Result<T, Error>;

/// Why an operation on the node failed. `Display` omits the source, so report [`Error::full_message`].
#[derive(Debug)]
pub enum Error {
    // Files, commands and input
    /// A file operation failed.
    File { path: PathBuf, source: io::Error },
    /// An I/O operation other than a file operation failed.
    Io { operation: &'static str, source: io::Error },
    /// None of the addresses could be bound.
    Listen { addresses: Vec<SocketAddr>, source: io::Error },
    /// A command could not be started or waited for.
    Spawn { command: String, source: io::Error },
    /// A command failed. `output` is its stderr, or its stdout if stderr was empty.
    Command { command: String, status: ExitStatus, output: String },
    /// JSON could not be encoded or decoded. The text is omitted, because it may contain secrets.
    Json { source: serde_json::Error },
    /// A request or response is not the expected JSON.
    Parse { text: String, source: serde_json::Error },
    /// The saved state of a fault has an unknown format.
    IncompatibleNote { path: String, source: serde_json::Error },
    /// An IP address or socket address could not be parsed.
    InvalidAddress { what: &'static str, value: String, source: AddrParseError },
    /// An option of `canary` is unknown or has an invalid value.
    InvalidOption { option: String },
    /// A canary has the option `--fail`.
    RequestedFailure,
    /// The command line matches no command.
    Usage,
    /// Only the cluster provider can perform the action, for example pausing the node.
    UnsupportedAction { action: String },
    /// Stdin was closed while the agent waited for a process.
    CallerDisconnected,

    // Components and static pods
    /// The component has no process on this node.
    NotRunning { process: Process },
    /// The component should have exited.
    StillRunning { process: Process },
    /// The component exited while the agent looked up its parent process.
    ExitedEarly { process: Process },
    /// The component's parent is not a known container runtime's monitor process.
    UnknownRuntime { process: Process, parent: String },
    /// SIGSTOP could not be sent to the container runtime's monitor process.
    Freeze { process: Process, parent: String },
    /// The component is not a static pod on this node.
    NoManifest { process: Process },
    /// Other files in the manifest directory define the same pod.
    DuplicateManifests { process: Process, copies: Vec<String> },
    /// A manifest cannot be restored, because its backup is gone.
    ManifestLost { manifest: PathBuf, backup: PathBuf },
    /// The manifest's `command` is missing or has a format that the agent cannot edit.
    NoCommandList { process: Process },
    /// Another occurrence of the flag, for example in `args`, would override the new value.
    FlagOverridden { process: Process, flag: String },
    /// The agent does not know the component's certificate files.
    UnsupportedCertificate { process: Process },
    /// A certificate file could not be parsed.
    InvalidCertificate { path: PathBuf },

    // Resource limits
    /// The process's cgroup is outside the hierarchy that the node sees.
    CgroupNotMounted { controller: String, pid: u32 },
    /// The process's cgroup has no ancestor on which a limit could be set.
    CgroupWithoutOwner { controller: String, pid: u32, path: PathBuf },
    /// A limit could not be written to the cgroup.
    LimitRejected { path: PathBuf, source: io::Error },
    /// There is no disk to apply an I/O limit to.
    NoWritableDisk { pid: u32 },

    // Network faults and the relay
    /// The tag cannot be used in an iptables comment.
    InvalidTag { tag: String, max_length: usize },
    /// The node lacks a tool or kernel feature.
    Unavailable { feature: &'static str },
    /// A fault for a pod's network would affect the entire node.
    HostNetwork,
    /// The component has no connection to cut.
    NoApiConnection { process: Process },
    /// The API server's hostname did not resolve. There is no source, to keep the hostname out of records.
    ApiServerLookup,
    /// Adding netem would replace a qdisc that is in use.
    CustomQdisc { device: String },
    /// A background process of the agent did not become ready.
    HelperStart { command: &'static str, stderr: String },

    // etcd
    /// etcd's gateway returned an error status.
    EtcdStatus { status: u16, body: String },
    /// A call of a gateway method failed.
    EtcdCall { method: String, member: String, source: Box<Error> },
    /// A size or quota metric is missing.
    MissingEtcdMetric { name: String },
    /// The ballast would use more than half of the free quota.
    BallastTooLarge { mebibytes: u64, free: u64 },
    /// etcd had an alarm before the fault.
    AlarmActive { alarms: Vec<String> },
    /// Filling the quota would take too long. All sizes are in bytes.
    QuotaTooLarge { free: u64, quota: u64, max: u64 },
    /// The undo started while etcd was being filled.
    FillCancelled { mebibytes: u64 },
    /// The time limit elapsed before the `free` bytes were filled.
    FillTooSlow { mebibytes: u64, free: u64, limit: std::time::Duration },
    /// Too many writes failed before the quota was reached.
    FillWrite { source: Box<Error> },
    /// Filling etcd did not trigger the NOSPACE alarm.
    AlarmNotRaised { mebibytes: u64, quota: u64 },
    /// One step of freeing etcd's space failed.
    CleanupStep { step: &'static str, source: Box<Error> },
    /// Freeing etcd's space failed in the listed steps.
    CleanupIncomplete { failures: Vec<Error> },

    // Maintenance procedures
    /// etcd's data directory is unknown.
    NoDataDir,
    /// The local member's ID is missing from the member list.
    MemberNotListed,
    /// The task depends on an earlier task that did not run.
    IdentityNotSaved,
    /// The procedure needs a second voting member.
    NoOtherMember,
    /// The etcd container has none of these binaries.
    MissingEtcdTool { names: Vec<String> },
    /// Some of the writes that advance the revision failed.
    TooFewRevisions { increase: u64, writes: u32 },
    /// Editing the database file had no effect.
    NotCorrupted,
    /// etcd wrote the corrupted value back after each repair.
    NotRepaired,
    /// etcd reported a successful defragmentation, but its database has the same inode.
    NotDefragmented,
    /// The API server has not switched to the new service account key.
    OldSigningKey,
    /// The upgrade target is not newer than the node's version.
    VersionNotNewer { from: String, to: String },
    /// The upgrade target is more than one minor version ahead.
    MinorVersionSkipped { from: String, to: String, next_minor: u32 },
    /// One of the versions of an upgrade could not be parsed.
    InvalidVersion { from: String, to: String },
    /// `kubeadm upgrade` has not finished yet.
    KubeadmRunning { last_line: String },
    /// `kubeadm upgrade` exited with an error.
    KubeadmFailed { status: String, last_line: String, log: String },
    /// The node is not in the state that a check expects. The report shows `observed` as evidence.
    ConditionNotMet { observed: String },

    // Services in pods
    /// The sender pod was started without a token hash.
    MissingTokenHash,
    /// A new pod cannot use the cluster's DNS or its API.
    PodCheck { message: String },
    /// The key that authenticates commands is too short.
    ShortAgentKey,
    /// The `command` parameter of `/run` is not hex-encoded.
    CommandNotHex,
    /// The decoded `command` parameter of `/run` is not text.
    CommandNotUtf8 { source: FromUtf8Error },
    /// Another thread of the agent is gone.
    ThreadPanicked,
    /// The watch returned an error event.
    IngressWatch { object: String },
    /// The ingress controller's image has no supported proxy.
    NoIngressProxy,
    /// The ingress proxy did not open its port in time.
    ProxyNotListening { binary: PathBuf, address: SocketAddr },
}

/// Returns a `map_err` closure that adds `path` to an I/O error.
pub fn with_path(path: &Path) -> impl FnOnce(io::Error) -> Error + use<> {
    let path = path.to_owned();
    move |source| Error::File { path, source }
}

/// Returns a `map_err` closure that adds the failed operation to an I/O error, for example `start kubeadm`.
pub fn with_operation(operation: &'static str) -> impl FnOnce(io::Error) -> Error {
    move |source| Error::Io { operation, source }
}

impl Error {
    /// Returns the messages of this error and all its sources, separated by colons.
    pub fn full_message(&self) -> String {
        let mut messages: Vec<String> = vec![self.to_string()];
        let mut next = std::error::Error::source(self);
        while let Some(source) = next {
            messages.push(source.to_string());
            next = source.source();
        }
        messages.join(": ")
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::File { path, .. } => write!(f, "{}", path.display()),
            Error::Io { operation, .. } => write!(f, "cannot {operation}"),
            Error::Listen { addresses, .. } => write!(f, "cannot listen on {addresses:?}"),
            Error::Spawn { command, .. } => write!(f, "cannot run `{command}`"),
            Error::Command { command, status, output } => {
                write!(f, "`{command}` failed: {output} ({status})")
            }
            Error::Json { .. } => write!(f, "invalid JSON"),
            Error::Parse { text, .. } => write!(f, "cannot parse {text}"),
            Error::IncompatibleNote { path, .. } => {
                write!(
                    f,
                    "cannot parse {path}, which another version of recoup wrote (use that version to undo \
                     the fault)"
                )
            }
            Error::InvalidAddress { what, value, .. } => write!(f, "invalid {what} {value:?}"),
            Error::InvalidOption { option } => write!(f, "invalid option {option}"),
            Error::RequestedFailure => write!(f, "the canary fails because of --fail"),
            Error::Usage => write!(f, "usage: recoup-node {COMMANDS} [SETTINGS]"),
            Error::UnsupportedAction { action } => write!(f, "the node agent does not support {action}"),
            Error::CallerDisconnected => write!(f, "the caller disconnected"),
            Error::NotRunning { process } => write!(f, "{process} is not running on this node"),
            Error::StillRunning { process } => write!(f, "{process} is still running"),
            Error::ExitedEarly { process } => write!(f, "{process} exited before recoup could stop it"),
            Error::UnknownRuntime { process, parent } => {
                write!(
                    f,
                    "the parent of {process} is {parent}, but recoup can freeze only containerd-shim and \
                     conmon"
                )
            }
            Error::Freeze { process, parent } => write!(f, "cannot freeze {parent}, the parent of {process}"),
            Error::NoManifest { process } => write!(f, "this node has no static pod manifest for {process}"),
            Error::DuplicateManifests { process, copies } => write!(
                f,
                "the kubelet would keep running {process} from {}: move copies of the manifest out of that \
                 directory",
                copies.join(" and ")
            ),
            Error::ManifestLost { manifest, backup } => write!(
                f,
                "the manifest {} is missing, and its backup {} does not exist either",
                manifest.display(),
                backup.display()
            ),
            Error::NoCommandList { process } => {
                write!(
                    f,
                    "cannot edit the {process} manifest: `command:` must be a list with one item per line"
                )
            }
            Error::FlagOverridden { process, flag } => {
                write!(f, "the {process} manifest also sets --{flag} outside `command:`")
            }
            Error::UnsupportedCertificate { process } => {
                write!(f, "recoup cannot replace the certificate of {process}")
            }
            Error::InvalidCertificate { path } => {
                write!(f, "{} does not contain a certificate in the expected format", path.display())
            }
            Error::CgroupNotMounted { controller, pid } => {
                write!(f, "the {controller} cgroup of process {pid} is not visible on this node")
            }
            Error::CgroupWithoutOwner { controller, pid, path } => write!(
                f,
                "the {controller} cgroup of process {pid} ({}) does not belong to a pod or a systemd unit",
                path.display()
            ),
            Error::LimitRejected { path, .. } => write!(
                f,
                "the kernel rejected the limit for {} (a child cgroup may have a higher limit)",
                path.display()
            ),
            Error::NoWritableDisk { pid } => write!(f, "found no disk that process {pid} can write to"),
            Error::InvalidTag { tag, max_length } => {
                write!(
                    f,
                    "{tag:?} is not a valid tag: use up to {max_length} ASCII characters without spaces, \
                     quotes or backslashes"
                )
            }
            Error::Unavailable { feature } => write!(f, "{feature} does not work on this node"),
            Error::HostNetwork => write!(f, "the pod uses its node's network (hostNetwork)"),
            Error::NoApiConnection { process } => write!(f, "{process} has no connection to an API server"),
            Error::ApiServerLookup => {
                write!(f, "`getent` cannot resolve the API server in the kubelet's kubeconfig")
            }
            Error::CustomQdisc { device } => {
                write!(f, "cannot add netem, because {device} already has a non-default qdisc")
            }
            Error::HelperStart { command, stderr } => {
                write!(f, "the agent's `{command}` process did not start: {stderr}")
            }
            Error::EtcdStatus { status, body } => write!(f, "HTTP {status}: {:.300}", body.trim()),
            Error::EtcdCall { method, member, .. } => {
                write!(f, "{method} failed on the etcd member at {member}")
            }
            Error::MissingEtcdMetric { name } => {
                write!(f, "the etcd member on this node does not report the metric {name}")
            }
            Error::BallastTooLarge { mebibytes, free } => {
                write!(
                    f,
                    "only {free} bytes of etcd's quota are free: use less than {mebibytes} MiB of ballast"
                )
            }
            Error::AlarmActive { alarms } => {
                write!(f, "etcd already has an active alarm: {}", alarms.join(", "))
            }
            Error::QuotaTooLarge { free, quota, max } => {
                write!(
                    f,
                    "{free} bytes of etcd's {quota}-byte quota are free, but recoup writes at most {max}: \
                     set a smaller quota in the experiment, for example 'flags: {{etcd: \
                     {{quota-backend-bytes: \"67108864\"}}}}'"
                )
            }
            Error::FillCancelled { mebibytes } => {
                write!(f, "filling etcd was cancelled after {mebibytes} MiB")
            }
            Error::FillTooSlow { mebibytes, free, limit } => write!(
                f,
                "etcd stored only {mebibytes} of {} MiB in {} s, because the host or its disk is too slow; lower \
                 etcd's quota-backend-bytes in the suite's `flags`",
                free >> 20,
                limit.as_secs()
            ),
            Error::FillWrite { .. } => write!(f, "writes to etcd failed for a reason other than its quota"),
            Error::AlarmNotRaised { mebibytes, quota } => {
                write!(
                    f,
                    "etcd raised no alarm after writes of {mebibytes} MiB, with a quota of {quota} bytes"
                )
            }
            Error::CleanupStep { step, .. } => write!(f, "cannot {step}"),
            Error::CleanupIncomplete { failures } => write!(
                f,
                "etcd's space was only partly freed: {}",
                failures.iter().map(Error::full_message).collect::<Vec<String>>().join("; ")
            ),
            Error::NoDataDir => write!(f, "this node has no etcd manifest with --data-dir"),
            Error::MemberNotListed => write!(f, "the etcd member is not in its own member list"),
            Error::IdentityNotSaved => write!(f, "the etcd member's previous identity was not saved"),
            Error::NoOtherMember => write!(f, "etcd has no other voting member"),
            Error::MissingEtcdTool { names } => {
                write!(f, "the etcd image has no {} in /usr/local/bin", names.join(" or "))
            }
            Error::TooFewRevisions { increase, writes } => {
                write!(f, "etcd's revision increased by only {increase} after {writes} writes")
            }
            Error::NotCorrupted => write!(f, "the etcd member still returns the uncorrupted value"),
            Error::NotRepaired => write!(f, "the corrupted value keeps reappearing in etcd's database file"),
            Error::NotDefragmented => write!(f, "etcd did not replace its database file"),
            Error::OldSigningKey => write!(f, "new tokens are still signed with the old key"),
            Error::VersionNotNewer { from, to } => {
                write!(f, "{to} is not newer than {from}: start from an older version")
            }
            Error::MinorVersionSkipped { from, to, next_minor } => {
                write!(
                    f,
                    "kubeadm cannot skip a minor version: upgrade {from} to 1.{next_minor}, not to {to}"
                )
            }
            Error::InvalidVersion { from, to } => {
                write!(f, "{from} or {to} is not a valid Kubernetes version")
            }
            Error::KubeadmRunning { last_line } => write!(f, "kubeadm is still running: {last_line:.300}"),
            Error::KubeadmFailed { status, last_line, log } => {
                write!(f, "exit status {status}: {last_line:.300} (see {log})")
            }
            Error::ConditionNotMet { observed } => write!(f, "{observed}"),
            Error::MissingTokenHash => {
                write!(f, "{TOKEN_HASH} is not set: use the image from the same recoup version as this run")
            }
            Error::PodCheck { message } => f.write_str(message),
            Error::ShortAgentKey => write!(f, "AGENT_KEY must have at least 32 characters"),
            Error::CommandNotHex => write!(f, "the command is not hexadecimal"),
            Error::CommandNotUtf8 { .. } => write!(f, "the command is not valid UTF-8"),
            Error::ThreadPanicked => write!(f, "a thread panicked"),
            Error::IngressWatch { object } => write!(f, "the watch on Ingresses failed: {object}"),
            Error::NoIngressProxy => write!(f, "this image has neither HAProxy nor Envoy"),
            Error::ProxyNotListening { binary, address } => {
                write!(f, "{} did not start listening on {address}", binary.display())
            }
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::File { source, .. }
            | Error::Io { source, .. }
            | Error::Listen { source, .. }
            | Error::Spawn { source, .. }
            | Error::LimitRejected { source, .. } => Some(source),
            Error::Json { source } | Error::Parse { source, .. } | Error::IncompatibleNote { source, .. } => {
                Some(source)
            }
            Error::InvalidAddress { source, .. } => Some(source),
            Error::EtcdCall { source, .. }
            | Error::FillWrite { source }
            | Error::CleanupStep { source, .. } => Some(source),
            Error::CommandNotUtf8 { source } => Some(source),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_full_message_contains_each_cause_once() {
        let file = with_path(Path::new("/db"))(io::Error::other("disk full"));
        let error = Error::CleanupStep { step: "compact", source: Box::new(file) };
        assert_eq!(error.to_string(), "cannot compact");
        assert_eq!(error.full_message(), "cannot compact: /db: disk full");
    }
}

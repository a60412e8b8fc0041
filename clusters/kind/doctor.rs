//! Checks whether this host can run kind clusters, and suggests a fix for each problem.

use std::{fs, path::Path};

use bollard::models::SystemInfo;
use recoup_model::{
    cluster::{capacity::HostLoad, topology::NodeRole},
    remedy::Remedy,
};
use serde::Serialize;

use super::{
    agent,
    balancer_image::load_balancer_image,
    command::{KindCli, parse_release},
    containers::{Container, nodes},
    docker::{Docker, EXEC_LIMIT, Stdin},
    network, node_image,
    ownership::ClusterOwner,
};
use crate::{ClusterError, ClusterRequest, Profile};

/// The inotify instances that one node needs (five nodes use 104). `INSTANCES_FOR_HOST` is for the rest of the
/// host.
const INSTANCES_PER_NODE: u64 = 21;
const INSTANCES_FOR_HOST: u64 = 64;
/// The minimum number of inotify watches. A stock kernel allows at least 8192, and kind recommends 524288:
/// <https://kind.sigs.k8s.io/docs/user/known-issues/#pod-errors-due-to-too-many-open-files>.
const WATCHES: u64 = 65_536;
/// Each probe connection needs a file descriptor; the usual limit is 1024.
const OPEN_FILES: u64 = 1024;
/// Memory of an idle node (5 nodes took 1.9 GiB), rounded up.
const MEMORY_PER_NODE: u64 = 512 << 20;
/// Memory per node, with headroom for an application and for the host's other processes.
const MEMORY_PER_WORKING_NODE: u64 = 1536 << 20;
/// A stock kernel's limit of inotify instances.
const DEFAULT_INSTANCES: u64 = 128;
/// The disk space for one node image and the data of five nodes.
const DISK: u64 = 5 << 30;

/// The result of one check of `recoup doctor`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub struct Check {
    pub name: String,
    pub ok: bool,
    /// Whether a failure rules out kind clusters of the profile. If false, it affects only some experiments.
    pub required: bool,
    pub found: String,
    /// The suggested fix. Empty if the check passed, or if `found` includes the fix.
    pub remedy: String,
}

impl Check {
    fn new(name: &str, found: impl Into<String>) -> Check {
        Check { name: name.to_owned(), ok: true, required: true, found: found.into(), remedy: String::new() }
    }

    fn unless(self, ok: bool, remedy: impl Into<String>) -> Check {
        if ok { self } else { Check { ok: false, remedy: remedy.into(), ..self } }
    }

    fn optional(self) -> Check {
        Check { required: false, ..self }
    }

    fn failed(name: &str, error: &ClusterError) -> Check {
        match error {
            ClusterError::Missing { missing, remedy } => Check::new(name, missing).unless(false, remedy),
            other => Check::new(name, other.to_string()).unless(false, ""),
        }
    }

    fn unknown(name: &str) -> Check {
        let found = "unknown: Docker uses a different kernel, and no node exists yet to check it from";
        Check::new(name, found).optional()
    }
}

/// Checks everything that the requested kind cluster needs. Changes nothing.
pub async fn doctor(requested: &ClusterRequest) -> Vec<Check> {
    let version = KindCli::default().version().await;
    let kind = match &version {
        Ok(version) => Check::new("kind", version)
            .unless(is_supported(version), "install kind 0.27 or newer (https://kind.sigs.k8s.io)"),
        Err(error) => Check::failed("kind", error),
    };
    let agent = match agent::program() {
        Ok(program) => Check::new("node agent", format!("{} KiB", program.len() >> 10)),
        Err(error) => Check::failed("node agent", &error),
    };
    let engine = async {
        let docker = Docker::connect().await?;
        let info = docker.info().await?;
        Ok::<(Docker, SystemInfo), ClusterError>((docker, info))
    };
    let (docker, info) = match engine.await {
        Ok(found) => found,
        Err(error) => return vec![Check::failed("docker", &error), kind, agent],
    };
    let engine = info.server_version.as_deref().unwrap_or_default();
    let found = format!("engine {engine}, API {}", docker.engine.client_version());
    let mut checks = vec![Check::new("docker", found), kind, agent];
    checks.push(match network::check(&docker).await {
        Ok(()) => Check::new("network", "containers are reachable from this host"),
        Err(error) => Check::failed("network", &error),
    });
    checks.push(match node_image::choose(&docker, version.as_deref().unwrap_or_default(), requested).await {
        Ok(choice) if choice.local => {
            Check::new("node image", format!("{} ({})", choice.image, choice.because))
        }
        Ok(choice) => {
            Check::new("node image", format!("{} is not available locally; kind will pull it", choice.image))
        }
        Err(error) => Check::failed("node image", &error),
    });
    if let Ok(version) = version
        && requested.profile.count(NodeRole::ControlPlane) > 1
    {
        checks.push(check_load_balancer(&docker, &version).await);
    }
    let host = DockerHost::find(&docker, info).await;
    checks.extend(host.check_resources(&requested.profile).await);
    checks.extend(host.check_kernel().await);
    checks.push(check_clusters(&docker).await);
    checks
}

/// Warnings about resources that are too low for a new cluster of that profile, each with a remedy.
pub async fn resource_warnings(docker: &Docker, profile: &Profile) -> Vec<String> {
    let Ok(info) = docker.info().await else { return Vec::new() };
    let checks = DockerHost::find(docker, info).await.check_resources(profile).await;
    let failed = checks.into_iter().filter(|check| !check.ok);
    failed.map(|Check { name, found, remedy, .. }| format!("WARNING: {name}: {found}; {remedy}")).collect()
}

/// Returns how many clusters of a profile the Docker host can run at once, and at least one.
pub async fn room_for(profile: &Profile) -> usize {
    let Ok(docker) = Docker::connect().await else { return 1 };
    let Ok(info) = docker.info().await else { return 1 };
    let cores = info.ncpu.unwrap_or_default().unsigned_abs();
    let memory = info.mem_total.unwrap_or_default().unsigned_abs();
    let instances = DockerHost::find(&docker, info).await.inotify_limit("max_user_instances").await;
    let nodes = room_for_nodes(cores, memory, instances.unwrap_or(DEFAULT_INSTANCES));
    (usize::try_from(nodes).unwrap_or_default() / profile.nodes.len().max(1)).max(1)
}

fn room_for_nodes(cores: u64, memory: u64, inotify_instances: u64) -> u64 {
    let by_inotify = inotify_instances.saturating_sub(INSTANCES_FOR_HOST) / INSTANCES_PER_NODE;
    let candidates = 1..=by_inotify.min(memory / MEMORY_PER_WORKING_NODE);
    candidates
        .take_while(|nodes| !HostLoad::estimated(cores, *nodes, 0).saturates())
        .last()
        .unwrap_or_default()
}

fn is_supported(version: &str) -> bool {
    parse_release(version) >= Some((0, 27))
}

async fn check_load_balancer(docker: &Docker, version: &str) -> Check {
    let name = "load balancer image";
    let Some(image) = load_balancer_image() else {
        let found = format!("unknown for kind {version}; kind will pull it if necessary");
        return Check::new(name, found).optional();
    };
    match docker.has_image(&image).await {
        Ok(true) => Check::new(name, image),
        Ok(false) => Check::new(name, format!("{image} is not available locally; kind will try to pull it"))
            .optional()
            .unless(false, format!("`docker pull {image}`")),
        Err(error) => Check::failed(name, &error),
    }
}

/// The Docker host. It is inspected from inside a node if one is running, or else directly if it is local.
struct DockerHost<'a> {
    docker: &'a Docker,
    info: SystemInfo,
    node: Option<Container>,
    /// Whether the nodes run on the same kernel as this process.
    here: bool,
}

/// A kernel feature for filtering or delaying packets.
struct KernelFeature {
    name: &'static str,
    /// A command that tests the feature. It runs in a temporary network namespace.
    trial: &'static str,
    module: &'static str,
    needed_for: &'static str,
    required: bool,
}

const KERNEL_FEATURES: [KernelFeature; 3] = [
    KernelFeature {
        name: "iptables in nodes",
        trial: "iptables -A INPUT -s 192.0.2.1 -p tcp --dport 1 -m comment --comment recoup -j DROP",
        module: "x_tables",
        needed_for: "`drop:`",
        required: true,
    },
    KernelFeature {
        name: "netem",
        trial: "ip link set lo up && tc qdisc add dev lo root netem delay 1ms",
        module: "sch_netem",
        needed_for: "delaying packets without a helper process",
        required: false,
    },
    KernelFeature {
        name: "nfqueue",
        trial: "iptables -A INPUT -j NFQUEUE --queue-num 0",
        module: "nfnetlink_queue",
        needed_for: "delaying packets with a helper process",
        required: false,
    },
];

impl<'a> DockerHost<'a> {
    async fn find(docker: &'a Docker, info: SystemInfo) -> DockerHost<'a> {
        let containers: Vec<Container> =
            docker.clusters().await.unwrap_or_default().into_values().flatten().collect();
        let node = nodes(&containers).find(|node| node.running && !node.paused).cloned();
        // If Docker runs in a virtual machine, its kernel release differs from this host's.
        let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        let here = release.trim() == info.kernel_version.as_deref().unwrap_or_default();
        DockerHost { docker, info, node, here }
    }

    async fn check_resources(&self, profile: &Profile) -> Vec<Check> {
        let (profile, nodes) = (&profile.name, profile.nodes.len() as u64);
        let needed = MEMORY_PER_NODE * nodes;
        let free = fs::read_to_string("/proc/meminfo").ok().filter(|_| self.here);
        let free = free.and_then(|text| read_number(&text, "MemAvailable:")).map(|kib| kib * 1024);
        let memory = self.info.mem_total.and_then(|bytes| u64::try_from(bytes).ok()).unwrap_or_default();
        let total = gib(memory);
        let found = free.map_or(format!("{total} in total"), |free| format!("{} free of {total}", gib(free)));
        let remedy = format!(
            "profile {profile} needs about {}: choose a smaller profile, or free up memory",
            gib(needed)
        );
        let enough = free.unwrap_or(memory) >= needed;
        let mut checks = vec![Check::new("memory", found).unless(enough, remedy)];

        let instances = INSTANCES_PER_NODE * nodes + INSTANCES_FOR_HOST;
        for (key, needed, advised) in
            [("max_user_instances", instances, 512), ("max_user_watches", WATCHES, 524_288)]
        {
            let name = format!("fs.inotify.{key}");
            let value = self.inotify_limit(key).await;
            let remedy = "if the limit is reached, kubelets crash although kind reports success";
            checks.push(value.map_or_else(
                || Check::unknown(&name),
                |value| {
                    let remedy = format!("`sudo sysctl {name}={advised}`: {remedy}");
                    Check::new(&name, value.to_string()).unless(value >= needed, remedy)
                },
            ));
        }
        let limits = fs::read_to_string("/proc/self/limits").unwrap_or_default();
        if let Some(limit) = read_number(&limits, "Max open files") {
            let remedy = format!("`ulimit -n {OPEN_FILES}` in this shell");
            checks.push(Check::new("open files", limit.to_string()).unless(limit >= OPEN_FILES, remedy));
        }
        checks.push(match self.free_disk().await {
            Some(free) => Check::new("disk", format!("{} free", gib(free))).unless(
                free >= DISK,
                format!("free up disk space: a cluster needs {} (see `docker system df`)", gib(DISK)),
            ),
            None => Check::unknown("disk"),
        });
        checks
    }

    async fn inotify_limit(&self, key: &str) -> Option<u64> {
        let path = format!("/proc/sys/fs/inotify/{key}");
        let text = match &self.node {
            Some(node) => self.docker.read_file(&node.name, &path).await.ok()?,
            None if self.here => fs::read(&path).ok()?,
            None => return None,
        };
        String::from_utf8_lossy(&text).trim().parse().ok()
    }

    /// Bytes that are free for the engine.
    async fn free_disk(&self) -> Option<u64> {
        let table = match &self.node {
            Some(node) => self.docker.shell(&node.name, "df -Pk /").await.ok()?,
            None => {
                let root = self.info.docker_root_dir.as_deref();
                let root = root.filter(|root| self.here && Path::new(root).exists())?;
                let output = tokio::process::Command::new("df").args(["-Pk", root]).output().await.ok()?;
                String::from_utf8_lossy(&output.stdout).into_owned()
            }
        };
        // The column "Available".
        table.lines().nth(1)?.split_whitespace().nth(3)?.parse::<u64>().ok().map(|kib| kib * 1024)
    }

    async fn check_kernel(&self) -> Vec<Check> {
        let kernel = self.info.kernel_version.as_deref().unwrap_or_default();
        let cgroups = self.info.cgroup_version.as_ref().map(ToString::to_string).unwrap_or_default();
        let mut checks =
            vec![Check::new("cgroups", format!("version {cgroups}, kernel {kernel}")).optional().unless(
            cgroups != "1",
            "Kubernetes 1.35 and newer need cgroup version 2 (boot with systemd.unified_cgroup_hierarchy=1)",
        )];
        for feature in &KERNEL_FEATURES {
            let KernelFeature { name, module, needed_for, .. } = feature;
            checks.push(match self.test_feature(feature).await {
                Some((works, found)) => {
                    let remedy = format!("load or install {module}, which is needed for {needed_for}");
                    Check { required: feature.required, ..Check::new(name, found).unless(works, remedy) }
                }
                None => Check::unknown(name),
            });
        }
        // cgroup v2 always has a freezer. v1 lists it in /proc/cgroups: name, hierarchy, number of cgroups,
        // enabled.
        if let Ok(controllers) = fs::read_to_string("/proc/cgroups")
            && self.here
        {
            let enabled = |line: &str| line.starts_with("freezer\t") && line.ends_with("\t1");
            let works =
                Path::new("/sys/fs/cgroup/cgroup.controllers").exists() || controllers.lines().any(enabled);
            checks.push(
                Check::new("freezer", if works { "works" } else { "the freezer controller is off" })
                    .unless(works, "boot with cgroup version 2, which is needed for `pause:`"),
            );
        }
        checks
    }

    /// Whether the feature works, and how that was determined. Returns `None` if unknown.
    async fn test_feature(&self, feature: &KernelFeature) -> Option<(bool, String)> {
        let Some(Container { name, .. }) = &self.node else {
            let module = feature.module;
            return Some(match find_module(module).filter(|_| self.here)? {
                true => (true, format!("kernel module {module} is available")),
                false => (false, format!("there is no kernel module {module}")),
            });
        };
        let argv = ["unshare", "--net", "sh", "-c", feature.trial];
        Some(match self.docker.exec(name, &argv, Stdin::Closed, EXEC_LIMIT).await {
            Ok(output) if output.status == 0 => (true, format!("works (tested on {name})")),
            Ok(output) => {
                let text = String::from_utf8_lossy(&output.stderr);
                let first = text.lines().next().unwrap_or("no message").trim();
                (false, format!("does not work on {name}: {first}"))
            }
            Err(error) => (false, error.to_string()),
        })
    }
}

/// Whether that module is loaded, built in, or on disk. Returns `None` if unknown.
fn find_module(name: &str) -> Option<bool> {
    if Path::new("/sys/module").join(name).exists() {
        return Some(true);
    }
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").ok()?;
    let folder = Path::new("/lib/modules").join(release.trim());
    let lists = ["modules.builtin", "modules.dep"].map(|list| fs::read_to_string(folder.join(list)).ok());
    let mut lists = lists.into_iter().flatten().peekable();
    lists.peek()?;
    Some(lists.any(|list| list.contains(&format!("/{name}.ko"))))
}

async fn check_clusters(docker: &Docker) -> Check {
    let mut ours = Vec::new();
    let mut others = Vec::new();
    for (name, containers) in docker.clusters().await.unwrap_or_default() {
        match ClusterOwner::read(docker, &containers).await {
            Ok(Some(_)) => ours.push(name),
            _ => others.push(name),
        }
    }
    let list = |names: &[String]| if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    // recoup must not delete clusters that it did not create.
    let delete = ours
        .first()
        .map(|ours| format!(": delete the clusters that you do not need (`{}`)", Remedy::cluster_down(ours)));
    Check::new("clusters", format!("created by recoup: {}; others: {}", list(&ours), list(&others)))
        .optional()
        .unless(
            ours.len() < 2 && others.is_empty(),
            format!("each idle cluster uses half a core{}", delete.unwrap_or_default()),
        )
}

/// The first number of the line that begins with `key`; `unlimited` counts as the maximum value.
fn read_number(text: &str, key: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(key))?.split_whitespace().next()?;
    if value == "unlimited" { Some(u64::MAX) } else { value.parse().ok() }
}

fn gib(bytes: u64) -> String {
    let tenths = bytes / ((1 << 30) / 10);
    format!("{}.{} GiB", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scarcest_resource_limits_the_nodes() {
        assert_eq!(room_for_nodes(2, 16 << 30, 512), 6);
        assert_eq!(room_for_nodes(8, 7 << 30, 512), 4);
        assert_eq!(room_for_nodes(8, 16 << 30, 128), 3);
    }

    #[test]
    fn kinds_version_is_compared_by_number() {
        assert!(["v0.27.0", "v0.33.0", "v1.0.0", "v0.100.0-alpha"].into_iter().all(is_supported));
        assert!(!["v0.26.0", "v0.9.0", "unknown"].into_iter().any(is_supported));
    }

    #[test]
    fn numbers_are_read_from_tables_and_printed_with_units() {
        assert_eq!(read_number("A: 1 kB\nMemAvailable:   20 kB\n", "MemAvailable:"), Some(20));
        assert_eq!(
            read_number("Max open files  unlimited  unlimited  files\n", "Max open files"),
            Some(u64::MAX)
        );
        assert_eq!(gib((1 << 30) + (1 << 29)), "1.5 GiB");
    }
}

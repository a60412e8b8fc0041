//! Checks whether each node could start again from what is on its disk.

use std::collections::BTreeMap;

use recoup_model::{cluster::risk::RiskTrigger, humanize};

use super::{
    NODES, Risks,
    facts::Facts,
    host::{Host, NeededFile, container_flags},
    risk,
};
use crate::kubernetes::objects::json::{items, text};

/// Adds the risks of one node. The arguments are the rule, the trigger, the evidence and the fix.
type Report<'a> = &'a mut dyn FnMut(&str, RiskTrigger, String, &str);

/// A file counts as changed if it is this many seconds newer than its process. Installers write some files
/// just after they start a component.
const NEWER: i64 = 5;

pub(super) fn check(facts: &Facts, risks: &mut Risks) {
    for (node, host) in &facts.hosts {
        let report: Report<'_> = &mut |rule, trigger, evidence, fix| {
            risks.add_from(node, risk(rule, trigger, [node], evidence, fix))
        };
        units(host, report);
        manifests(host, report);
        let mut files = host.needed_files();
        files.sort_by(|a, b| (&a.component, &a.path).cmp(&(&b.component, &b.path)));
        files.dedup_by(|a, b| a.component == b.component && a.path.is_some() && a.path == b.path);
        files.iter().for_each(|file| needed_file(host, file, report));
    }
    for certificate in facts.certificates.iter().filter(|certificate| certificate.days_left < 0) {
        let evidence = format!("The certificate {} on {NODES} {}", certificate.file, certificate.time_left());
        risks.add_from(
            &certificate.node,
            risk("expired-certificate", RiskTrigger::Boot, [&certificate.node], evidence, "Renew it"),
        );
    }
}

fn units(host: &Host, report: Report<'_>) {
    for (name, unit) in &host.units {
        let state = unit.get("UnitFileState");
        // systemd lists a target under `WantedBy` until its next reload, even if the unit was disabled since.
        let is_pulled_in =
            ["WantedBy", "RequiredBy"].iter().any(|property| unit.get(property).contains(".service"));
        if host.processes.contains_key(name)
            && (state == "masked" || (["disabled", "enabled-runtime"].contains(&state) && !is_pulled_in))
        {
            let evidence = format!("{name}.service on {NODES} is {state}, so it does not start at boot");
            report(
                "unit-disabled",
                RiskTrigger::Boot,
                evidence,
                &format!("Enable it with `systemctl enable {name}`"),
            );
        }
        if let policy @ ("no" | "on-success") = unit.get("Restart") {
            let evidence =
                format!("{name}.service on {NODES} has Restart={policy}, so it stays down after a crash");
            report("unit-stays-down", RiskTrigger::Crash(name.clone()), evidence, "Set Restart=always");
        }
        for other in unit.get("BindsTo").split_whitespace().filter(|_| unit.get("UpheldBy").is_empty()) {
            if let Some(service) =
                other.strip_suffix(".service").filter(|_| !unit.get("WantedBy").contains(other))
            {
                let evidence = format!(
                    "{name}.service on {NODES} has BindsTo={other}, so systemd stops it when {service} crashes, and does not start it again"
                );
                report(
                    "unit-stays-down",
                    RiskTrigger::Crash(service.to_owned()),
                    evidence,
                    "Use Wants= instead of BindsTo=",
                );
            }
        }
    }
    if host.enables_swap
        && host
            .processes
            .get("kubelet")
            .is_some_and(|kubelet| kubelet.flags.get("fail-swap-on") != Some("false"))
    {
        let evidence =
            format!("/etc/fstab on {NODES} enables swap at boot, and the kubelet does not start with swap");
        report("swap", RiskTrigger::Boot, evidence, "Remove the entry, or set failSwapOn to false");
    }
}

fn manifests(host: &Host, report: Report<'_>) {
    let mut by_pod: BTreeMap<&str, Vec<&String>> = BTreeMap::new();
    for (path, pod) in &host.manifests {
        if pod["kind"] != "Pod" {
            let evidence =
                format!("{path} on {NODES} is not a valid pod manifest, so a new kubelet ignores it");
            report(
                "static-pod",
                RiskTrigger::Restart("kubelet".to_owned()),
                evidence,
                "Repair or remove the file",
            );
            continue;
        }
        by_pod.entry(text(&pod["metadata"]["name"])).or_default().push(path);
        for container in items(&pod["spec"]["containers"]) {
            let (name, image) = (text(&container["name"]), text(&container["image"]));
            let restart = || RiskTrigger::Restart(name.to_owned());
            let reference = image.rsplit('@').next().unwrap_or(image);
            if container["imagePullPolicy"] == "Always" {
                let evidence = format!(
                    "{name} on {NODES} has imagePullPolicy Always, so it needs its registry for every start ({path})"
                );
                report("image-pull", restart(), evidence, "Use IfNotPresent");
            } else if !host.images.is_empty() && !host.images.iter().any(|stored| stored.contains(reference))
            {
                let evidence = format!(
                    "The image of {name} is missing on {NODES}, so the next start needs its registry ({path})"
                );
                report("image-pull", restart(), evidence, "Pull the image again");
            }
            if container_flags(container).get("force-new-cluster") == Some("true") {
                let evidence = format!(
                    "{name} on {NODES} has --force-new-cluster, so it leaves the other members at its next start ({path})"
                );
                report("static-pod", restart(), evidence, "Remove the flag");
            }
        }
    }
    for (pod, paths) in by_pod.into_iter().filter(|(_, paths)| paths.len() > 1) {
        let evidence = format!(
            "{} on {NODES} define the same pod, {pod}, and a new kubelet may use either",
            humanize::list(paths)
        );
        report(
            "static-pod",
            RiskTrigger::Restart("kubelet".to_owned()),
            evidence,
            "Move backups out of the directory",
        );
    }
}

fn needed_file(host: &Host, file: &NeededFile, report: Report<'_>) {
    let NeededFile { component, setting, .. } = file;
    let restart = || RiskTrigger::Restart(component.clone());
    let is_data = setting.ends_with("-dir");
    let Some(path) = &file.path else {
        if is_data {
            let evidence = format!(
                "{component} on {NODES} keeps its data ({setting}) outside of any hostPath volume, so the data is lost with the pod"
            );
            report("volatile-storage", restart(), evidence, "Mount a directory on a persistent disk");
        }
        return;
    };
    let Some(found) = host.files.get(path) else {
        if file.is_required {
            report(
                "missing-file",
                restart(),
                format!("{component} on {NODES} needs {path} ({setting}), which does not exist"),
                "Restore it before the next restart",
            );
        }
        return;
    };
    for missing in found.all("missing").filter(|_| host.units.contains_key(component)) {
        report(
            "missing-file",
            restart(),
            format!("{component} on {NODES} needs {missing} ({path}), which does not exist"),
            "Restore it before the next restart",
        );
    }
    for volatile in found.all("volatile").filter(|_| host.units.contains_key(component)) {
        report(
            "volatile-storage",
            RiskTrigger::Boot,
            format!("{component} on {NODES} needs {volatile} ({path}), which a reboot erases"),
            "Use a file on a persistent disk, or enable the service that creates it",
        );
    }
    if ["tmpfs", "ramfs"].contains(&found.get("filesystem")) || path.starts_with("/tmp/") {
        let verb = if is_data { "keeps its data in" } else { "needs" };
        report(
            "volatile-storage",
            RiskTrigger::Boot,
            format!("{component} on {NODES} {verb} {path} ({setting}), which a reboot erases"),
            "Move it to a persistent disk",
        );
    }
    // Components reload certificates and their keys while they run.
    let is_reloaded = [".crt", ".key", ".pem"].iter().any(|suffix| path.ends_with(suffix))
        && !setting.contains("service-account");
    if let (Some(process), Ok(age)) = (host.processes.get(component), found.get("age").parse::<i64>())
        && (0..process.age - NEWER).contains(&age)
        && !is_reloaded
    {
        let evidence = format!(
            "{path} on {NODES} changed after {component} started, so the next start uses an untested file"
        );
        report(
            "changed-file",
            restart(),
            evidence,
            &format!("Review the file, and restart {component} on one node at a time"),
        );
    }
}

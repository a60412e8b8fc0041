//! Stops, starts and configures systemd units.

use std::{collections::BTreeMap, fs};

use recoup_action::action::{ActionReport, Unit};

use crate::{
    error::{Result, with_path},
    node::{Node, remove_with_folder, write},
};

fn name(unit: Unit) -> String {
    format!("{}.service", unit.process())
}

fn is_active(node: &Node, unit: Unit) -> bool {
    node.run("systemctl", &["is-active", "--quiet", &name(unit)]).is_ok()
}

/// Stops a unit, and reports its last process.
///
/// Without `--job-mode`, systemd would also stop units that require this unit, and nothing would restart
/// them. For example, some kubelet units require the container runtime.
pub fn stop(node: &Node, unit: Unit) -> Result<ActionReport> {
    let processes = node.find_component(unit.process());
    let changed = is_active(node, unit);
    node.run("systemctl", &["stop", "--job-mode=ignore-requirements", &name(unit)])?;
    Ok(ActionReport { processes, changed, ..ActionReport::default() })
}

/// Runs `systemctl start` or `systemctl restart`, and reports the unit's process.
pub fn start(node: &Node, verb: &str, unit: Unit) -> Result<ActionReport> {
    let changed = verb == "restart" || !is_active(node, unit);
    // Reset the start rate limit, which blocks a start after several quick failures. See
    // <https://man7.org/linux/man-pages/man1/systemctl.1.html>.
    let _ = node.run("systemctl", &["reset-failed", &name(unit)]);
    node.run("systemctl", &[verb, &name(unit)])?;
    Ok(ActionReport { processes: node.find_component(unit.process()), changed, ..ActionReport::default() })
}

/// Returns the path of recoup's drop-in. It is under /run, so a node restart removes it.
fn drop_in(unit: Unit) -> String {
    format!("/run/systemd/system/{}.d/90-recoup.conf", name(unit))
}

/// Overrides settings in a unit's `[Service]` section, replacing earlier overrides. Does not restart the
/// unit.
pub fn override_settings(
    node: &Node,
    unit: Unit,
    settings: &BTreeMap<String, String>,
) -> Result<ActionReport> {
    let mut text = "[Service]\n".to_owned();
    for (name, value) in settings {
        text += &format!("{name}={value}\n");
    }
    write(&node.path(&drop_in(unit)), &text)?;
    node.run("systemctl", &["daemon-reload"])?;
    Ok(ActionReport { changed: true, ..ActionReport::default() })
}

/// Removes recoup's drop-in, and starts the unit if it is not running. A renamed file stays until both are done, so
/// that the next attempt completes an interrupted removal.
pub fn remove_override(node: &Node, unit: Unit) -> Result<ActionReport> {
    let file = node.path(&drop_in(unit));
    let removing = file.with_extension("removing");
    if file.exists() {
        fs::rename(&file, &removing).map_err(with_path(&file))?;
    }
    let changed = removing.exists();
    if changed {
        node.run("systemctl", &["daemon-reload"])?;
        if !is_active(node, unit) {
            start(node, "start", unit)?;
        }
        remove_with_folder(&file.with_added_extension("new"))?;
        remove_with_folder(&removing)?;
    }
    Ok(ActionReport { changed, ..ActionReport::default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    const KUBELET: Unit = Unit::Kubelet;

    /// A node whose kubelet runs while the file `active` exists.
    fn fake() -> FakeNode {
        let fake = FakeNode::new();
        fake.command(
            "systemctl",
            r#"echo "$*" >> "$ROOT/calls"
            case $1 in
                is-active) [ -e "$ROOT/active" ] ;;
                start | restart) : > "$ROOT/active" ;;
                stop) rm -f "$ROOT/active" ;;
                show) echo 0 ;;
            esac"#,
        );
        fake.write("/active", "");
        fake
    }

    #[test]
    fn a_unit_is_stopped_and_started_once_even_after_its_start_limit() {
        let fake = fake();
        assert!(stop(&fake.node, KUBELET).unwrap().changed && !stop(&fake.node, KUBELET).unwrap().changed);
        let start = |verb| start(&fake.node, verb, KUBELET).unwrap().changed;
        assert!(start("start") && !start("start") && start("restart"));
        let calls = fake.calls();
        assert!(calls.contains("reset-failed kubelet.service\nstart kubelet.service\n"), "{calls}");
    }

    #[test]
    fn a_kubelet_that_requires_its_runtime_is_not_stopped_with_it() {
        let fake = fake();
        assert!(stop(&fake.node, Unit::Containerd).unwrap().changed);
        let calls = fake.calls();
        assert!(calls.contains("stop --job-mode=ignore-requirements containerd.service\n"), "{calls}");
    }

    #[test]
    fn an_interrupted_removal_of_an_override_is_completed_by_the_next_one() {
        let fake = fake();
        let file = fake.node.path(&drop_in(KUBELET));
        let set = |name: &str, value: &str| {
            override_settings(&fake.node, KUBELET, &BTreeMap::from([(name.to_owned(), value.to_owned())]))
        };
        assert!(set("Restart", "no").is_ok() && set("RestartSec", "10s").is_ok());
        assert_eq!(fs::read_to_string(&file).unwrap(), "[Service]\nRestartSec=10s\n");
        fs::rename(&file, file.with_extension("removing")).unwrap();
        fs::remove_file(fake.node.path("/active")).unwrap();
        assert!(remove_override(&fake.node, KUBELET).unwrap().changed);
        assert!(fake.node.path("/active").exists(), "the unit was not started");
        assert!(!file.parent().unwrap().exists() && !remove_override(&fake.node, KUBELET).unwrap().changed);
    }
}

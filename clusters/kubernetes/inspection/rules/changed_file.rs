//! A file has changed since its component started.

use std::collections::BTreeSet;

use recoup_model::trials::repetition::group;

use super::prelude::*;
use crate::kubernetes::inspection::host::stem;

pub(super) const RULE: RiskRule = RiskRule {
    name: "changed-file",
    example: "The kubelet's configuration changed after the kubelet started.",
    is_speculative: true,
    compares_nodes: false,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let changed = facts.needed_files().filter(|(_, host, file)| host.has_changed(file));
    // The two files of a key pair are one finding, however many components read them.
    let by_pair = group(changed.filter_map(|(node, _, file)| {
        let path: String = file.path?;
        Some(((node, stem(&path).to_owned()), (path, file.component)))
    }));
    let findings = by_pair.into_iter().map(|((node, _), files)| {
        let paths: BTreeSet<&String> = files.iter().map(|(path, _)| path).collect();
        let components: String =
            humanize::list(BTreeSet::from_iter(files.iter().map(|(_, component)| component)));
        let (path, component) = &files[0];
        let evidence = format!(
            "{} on {NODES} changed after {components} started, so the next start uses an untested file",
            humanize::list(&paths)
        );
        let fix = format!("Review the file, and restart {components} on one node at a time");
        let functions = [&[ClusterFunction::Rejoin], ClusterFunction::provided_by(component)].concat();
        let found = Finding::new(
            format!("File {path}"),
            RiskTrigger::Restart(component.clone()),
            [node],
            evidence,
            &fix,
        );
        found.breaks(&functions).on(node).about(node, paths)
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn a_file_must_not_be_newer_than_its_process() {
        assert_eq!(risks_with("age=200", "age=20"), "changed-file cp3");
        assert_eq!(risks_with("age=200", "age=98"), "");
    }
}

//! `recoup check --dry-run`: describes what a check would install.

use recoup_model::{cluster::json::text, suite::ApplicationFile, trials::repetition::group};

/// Object names are listed only if a kind has at most this number of objects.
const NAMED: usize = 4;

/// The steps of the setup, with the objects that each of them creates.
pub(super) fn describe(file: &ApplicationFile) -> String {
    let mut out = format!("A check of {} would use this setup:\n", file.metadata.name);
    for (index, step) in file.spec.setup.iter().enumerate() {
        out += &format!("{}. {}\n", index + 1, step.describe());
        let manifests = step.applied().map(|apply| apply.manifests()).unwrap_or_default();
        for (kind, names) in
            group(manifests.into_iter().map(|one| (text(&one["kind"]), text(&one["metadata"]["name"]))))
        {
            let names =
                if names.len() > NAMED { format!("{} objects", names.len()) } else { names.join(", ") };
            out += &format!("   {kind}: {names}\n");
        }
    }
    out + "This was a dry run, so nothing was installed.\n"
}

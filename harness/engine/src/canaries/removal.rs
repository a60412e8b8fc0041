//! Removes the canaries during the final checks of an experiment, which shortens the wait for their undos.

use recoup_model::{
    action::NodeAction,
    actions::{Action, ApiAction, MARK, Part},
    cluster::{json::text, objects::ObjectRef},
    state::canaries::NAMESPACES,
};

use crate::context::Context;

/// Deletes the canaries, and the namespaces that belong to this experiment. Errors are ignored, because the
/// undos repeat the deletion.
pub(crate) async fn remove_early(context: &Context) {
    let Some(canaries) = context.setup.canaries().filter(|_| !context.setup.cleanup().keeps_failed) else {
        return;
    };
    let Context { cluster, changes, .. } = context;
    if cluster.fingerprint().provider.shares_host() {
        let removal = NodeAction::CanaryStaticPod { manifest: None, copy: None };
        let _ = changes.apply_setup(&canaries.placement.node, removal).await;
    }
    for object in NAMESPACES.map(|name| ObjectRef::global("Namespace", name)) {
        let found = cluster.request(&ApiAction::Get { object: object.clone(), part: Part::Whole }).await;
        let namespace = found.ok().and_then(|report| report.found.now).unwrap_or_default();
        let (mark, uid) = (&namespace["metadata"]["labels"][MARK], text(&namespace["metadata"]["uid"]));
        let is_its_undo = |undo: &Action| matches!(undo, Action::Api(ApiAction::Remove { mark: Some(own), .. }) if mark == own);
        if changes.undo_log().pending().iter().any(|entry| is_its_undo(&entry.undo)) {
            let _ = cluster.request(&ApiAction::Delete { object, uid: uid.to_owned() }).await;
        }
    }
    let _ = cluster.request(&ApiAction::RemoveCanaries).await;
}

//! Ends a game day when its team has mended the cluster.

use recoup_model::{
    judge::{LiveJudge, Users},
    record::event::Event,
    result::RemarkKind,
};

use crate::context::Context;

/// Undoes the faults if nothing is left to mend. Users who are served do not suffice: the cluster must be healthy too.
pub async fn end_if_over(context: &Context, live: &LiveJudge) {
    let Context { cluster, recorder, reached, .. } = context;
    match live.users(recorder.clock().now()) {
        Users::Served if cluster.health().await.is_empty() && !reached.is_cancelled() => {
            recorder.record(Event::Remarked { kind: RemarkKind::Mended, text: String::new() });
            reached.cancel();
        }
        Users::Unaffected => reached.cancel(),
        Users::Served | Users::Affected => {}
    }
}

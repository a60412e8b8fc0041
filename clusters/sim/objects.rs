//! Actions through the simulated API, which stores echo pods, the objects of a load, and pending undos.

use std::time::Duration;

use async_trait::async_trait;
use recoup_model::{
    actions::{ApiAction, ApiReport, Pod},
    cluster::observation::Failure,
    time::Span,
};

use super::cluster::SimCluster;
use crate::Objects;

const LIMIT: Duration = Duration::from_secs(2);

#[async_trait]
impl Objects for SimCluster {
    async fn request(&self, action: &ApiAction) -> Result<ApiReport, Failure> {
        let changed = match action {
            ApiAction::Pods { of: None } => {
                let pods = self.read_pods(None, LIMIT).await?.into_iter().map(Pod::from).collect();
                return Ok(ApiReport { pods, ..ApiReport::default() });
            }
            ApiAction::DeletePods { pods, grace, .. } => {
                self.delete_pods(&Pod::names(pods), *grace).await.map(|()| true)?
            }
            ApiAction::ReuseAddress { pod, within } => {
                self.give_address(pod, within.0).await.map(|()| true)?
            }
            ApiAction::RemoveLoad => std::mem::take(&mut self.lock_world().load_objects) > 0,
            ApiAction::Note(note) => {
                self.lock_world().notes.insert(note.id.clone(), (**note).clone()).is_none()
            }
            ApiAction::ClearNote { id } => self.lock_world().notes.remove(id).is_some(),
            ApiAction::Notes => {
                let notes =
                    self.lock_world().notes.clone().into_iter().map(|(id, note)| (id, Some(note))).collect();
                return Ok(ApiReport { notes, ..ApiReport::default() });
            }
            other => {
                return Err(Failure::answered(400, format!("{} is not simulated", other.name())));
            }
        };
        Ok(ApiReport::of_change(changed))
    }
}

impl SimCluster {
    async fn delete_pods(&self, names: &[String], grace: Option<Span>) -> Result<(), Failure> {
        // Without a longer grace period, the kubelet stops the pod after the default delay.
        let longer = grace.filter(|grace| *grace > Span::seconds(1));
        self.change(LIMIT, |world| {
            for pod in world.pods.iter_mut().filter(|pod| names.contains(&pod.name)) {
                pod.deleting = true;
                pod.container.removed_at = longer.map(|grace| world.now + grace.0);
            }
        })
        .await
    }
}

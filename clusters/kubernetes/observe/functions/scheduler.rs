//! Waits until the scheduler binds a new pod.

use super::prelude::*;

pub struct Scheduler;

#[async_trait]
impl Probe for Scheduler {
    fn permissions() -> &'static [Permission] {
        &[]
    }

    async fn open(_: &mut Opening<'_>) -> Result<Self, Unopened> {
        Ok(Self)
    }

    async fn attempt(&self, Tester { cluster, api, .. }: &Tester<'_>) -> Result<Observed, Failure> {
        let mut manifest = cluster.schedule_pod();
        // Starting the pod would take CPU time from the other nodes. The scheduler ignores this label, but the kubelet
        // rejects the pod. See `rejectPodAdmissionBasedOnOSSelector` in
        // <https://github.com/kubernetes/kubernetes/blob/v1.34.3/pkg/kubelet/lifecycle/predicate.go>.
        if cluster.fingerprint.provider.shares_host() {
            manifest["metadata"]["labels"]["kubernetes.io/os"] = json!("none");
        }
        let created = api.retry(|| api.create("pods", manifest.clone())).await?;
        api.retry(|| async {
            let pod = api.read(&created.path).await?;
            if pod["spec"]["nodeName"].is_string() {
                return Ok(());
            }
            let why =
                pod["status"]["conditions"][0]["message"].as_str().unwrap_or("no scheduler acted on it");
            Err(pending(format!("a new pod was not scheduled: {why}")))
        })
        .await?;
        Ok(Observed::Answered)
    }
}

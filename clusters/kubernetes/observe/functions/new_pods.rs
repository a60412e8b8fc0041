//! Waits until a kubelet runs a new pod, which bypasses the scheduler. If the experiment has client pods, the new pod
//! must also resolve a name, and reach the API with a new token.

use super::prelude::*;

pub struct NewPods;

#[async_trait]
impl Probe for NewPods {
    fn permissions() -> &'static [Permission] {
        &[]
    }

    async fn open(_: &mut Opening<'_>) -> Result<Self, Unopened> {
        Ok(Self)
    }

    async fn attempt(
        &self,
        Tester { cluster, api, clients, subject: node, .. }: &Tester<'_>,
    ) -> Result<Observed, Failure> {
        let uses_cluster: bool = clients.is_some();
        let mut manifest = cluster.schedule_pod();
        manifest["spec"]["nodeName"] = json!(node);
        if uses_cluster {
            manifest["spec"]["automountServiceAccountToken"] = json!(true);
            manifest["spec"]["restartPolicy"] = json!("Never");
            manifest["spec"]["containers"][0]["command"][1] = json!("check");
        }
        let created = api.retry(|| api.create("pods", manifest.clone())).await?;
        api.retry(|| async {
            let status = api.read(&created.path).await?["status"].take();
            let exit: &Value = &status["containerStatuses"][0]["state"]["terminated"];
            match exit["exitCode"].as_i64() {
                Some(0) => return Ok(()),
                Some(_) => {
                    let why: &str = [&exit["message"], &exit["reason"]]
                        .into_iter()
                        .find_map(Value::as_str)
                        .unwrap_or_default();
                    return Err(pending(format!("a new pod failed: {}", why.trim())));
                }
                None if status["phase"] == "Running" && uses_cluster => {
                    return Err(pending("a new pod has not resolved a name and reached the API"));
                }
                None if status["phase"] == "Running" => return Ok(()),
                None => {}
            }
            let waiting = &status["containerStatuses"][0]["state"]["waiting"];
            let why = [&status["message"], &waiting["message"], &waiting["reason"]]
                .into_iter()
                .find_map(Value::as_str);
            Err(pending(format!(
                "a new pod did not start: {}",
                why.unwrap_or("the kubelet reported no status")
            )))
        })
        .await?;
        Ok(Observed::Answered)
    }
}

use std::{net::SocketAddr, sync::Arc, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    Compare, DEADLINE_GRACE, Effect, Evaluation, EvidenceCheck, Fault, IMMEDIATE_TIMEOUT, Injection,
    InjectionError, PodSelector, Reading, Site, all,
    apply::{create, exists},
};
use crate::{
    action::{Capability, NodeAction},
    actions::{ApiAction, MARK, Part, Pod},
    cluster::objects::{ObjectRef, is_name},
    defaults::{number, seconds},
    humanize,
    impairment::SlowRule,
    quantity::Percent,
    time::Span,
};

/// TCP retransmits a handshake after 1 s (RFC 6298), so a longer delay could not be measured.
const LONGEST_DELAY: Span = Span::millis(900);

/// `clone:` creates a copy of a Deployment. The new pods join the same Services, but respond slowly on one
/// port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CloneStep {
    /// The Deployment as `NAMESPACE/NAME`, for example `shop/web`.
    pub deployment: String,
    /// The number of slow pods (default 1).
    #[serde(default = "number::<1>")]
    pub replicas: u32,
    /// The container's TCP port, for example `8080`.
    pub port: u16,
    /// The delay added to each round trip to `port`, for example `200ms`. The maximum is 900ms.
    pub delay: Span,
    /// Time limit for the pods to become ready (default 2m).
    #[serde(default = "seconds::<120>")]
    pub within: Span,
    /// Duration of the fault, from when the pods are slow.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl CloneStep {
    fn original(&self) -> ObjectRef {
        let (namespace, name) = self.deployment.split_once('/').unwrap_or_default();
        ObjectRef::namespaced(namespace, "Deployment.apps", name)
    }

    fn copy(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let original = self.original();
        let found = site
            .first_report()?
            .found
            .now
            .as_ref()
            .ok_or_else(|| InjectionError::NotFound(original.clone()))?;
        let mut spec = found["spec"].clone();
        if spec["template"]["spec"]["hostNetwork"] == true {
            return Err(InjectionError::HostNetwork(original));
        }
        (spec["replicas"], spec["paused"]) = (self.replicas.into(), false.into());
        spec["selector"]["matchLabels"][MARK] = site.mark.into();
        spec["template"]["metadata"]["labels"][MARK] = site.mark.into();
        let object = ObjectRef { name: format!("{}-{}", original.name, site.mark), ..original };
        // The copy omits the original's labels and owner references, so that no operator adopts it.
        let manifest = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": object.name }, "spec": spec });
        let (creation, undo) = create(site, &object, &manifest, self.within);
        let ready = ApiAction::AwaitReady { objects: vec![object.clone()], within: self.within };
        let checks = vec![exists(site, &object)];
        Ok(Injection {
            undo: vec![undo],
            actions: vec![creation, ready.into()],
            checks,
            ..Injection::default()
        })
    }

    fn slow_down(&self, site: &Site<'_>, number: usize, pod: &Pod) -> Option<(String, Injection)> {
        let node = pod.state.node.clone()?;
        let container = pod.containers.first()?;
        let inside =
            |action| NodeAction::InContainer { container: container.clone(), action: Box::new(action) };
        let tag = format!("{}-{number}", site.tag);
        let rule = SlowRule {
            tag: tag.clone(),
            peers: Vec::new(),
            ports: vec![self.port],
            delay: self.delay,
            jitter: Span::default(),
            loss: Percent(0),
            bandwidth: None,
        };
        let life = Span(self.duration.0 + DEADLINE_GRACE.saturating_mul(2));
        let address = SocketAddr::new(pod.state.ip.as_ref()?.parse().ok()?, self.port);
        let late = self.is_late(&node, &pod.state.name, address);
        let injection = Injection {
            undo: all([inside(NodeAction::SlowRemove { tag })]),
            actions: all([inside(NodeAction::SlowAdd { rule, life, seed: site.seed, by: None })]),
            checks: vec![late],
            ..Injection::default()
        };
        Some((node, injection))
    }

    fn is_late(&self, node: &str, pod: &str, address: SocketAddr) -> EvidenceCheck {
        let delay = self.delay;
        let shows = move |_: Option<&Reading>, now: &Reading| match now.report.round_trips.first() {
            Some(shortest) if *shortest >= delay => Evaluation::Met(String::new()),
            Some(shortest) => {
                Evaluation::Unmet(format!("a handshake took only {}", humanize::duration(shortest.0)))
            }
            None => Evaluation::Unmet(format!(
                "no response from {address}; check that `port` is the container port"
            )),
        };
        EvidenceCheck {
            node: node.to_owned(),
            check: format!("handshakes with {pod} take at least {delay}"),
            read: NodeAction::RoundTrips { to: address.to_string(), times: 2 }.into(),
            within: IMMEDIATE_TIMEOUT.min(self.duration.0 / 2).max(Duration::from_secs(1)),
            is_outcome: false,
            compare: Compare::Nothing,
            shows: Arc::new(shows),
        }
    }
}

impl Fault for CloneStep {
    fn duration(&self) -> Option<Span> {
        Some(self.duration)
    }

    fn needs_real(&self) -> Option<&'static str> {
        Some(super::OBJECTS)
    }

    fn set_up(&self) -> Span {
        self.within
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::Objects]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::SlowNetwork]
    }

    fn describe(&self, _nodes: &str) -> String {
        let CloneStep { deployment, port, delay, duration, .. } = self;
        format!("a copy of Deployment {deployment} with a delay of {delay} on port {port} for {duration}")
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        let is_named =
            self.deployment.split_once('/').is_some_and(|(space, name)| is_name(space) && is_name(name));
        reject_if(!is_named, ".deployment", "must have the form NAMESPACE/NAME, for example shop/web");
        reject_if(self.replicas == 0, ".replicas", "must be at least 1");
        reject_if(self.delay.0.is_zero(), ".delay", "must be longer than 0 s");
        let message = format!("must be at most {LONGEST_DELAY}, because TCP retransmits a slower handshake");
        reject_if(self.delay > LONGEST_DELAY, ".delay", &message);
        reject_if(self.within.0.is_zero(), ".within", "must be longer than 0 s");
    }

    fn phases(&self) -> u32 {
        2
    }

    fn reads(&self, site: &Site<'_>) -> Vec<ApiAction> {
        let object = self.original();
        if site.phase == 0 {
            return vec![ApiAction::Get { object, part: Part::Whole }];
        }
        let namespace = object.namespace.unwrap_or_default();
        let selector = Some(format!("{MARK}={}", site.mark));
        vec![ApiAction::Pods { of: Some(PodSelector { namespace, selector, ..PodSelector::default() }) }]
    }

    fn build_injections(&self, site: &Site<'_>) -> Result<Vec<(String, Injection)>, InjectionError> {
        if site.phase == 0 {
            return Ok(vec![(site.node.to_owned(), self.copy(site)?)]);
        }
        let pods = site.first_report()?.pods.iter().enumerate();
        let slowed: Option<Vec<_>> = pods.map(|(number, pod)| self.slow_down(site, number, pod)).collect();
        slowed.filter(|all| !all.is_empty()).ok_or(InjectionError::CloneStopped)
    }
}

//! Finds the objects and pods of the user's application in a plan.

use super::Plan;
use crate::{
    cluster::{
        application::Scope,
        client::Client,
        objects::{ObjectRef, PodSelector},
    },
    faults::{Step, Target},
    streams::{Namespaced, Settings, StreamSpec},
    suite::SetupStep,
};

/// The maximum number of replicas when echo pods are spread over all workers.
const SPREAD_WORKERS: u32 = 20;

impl Plan {
    /// The leading setup steps, which all experiments of a session share.
    pub fn shared_setup(&self) -> &[SetupStep] {
        self.app.as_ref().and_then(|app| self.setup.get(..app.setup)).unwrap_or_default()
    }

    fn app_streams(&self) -> impl Iterator<Item = (&String, &StreamSpec)> {
        self.declared
            .iter()
            .filter(|(name, _)| self.app.as_ref().is_some_and(|app| app.streams.contains(name)))
    }

    /// The part of [`Plan::application`] that comes from [`Plan::app`].
    pub fn app_scope(&self) -> Scope {
        let declared = self.app_streams().map(|(name, stream)| (name.clone(), stream.clone())).collect();
        Plan { setup: self.shared_setup().to_vec(), declared, ..Plan::default() }.application()
    }

    /// The pods in which the streams of [`Plan::app`] run commands.
    pub fn app_clients(&self) -> Scope {
        let pods = self.app_streams().filter_map(|(_, stream)| Some(stream.exec.as_ref()?.pods.clone()));
        Scope { pods: pods.collect(), ..Scope::default() }
    }

    /// Raises the number of echo pods to one per worker if a fault must affect both them and [`Plan::app`].
    pub fn spread_workload(&mut self, workers: usize) {
        let is_aimed = |step: &Step| matches!(step.on(), Some(Target::WorkloadNode | Target::WorkloadZone));
        if self.app.is_some() && self.steps.iter().any(is_aimed) {
            let expected = u32::try_from(workers).unwrap_or(u32::MAX).min(SPREAD_WORKERS);
            self.workload.replicas = self.workload.replicas.max(expected);
        }
    }

    /// The objects that the setup applies, and those that streams and steps refer to. The plan's manifests
    /// must already be loaded.
    pub fn application(&self) -> Scope {
        let mut scope = Scope::default();
        for step in &self.setup {
            let SetupStep::Apply(apply) = step else { continue };
            let manifests = apply.manifests().into_iter();
            scope.objects.extend(manifests.map(|one| ObjectRef::of_manifest(one, Some(apply.namespace()))));
            scope
                .releases
                .extend(apply.helm.iter().map(|helm| (apply.namespace().to_owned(), helm.release.clone())));
        }
        self.steps.iter().for_each(|step| add_step(&mut scope, step));
        let selectors = self.proxied().into_iter().filter(|client| matches!(client, Client::Pods(_)));
        scope.pods.extend(selectors.filter_map(Client::pods));
        self.declared.values().filter_map(StreamSpec::settings).for_each(|one| add_stream(&mut scope, one));
        scope
    }
}

fn add_step(scope: &mut Scope, step: &Step) {
    if let Some(Target::NodeOf(pods)) = step.on() {
        scope.pods.insert(pods.clone());
    }
    match step {
        Step::Patch(patch) => scope.objects.extend([patch.object.clone()]),
        Step::Scale(scale) => scope.objects.extend([scale.object.clone()]),
        Step::Delete(delete) => scope.objects.extend([delete.object.clone()]),
        Step::KillPods(kill) => scope.pods.extend(kill.of.clone()),
        Step::Drain(drain) => scope.pods.extend(drain.of.clone()),
        Step::Clone(clone) => {
            let named = clone.deployment.split_once('/');
            scope.objects.extend(
                named.map(|(namespace, name)| ObjectRef::namespaced(namespace, "Deployment.apps", name)),
            );
        }
        // The objects of an `apply` step are the fault, not the application. The remaining steps act on nodes
        // or on echo pods.
        _ => {}
    }
}

fn add_stream(scope: &mut Scope, settings: Settings<'_>) {
    let mut add_target = |service: &Option<Namespaced>, pods: &Option<PodSelector>| {
        scope
            .objects
            .extend(service.iter().map(|one| ObjectRef::namespaced(&one.namespace, "Service", &one.name)));
        scope.pods.extend(pods.clone());
    };
    match settings {
        Settings::Http(http) => add_target(&http.service, &http.pods),
        Settings::Tcp(tcp) => add_target(&tcp.service, &tcp.pods),
        Settings::Grpc(grpc) => add_target(&grpc.service, &grpc.pods),
        Settings::Exec(exec) => scope.pods.extend([exec.pods.clone()]),
        Settings::ObjectState(state) => scope.objects.extend([state.of.clone()]),
        Settings::ReadyPods(pods) => scope.pods.extend([pods.of()]),
        Settings::Lease(lease) => {
            scope.pods.insert(PodSelector { holder_of: Some(lease.0.to_string()), ..PodSelector::default() });
        }
        Settings::Reconcile(reconcile) => scope.objects.extend([reconcile.object.clone()]),
        Settings::Write(write) => scope.objects.extend([write.0.clone()]),
        Settings::Dns(_) | Settings::Token(_) | Settings::OnWorkers(_) | Settings::CleanUp(_) => {}
    }
}

mod chart;
mod objects;

pub use objects::Apply;
use objects::DesiredObject;
pub(super) use objects::{create, exists};
use serde_json::Value;

use super::{
    Effect, Fault, Injection, InjectionError, Site, all,
    manifests::{check_manifest, header, needs_back_end},
};
use crate::{
    actions::{ApiAction, Helm, Release},
    cluster::objects::{ObjectRef, is_name},
    credentials::REDACTED_VALUES_MESSAGE,
    time::Span,
};

impl Fault for Apply {
    fn duration(&self) -> Option<Span> {
        self.duration
    }

    fn set_up(&self) -> Span {
        self.within
    }

    fn effects(&self) -> Vec<Effect> {
        Effect::Objects.with(&self.effects)
    }

    fn needs_real(&self) -> Option<&'static str> {
        Some(super::OBJECTS)
    }

    fn describe(&self, _nodes: &str) -> String {
        let inline = self.objects.iter().map(|manifest| ObjectRef::of_manifest(manifest, None).to_string());
        let chart = self.helm.iter().map(|helm| format!("the chart {}", helm.chart));
        let sources: Vec<String> =
            self.files.iter().chain(&self.kustomize).cloned().chain(chart).chain(inline).collect();
        format!("{} applied{}", sources.join(", "), super::duration_suffix(self.duration))
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        let nothing = self.files.is_empty()
            && self.objects.is_empty()
            && self.kustomize.is_none()
            && self.helm.is_none();
        reject_if(nothing, "", "needs at least one of `files`, `objects`, `kustomize` and `helm`");
        reject_if(self.within.0.is_zero(), ".within", "must be longer than 0 s");
        reject_if(!is_name(self.namespace()), ".namespace", "is not a valid namespace name");
        reject_if(
            self.helm.as_ref().is_some_and(|helm| !Release::is_name(&helm.release)),
            ".helm.release",
            "must have at most 53 lower-case letters, digits, `-` and `.`",
        );
        reject_if(
            self.helm.iter().flat_map(|helm| helm.set.values()).any(|value| value == Helm::HIDDEN),
            ".helm.set",
            REDACTED_VALUES_MESSAGE,
        );
        for (n, awaited) in self.until.iter().enumerate() {
            let is_status = |text: &str| ["true", "false", "unknown"].contains(&&*text.to_lowercase());
            reject_if(
                awaited.condition().is_some_and(|(kind, status)| kind.is_empty() || !is_status(status)),
                &format!(".until[{n}].condition"),
                "must be a condition type, for example `Available` or `Degraded=False`",
            );
        }
        for (n, manifest) in self.objects.iter().enumerate() {
            if let Err(error) = check_manifest(manifest) {
                reject_if(true, &format!(".objects[{n}]"), &error.to_string());
            }
        }
    }

    fn phases(&self) -> u32 {
        if self.helm.is_some() { chart::PHASES } else { 1 }
    }

    fn reads(&self, site: &Site<'_>) -> Vec<ApiAction> {
        let find = |manifest: &Value| ApiAction::Find {
            // Objects that the first phase created are not compared again.
            manifest: if site.phase == 0 || needs_back_end(manifest) {
                manifest.clone()
            } else {
                header(manifest)
            },
            namespace: self.namespace().to_owned(),
        };
        let render = chart::Chart::of(self).map(|chart| chart.read(site));
        self.own_manifests().into_iter().map(find).chain(render).collect()
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let found = site.found.iter().map(|report| &report.found);
        let own: Vec<DesiredObject<'_>> = self.own_manifests().into_iter().zip(found).collect();
        let mut injection = match chart::Chart::of(self) {
            Some(chart) => chart.injection(site, &own)?,
            None => self.application(site, &own)?,
        };
        if !self.until.is_empty() && site.phase + 1 == self.phases() {
            let awaited = self.until.clone();
            injection.actions.extend(all([ApiAction::AwaitConditions { awaited, within: self.within }]));
        }
        Ok(injection)
    }
}

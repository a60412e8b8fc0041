//! Applies a Helm chart in three phases: its prerequisites, the release, and objects that depend on the
//! release.
//!
//! Helm never deletes a release's namespace or the CRDs in `crds/`, so recoup creates them itself and records
//! an undo for each. See <https://helm.sh/docs/chart_best_practices/custom_resource_definitions/>.

use serde_json::Value;

use super::objects::{Apply, DesiredObject, crds_of, evidence};
use crate::{
    actions::{ApiAction, ChartPart, Helm, MARK, Release, Rendered},
    cluster::objects::ObjectRef,
    faults::{
        Injection, InjectionError, Site, all,
        manifests::{hook_events, is_installed, needs_back_end},
    },
};

/// One phase for each [`ChartPart`].
pub(super) const PHASES: u32 = 3;
/// Objects of these kinds may exist although the application has never been installed.
const SHARED_KINDS: [&str; 2] = ["Namespace", "CustomResourceDefinition"];

pub(super) struct Chart<'a> {
    apply: &'a Apply,
    helm: &'a Helm,
    release: Release,
}

fn part(site: &Site<'_>) -> ChartPart {
    match site.phase {
        0 => ChartPart::Prerequisites,
        1 => ChartPart::Templates,
        _ => ChartPart::Installed,
    }
}

fn is_hook((manifest, _): &DesiredObject<'_>) -> bool {
    !hook_events(manifest).is_empty()
}

impl Chart<'_> {
    pub fn of(apply: &Apply) -> Option<Chart<'_>> {
        Some(Chart { apply, helm: apply.helm.as_ref()?, release: apply.release()? })
    }

    /// Renders the chart for the current phase. This must be the last read of the phase.
    pub fn read(&self, site: &Site<'_>) -> ApiAction {
        ApiAction::Render {
            helm: Box::new(self.helm.clone()),
            release: self.release.clone(),
            part: part(site),
        }
    }

    /// Builds the injection of the current phase. `own` holds the step's manifests that are not in the chart.
    pub fn injection(&self, site: &Site<'_>, own: &[DesiredObject<'_>]) -> Result<Injection, InjectionError> {
        let rendered = &site.found.last().ok_or(InjectionError::MissingReads)?.rendered;
        let mut of_chart: Vec<DesiredObject<'_>> =
            rendered.manifests.iter().map(|(manifest, found)| (manifest, found)).collect();
        let (late, early): (Vec<DesiredObject<'_>>, Vec<DesiredObject<'_>>) =
            own.iter().copied().partition(|one| needs_back_end(one.0));
        match part(site) {
            ChartPart::Prerequisites => {
                let named = |one: &DesiredObject<'_>| ObjectRef::of_manifest(one.0, None);
                of_chart.retain(|one| {
                    one.1.now.is_none() && !early.iter().any(|other| named(other) == named(one))
                });
                let desired = [of_chart, early].concat();
                let mut injection = self.apply.creation(site, &desired)?;
                // The CRDs must be established before Helm looks up their kinds.
                let definitions = desired.iter().filter(|one| one.0["kind"] == "CustomResourceDefinition");
                let objects = definitions.map(named).collect();
                injection.actions.extend(all([ApiAction::AwaitReady { objects, within: self.apply.within }]));
                Ok(injection)
            }
            ChartPart::Templates => self.installation(site, rendered, of_chart),
            ChartPart::Installed => {
                let mut injection = self.apply.creation(site, &late)?;
                let crds = crds_of(&of_chart);
                for one in &of_chart {
                    injection.checks.extend(evidence(site, &self.apply.object(*one, &crds)?, one.0));
                }
                injection.actions.extend(self.apply.readiness(&[&of_chart, own].concat())?);
                Ok(injection)
            }
        }
    }

    fn installation(
        &self,
        site: &Site<'_>,
        rendered: &Rendered,
        mut desired: Vec<DesiredObject<'_>>,
    ) -> Result<Injection, InjectionError> {
        let Chart { apply, helm, release } = self;
        let with_hooks = helm.hooks != Some(false) && !rendered.has_release;
        let runs = |event: &String| with_hooks && (event.ends_with("-install") || event.ends_with("-delete"));
        desired.retain(|one| !is_hook(one) || hook_events(one.0).iter().any(runs));
        if rendered.has_release {
            let lacking = desired.iter().find(|(_, found)| found.now.is_none());
            let used = match lacking {
                Some((manifest, _)) => Err(InjectionError::NotFound(ObjectRef::of_manifest(manifest, None))),
                None => apply.application(site, &desired),
            };
            return used.map_err(|source| InjectionError::ReleaseExists {
                release: release.clone(),
                source: Box::new(source),
            });
        }
        // Helm would reject, adopt or replace an existing object, and delete it on uninstall.
        let is_taken = |one: &DesiredObject<'_>| {
            let is_prepared = |now: &Value| {
                release.owns(now) && !is_hook(one) && now["metadata"]["labels"][MARK] == site.mark
            };
            one.1.now.as_ref().is_some_and(|now| !is_prepared(now))
        };
        let crds = crds_of(&desired);
        let needs_own_kind =
            |one: &DesiredObject<'_>| one.1.namespaced.is_none() && apply.object(*one, &crds).is_ok();
        if desired.iter().any(|one| is_taken(one) || rendered.refusal.is_some() && needs_own_kind(one)) {
            // An install hook, such as a migration, is meant for an application that has never run.
            let is_live = desired
                .iter()
                .any(|one| is_taken(one) && !SHARED_KINDS.iter().any(|kind| one.0["kind"] == *kind));
            desired.retain(|one| is_installed(one.0) && !(is_live && is_hook(one)));
            return apply.application(site, &desired);
        }
        if let Some(refusal) = &rendered.refusal {
            return Err(InjectionError::HelmRejected { output: refusal.clone() });
        }
        // A hook's kind may still be unknown, because an earlier hook installs its CRD.
        let object = |one: &DesiredObject<'_>| apply.object(*one, &crds).ok();
        let objects = desired.iter().filter(|one| one.1.now.is_none()).filter_map(object).collect();
        let hooks = desired.iter().filter(|one| is_hook(one)).filter_map(object).collect();
        let helm = Box::new(Helm::clone(helm));
        let mark = site.mark.to_owned();
        Ok(Injection {
            undo: all([ApiAction::Uninstall {
                release: release.clone(),
                mark: mark.clone(),
                objects,
                with_hooks,
            }]),
            actions: all([ApiAction::Install {
                helm,
                release: release.clone(),
                mark,
                hooks,
                within: apply.within,
            }]),
            ..Injection::default()
        })
    }
}

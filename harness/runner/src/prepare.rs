//! Makes plans ready to run, before a cluster is touched. These functions block, so call them outside of a runtime.

use std::ops::Deref;

use recoup_clusters::{
    ClusterRequest, Profile,
    kind::find_release,
    manifests::{self, ManifestError, Programs, check_paths},
    select::ClusterOption,
};
use recoup_engine::{profile_of_file, requirements::profile_lacks, runtime};
use recoup_model::{
    cluster::accepted_risks::AcceptedRisk,
    faults::{Apply, Step},
    plan::Plan,
    streams::allow_commands,
    suite::{SetupStep, is_kind_config},
};

use crate::{error::RunnerError, options::Options};

/// An immutable plan that passed all consent checks, and whose files have been loaded.
#[derive(Clone, Debug)]
pub struct Prepared(pub(crate) Plan);

impl Deref for Prepared {
    type Target = Plan;

    fn deref(&self) -> &Plan {
        &self.0
    }
}

impl Prepared {
    /// Returns mutable copies of the plans, which must be prepared again before they can run.
    pub fn plans(all: &[Prepared]) -> Vec<Plan> {
        all.iter().map(|plan| plan.0.clone()).collect()
    }
}

impl Options {
    /// Applies the options, such as `--profile`, `--setup` and `--app`, to the plans.
    fn adapt(&self, plans: &mut [Plan]) -> Result<(), RunnerError> {
        let profile =
            self.settings.kind_config.as_deref().map(profile_of_file).or_else(|| self.profile.clone());
        let applies = self.setup.iter().map(|file| Apply::of_files(vec![file.display().to_string()]));
        let setup = applies.map(|apply| SetupStep::Apply(Box::new(apply))).collect();
        let mut given = [Plan { id: "--setup".to_owned(), setup, ..Plan::default() }];
        read_manifests(&mut given, false)?;
        let mut app = self.app.clone();
        if let Some(app) = &mut app {
            // The application may depend on the `--setup` manifests, so they stay installed as long as it
            // does.
            given[0].setup.append(&mut app.spec.setup);
            if self.consent.programs {
                // Render only once, because a chart may render differently each time.
                given[0].id.clone_from(&app.metadata.name);
                read_manifests(&mut given, true)?;
            }
            app.spec.setup.append(&mut given[0].setup);
        }
        for plan in plans {
            match &profile {
                Some(profile) => plan.profile.clone_from(profile),
                None if self.add_nodes || !is_kind_config(&plan.profile) => {}
                None => check_nodes(plan)?,
            }
            plan.state.strict = self.strict;
            plan.allows_node_loss |= plan.is_named || self.consent.node_loss;
            plan.allows_no_workers |= plan.is_named || self.consent.no_workers;
            plan.allows_api_outage |= plan.is_named || self.consent.api_outage;
            plan.allows_drain |= plan.is_named || self.consent.drain;
            plan.allows_pods |= plan.is_named || self.existing.pods.is_some();
            plan.allows_full_failover |= self.consent.full_failover;
            plan.accepted_risks.clone_from(&self.accepted_risks);
            plan.accepted_risks.extend(self.consent.empty_dirs.then(AcceptedRisk::any_empty_dir));
            plan.state.known_issues.clone_from(&self.known_issues);
            plan.setup.splice(..0, given[0].setup.clone());
            app.iter()
                .try_for_each(|app| app.add_to_plan(plan))
                .map_err(|error| RunnerError::Incompatible(error.to_string()))?;
        }
        Ok(())
    }

    /// Applies the options to the plans, checks consent, and loads the files that the plans refer to.
    /// Preserves their order.
    pub fn prepare(&self, mut plans: Vec<Plan>) -> Result<Vec<Prepared>, RunnerError> {
        self.check()?;
        self.adapt(&mut plans)?;
        let creates = !self.settings.adopt && self.cluster != ClusterOption::Sim;
        // A kind configuration that the user passed explicitly is trusted.
        if creates && self.settings.kind_config.is_none() {
            let mut profiles = plans.chunk_by(|a, b| a.profile == b.profile);
            profiles.try_for_each(|same| self.consent.check_host_access(&same[0]))?;
        }
        self.consent.assign_drivers(&mut plans)?;
        assign_release(&mut plans, self.upgrade_to.as_deref())?;
        read_manifests(&mut plans, self.consent.programs)?;
        for plan in &mut plans {
            plan.replace_images();
            plan.remove_unserved_conversions();
            if creates {
                plan.prefer_loaded_images();
            }
        }
        Ok(plans.into_iter().map(Prepared).collect())
    }

    /// Prepares and orders all plans of a run.
    ///
    /// Plans are grouped by profile, because switching clusters takes minutes. Repetitions run in rounds (A
    /// B, A B), so that drift in the host's performance does not look like a difference between experiments.
    pub fn schedule(&self, plans: Vec<Plan>) -> Result<Vec<Prepared>, RunnerError> {
        let mut plans = self.prepare(plans)?;
        let order: Vec<String> = plans.iter().map(|plan| plan.profile.clone()).collect();
        plans.sort_by_key(|plan| order.iter().position(|profile| *profile == plan.profile));
        let profiles = plans.chunk_by(|a, b| a.profile == b.profile);
        self.check_names(profiles.clone().map(|same| &*same[0]))?;
        let mut scheduled = Vec::new();
        for of_profile in profiles {
            for trial in 1..=self.repeat.unwrap_or(1) {
                scheduled.extend(of_profile.iter().map(|plan| Prepared(Plan { trial, ..plan.0.clone() })));
            }
        }
        Ok(scheduled)
    }

    /// Rejects experiments that need different clusters under one name.
    fn check_names<'a>(&self, plans: impl Iterator<Item = &'a Plan>) -> Result<(), RunnerError> {
        let mut earlier: Vec<(&Plan, ClusterRequest)> = Vec::new();
        for plan in plans {
            let requested = ClusterRequest::of(Profile::load(&plan.profile)?, self.settings.name.clone());
            let clash = earlier.iter().find(|(_, other)| {
                other.name == requested.name && !other.profile.is_same_as(&requested.profile)
            });
            if let Some((first, _)) = clash
                && self.existing.context().is_none()
            {
                let named_by = match self.settings.name {
                    Some(_) if self.settings.adopt => "--adopt".to_owned(),
                    Some(_) => "--name".to_owned(),
                    None => format!("`name: {}`", requested.name),
                };
                let profiles = format!(
                    "{} runs on profile {}, {} on {}",
                    first.id, first.profile, plan.id, plan.profile
                );
                return Err(RunnerError::TwoClusters { named_by, profiles });
            }
            earlier.push((plan, requested));
        }
        Ok(())
    }

    /// Returns the plans as a run would use them, for display only. Their files are validated. Steps that
    /// need consent are not validated, instead of being rejected.
    pub fn dry_run(&self, mut plans: Vec<Plan>) -> Result<Vec<Plan>, RunnerError> {
        self.adapt(&mut plans)?;
        match self.consent.assign_drivers(&mut plans) {
            Err(RunnerError::Driver { .. }) => {}
            assigned => assigned?,
        }
        if let Some(release) = &self.upgrade_to
            && !release.is_empty()
        {
            upgrade_to(&mut plans, release);
        }
        if self.consent.programs {
            return read_manifests(&mut plans, true).map(|()| plans);
        }
        let mut copies = plans.clone();
        for plan in &mut copies {
            plan.setup.retain(|step| step.process().is_none());
        }
        for apply in copies.iter_mut().flat_map(Plan::applies_mut) {
            check_paths(apply).map_err(ManifestError::from)?;
            apply.helm = None;
            apply.kustomize = None;
            apply.loaded = apply.files.is_empty().then(Vec::new);
        }
        read_manifests(&mut copies, false).map(|()| plans)
    }
}

/// Rejects a suite whose own kind configuration has too few nodes. This is an error in the suite, so the
/// experiment is not merely skipped.
fn check_nodes(plan @ Plan { id, profile, .. }: &Plan) -> Result<(), RunnerError> {
    match &profile_lacks(plan, &Profile::load(profile)?)[..] {
        [] => Ok(()),
        lacks => Err(RunnerError::Incompatible(format!(
            "{id} cannot run on profile {profile:?}: {}",
            recoup_model::result::Reason::join(lacks)
        ))),
    }
}

/// Reads or renders what the plans apply.
fn read_manifests(plans: &mut [Plan], allow_programs: bool) -> Result<(), RunnerError> {
    let programs = if allow_programs { Programs::Allowed } else { Programs::Denied };
    let runtime = runtime::real_time()?;
    for plan in plans {
        if allow_programs {
            allow_commands(&mut plan.declared);
        }
        runtime.block_on(manifests::load(plan, programs))?;
    }
    Ok(())
}

/// Finds the node image to upgrade to, if a plan needs one. Without a release, upgrade plans are skipped when
/// they run.
pub fn assign_release(plans: &mut [Plan], requested: Option<&str>) -> Result<(), RunnerError> {
    if let Some(requested) =
        requested.filter(|requested| !requested.is_empty() && plans.iter().any(Plan::lacks_release))
    {
        upgrade_to(
            plans,
            &runtime::real_time()?.block_on(find_release(requested)).map_err(RunnerError::Release)?,
        );
    }
    Ok(())
}

fn upgrade_to(plans: &mut [Plan], release: &str) {
    for step in plans.iter_mut().flat_map(|plan| &mut plan.steps) {
        if let Step::Upgrade(upgrade) = step {
            upgrade.to = Some(release.to_owned());
        }
    }
}

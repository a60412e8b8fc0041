//! Chooses from the seed which experiment to kill, and when.

use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::{RngExt as _, SeedableRng, rngs::StdRng};
use recoup_clusters::Cluster;
use recoup_engine::{FLAGS_LIFE, requirements::cluster_lacks};
use recoup_model::{
    faults::{Effect, Step},
    plan::{Plan, builtin::SUITES, from_suite::load},
};

/// The soak's own experiments, for faults that all built-in suites hold for too long.
const OWN: [(&str, &str); 1] = [("soak/short", include_str!("short.yaml"))];
/// Experiments with longer faults are skipped, because they would only slow the soak test down.
const LONGEST_HOLD_S: f64 = 60.0;
/// Extra time after the last step, which covers the undo and a little more.
const AFTER_S: f64 = 7.0;
/// Candidate baseline lengths; the shortest that the fastest probe's rate allows is used. No verdict is needed, but a
/// baseline restarts if no cluster change completes during it.
const BASELINES: [&str; 2] = ["5s", "10s"];

/// An experiment and the suite file that defines it.
pub struct Candidate {
    /// The plan, with its short baseline.
    pub plan: Plan,
    /// The suite file's text.
    pub text: String,
}

impl Candidate {
    /// Whether the nodes undo every fault by themselves. Changes to API objects need the reaper or `recoup heal`.
    pub fn has_only_node_faults(&self) -> bool {
        use Effect::{Cordoned, Drained, Objects, RequestLoad};
        !self
            .plan
            .steps
            .iter()
            .any(|step| step.has(|effect| matches!(effect, RequestLoad | Objects | Cordoned | Drained)))
    }

    /// How long faults may remain on nodes, excluding the grace period of their deadlines.
    pub fn pending_for(&self) -> Duration {
        let duration = self.plan.steps.iter().map(pending_for).max().unwrap_or_default();
        // Flags may be changed in addition to the faults, and are kept for longer.
        if self.plan.flags.is_empty() { duration } else { duration.max(FLAGS_LIFE) }
    }
}

fn pending_for(step: &Step) -> Duration {
    step.duration().unwrap_or_default().0 + step.fault().set_up().0
}

/// What to do to one run.
pub struct Choice {
    /// Index of the experiment.
    pub index: usize,
    /// The run's seed.
    pub seed: u64,
    /// When to kill the run, as a fraction of its length from 0 to 1.
    pub share: f64,
}

/// The profile's short built-in experiments and the soak test's own, each as a separate suite file.
///
/// # Errors
/// If a suite cannot be shortened.
pub fn candidates(profile: &str, only: &str) -> Result<Vec<Candidate>> {
    let mut found = Vec::new();
    for (name, text) in SUITES.iter().chain(&OWN) {
        let file = format!("{name}.yaml");
        for plan in load(&file, text).unwrap_or_default() {
            let holds = plan.steps.iter().filter_map(Step::duration).map(|duration| duration.0.as_secs_f64());
            if plan.profile != profile
                || !plan.id.starts_with(only)
                || holds.fold(0.0, f64::max) > LONGEST_HOLD_S
            {
                continue;
            }
            let short = BASELINES.iter().find_map(|baseline| {
                let text = single_variant(text, &plan.id, baseline);
                let plans = load(&file, &text).ok()?;
                (plans.len() == 1).then_some(())?;
                Some(Candidate { plan: plans.into_iter().find(|one| one.id == plan.id)?, text })
            });
            found.push(short.with_context(|| format!("{}: no suite file with a short baseline", plan.id))?);
        }
    }
    Ok(found)
}

/// Keeps the candidates that the cluster supports, and reports the others.
pub fn supported(mut candidates: Vec<Candidate>, cluster: &dyn Cluster) -> Vec<Candidate> {
    candidates.retain(|one| {
        let lacks = cluster_lacks(&one.plan, cluster);
        if !lacks.is_empty() {
            eprintln!("skipping {}: {}", one.plan.id, recoup_model::result::Reason::join(&lacks));
        }
        lacks.is_empty()
    });
    candidates
}

/// Reduces the suite to one variant. Edits the text, because untyped YAML parses a key such as `on` as a boolean.
fn single_variant(suite: &str, id: &str, baseline: &str) -> String {
    // A single variant called `default` adds nothing to the id.
    let variant = id.split('/').nth(2).unwrap_or("default");
    let mut text = String::new();
    let mut listed = false;
    let mut kept = true;
    for line in suite.lines() {
        let indented = line.len() - line.trim_start().len();
        let empty = line.trim().is_empty() || line.trim_start().starts_with('#');
        if !empty && indented <= 2 {
            listed = line.trim_end() == "  variants:";
            kept = true;
        }
        if listed && let Some(name) = line.strip_prefix("    - name: ") {
            kept = name.trim() == variant;
        }
        if kept && !line.starts_with("  baseline:") {
            text += line;
            text.push('\n');
        }
        if line.trim_end() == "spec:" {
            text += &format!("  baseline: {baseline}\n");
        }
    }
    text
}

/// The choice for one kill. It depends only on the seed and the kill's number, so that a soak can be resumed.
pub fn choose(seed: u64, kill: u64, of: usize) -> Choice {
    let mut rng = StdRng::seed_from_u64(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ kill);
    Choice { index: rng.random_range(0..of), seed: rng.random_range(1..1_000_000), share: rng.random() }
}

/// How long the plan takes from its baseline to a little after its last undo, in seconds.
pub fn length(plan: &Plan) -> f64 {
    let mut at = plan.baseline.0.as_secs_f64();
    let mut end = at;
    for step in &plan.steps {
        at += step.fault().delays_next().0.as_secs_f64();
        end = at.max(end).max(at + step.duration().unwrap_or_default().0.as_secs_f64());
    }
    end + AFTER_S
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Every new kind of step needs a candidate. If no suite is short enough, add one to short.yaml.
    #[test]
    fn every_kind_of_fault_is_covered() {
        let schema = schemars::schema_for!(Step).to_value();
        let kinds = schema["oneOf"].as_array().expect("a kind each");
        let mut kinds: BTreeSet<&str> =
            kinds.iter().map(|kind| kind["required"][0].as_str().expect("its key")).collect();
        let without_undo = ["wait", "waitFor", "operation", "slowRequests"];
        let need_application = ["clone", "delete", "drain", "exercise"];
        assert!(without_undo.iter().chain(&need_application).all(|kind| kinds.remove(kind)), "{kinds:?}");
        assert!(kinds.contains("signal"), "{kinds:?}");
        let found = candidates("ha", "").expect("some");
        let steps = found.iter().flat_map(|one| &one.plan.steps);
        let met: BTreeSet<&str> = steps.map(Step::key).filter(|key| *key != "wait").collect();
        assert_eq!(met, kinds);
    }

    #[test]
    fn soak_experiments_are_selected_by_name_and_short() {
        let found = candidates("ha", "soak/").expect("some");
        let ids: Vec<&str> = found.iter().map(|one| one.plan.id.as_str()).collect();
        let variants = ["unit", "drop", "pause", "stop", "isolate", "cordon", "drain", "services", "load"];
        assert_eq!(ids, variants.map(|variant| format!("soak/short/{variant}")));
        assert!(found.iter().all(|one| length(&one.plan) <= 35.0 || one.plan.id == "soak/short/services"));
        assert!(candidates("single", "soak/").expect("none").is_empty());
    }

    #[test]
    fn the_wait_covers_the_node_deadline_of_every_fault() {
        let found = candidates("ha", "").expect("some");
        let armed = |id: &str| {
            let one = found.iter().find(|one| one.plan.id == id).unwrap_or_else(|| panic!("no {id}"));
            one.pending_for().as_secs()
        };
        assert_eq!((armed("soak/short/unit"), armed("soak/short/load")), (20, 20 + 90));
        // This experiment's flags outlast the deadline of its fault.
        assert_eq!(armed("etcd/full-disk"), FLAGS_LIFE.as_secs());
        let full = found.iter().find(|one| one.plan.id == "etcd/full-disk").expect("it is short");
        assert_eq!(full.plan.steps.iter().map(pending_for).max(), Some(Duration::from_secs(20 + 120)));
    }

    #[test]
    fn each_candidate_is_one_experiment_with_the_same_steps_and_a_short_baseline() {
        let mut plans = recoup_model::plan::builtin::with_unsafe().expect("they are fine");
        for (name, text) in OWN {
            plans.extend(load(name, text).expect("it loads"));
        }
        let found = candidates("ha", "").expect("some");
        assert!(found.len() > 10, "{}", found.len());
        for one in &found {
            let loaded = load("x.yaml", &one.text).expect("it loads");
            assert_eq!(loaded.len(), 1, "{}", one.plan.id);
            let original = plans.iter().find(|plan| plan.id == one.plan.id).expect("it is there");
            assert_eq!(one.plan.steps, original.steps);
            // Some suites have a baseline below the shortest candidate length.
            assert!(
                one.plan.baseline.0 <= original.baseline.0.max(Duration::from_secs(5))
                    && length(&one.plan) > AFTER_S
            );
        }
    }

    #[test]
    fn a_choice_depends_on_seed_and_number_alone() {
        let of = |seed, kill| {
            let choice = choose(seed, kill, 20);
            (choice.index, choice.seed, choice.share.to_bits())
        };
        assert_eq!(of(1, 7), of(1, 7));
        assert_ne!(of(1, 7), of(1, 8));
        assert_ne!(of(1, 7), of(2, 7));
        let shares: Vec<f64> = (0..1000).map(|kill| choose(1, kill, 20).share).collect();
        assert!(shares.iter().all(|share| (0.0..1.0).contains(share)));
        let mean = shares.iter().sum::<f64>() / 1000.0;
        assert!((0.45..0.55).contains(&mean), "{mean}");
    }
}

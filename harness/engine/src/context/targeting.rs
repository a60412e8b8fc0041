//! The state from which steps choose their target nodes and pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, OnceLock},
};

use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};
use recoup_model::{
    actions::{ApiAction, ApiReport},
    cluster::objects::ObjectRef,
    faults::{Step, Target},
    schedule::{ChosenNode, Slot},
    trials::seed::step_seed,
};

use crate::sync::lock;

/// The random choices of an experiment, and the targets of its steps so far. Clones share the state.
#[derive(Clone)]
pub struct Targeting {
    seed: u64,
    rng: Arc<Mutex<StdRng>>,
    /// The target nodes, by step number.
    targets: Arc<Mutex<BTreeMap<u32, Vec<String>>>>,
    /// API responses from before the first step.
    prefetched: Arc<Mutex<Vec<(ApiAction, ApiReport)>>>,
    workloads: Arc<OnceLock<BTreeSet<ObjectRef>>>,
    chosen: Vec<ChosenNode>,
    avoided: BTreeSet<String>,
}

impl Targeting {
    /// Creates the state for an experiment. `seed` determines all random choices.
    pub fn new(seed: u64) -> Targeting {
        Targeting {
            seed,
            rng: Arc::new(Mutex::new(StdRng::seed_from_u64(seed))),
            targets: Arc::default(),
            prefetched: Arc::default(),
            workloads: Arc::default(),
            chosen: Vec::new(),
            avoided: BTreeSet::new(),
        }
    }

    /// Overrides the random choices with those of the schedule.
    pub fn follow(&mut self, slot: &Slot) {
        self.chosen.clone_from(&slot.chosen);
        self.avoided.clone_from(&slot.avoided);
    }

    /// Whether the guards would reject a node event on this node.
    pub fn avoids(&self, node: &str) -> bool {
        self.avoided.contains(node)
    }

    /// The node that was chosen for `target`, if any.
    pub fn chosen(&self, target: &Target) -> Option<&ChosenNode> {
        self.chosen.iter().find(|chosen| chosen.target == *target)
    }

    /// Returns a clone for the last of `steps`, with its own random number generator.
    pub(super) fn for_step(&self, steps: &[Step]) -> Targeting {
        let rng = StdRng::seed_from_u64(step_seed(self.seed, steps));
        Targeting { rng: Arc::new(Mutex::new(rng)), ..self.clone() }
    }

    /// Shuffles `items` with the step's random number generator.
    pub fn shuffle<T>(&self, items: &mut [T]) {
        items.shuffle(&mut *lock(&self.rng));
    }

    /// Returns the step's next random number.
    pub fn draw(&self) -> u64 {
        lock(&self.rng).next_u64()
    }

    pub(super) fn set_targets(&self, step: u32, nodes: Vec<String>) {
        lock(&self.targets).insert(step, nodes);
    }

    /// Returns the nodes that a step targeted.
    pub fn targets_of(&self, step: u32) -> Vec<String> {
        lock(&self.targets).get(&step).cloned().unwrap_or_default()
    }

    /// Returns the nodes that any step has targeted so far.
    pub fn all_targets(&self) -> Vec<String> {
        lock(&self.targets).values().flatten().cloned().collect()
    }

    /// Stores a response for a later step, which may run while the API is down.
    pub fn add_prefetched(&self, read: ApiAction, response: ApiReport) {
        lock(&self.prefetched).push((read, response));
    }

    /// Returns the stored response to `read`, if any.
    pub fn prefetched(&self, read: &ApiAction) -> Option<ApiReport> {
        lock(&self.prefetched).iter().find(|(stored, _)| stored == read).map(|(_, response)| response.clone())
    }

    /// Restricts `Target::WorkloadNode` to the nodes of these workloads of the application. Only the first
    /// call has an effect. Returns the workloads that apply.
    pub fn init_workloads(&self, workloads: BTreeSet<ObjectRef>) -> &BTreeSet<ObjectRef> {
        self.workloads.get_or_init(|| workloads)
    }

    /// The workloads from [`Targeting::init_workloads`]. `None` without `--app`.
    pub fn workloads(&self) -> Option<&BTreeSet<ObjectRef>> {
        self.workloads.get()
    }
}

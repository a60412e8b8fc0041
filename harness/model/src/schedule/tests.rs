use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};
use serde_json::json;

use super::*;
use crate::{
    cluster::{
        accepted_risks::{AcceptedRisk, DISRUPTION_BUDGET, ONLY_POD_WITH_VOLUME},
        function::ClusterFunction,
        risk::RiskTrigger,
        workloads::{DisruptionBudget, Replica, Workload},
    },
    plan::{
        builtin::{SUITES, builtin},
        from_suite,
    },
};

static BUILTIN: std::sync::LazyLock<Vec<Plan>> = std::sync::LazyLock::new(|| builtin().unwrap());

/// A sound cluster with the nodes `cp1`, `cp2`, ... and `w1`, `w2`, ...
#[derive(Debug)]
struct World {
    cluster: Fingerprint,
    inventory: Inventory,
    voters: Voters,
    risks: Vec<Risk>,
}

impl World {
    fn new(planes: usize, workers: usize) -> World {
        let planes = Vec::from_iter((1..=planes).map(|number| format!("cp{number}")));
        let names =
            Vec::from_iter(planes.iter().cloned().chain((1..=workers).map(|number| format!("w{number}"))));
        let nodes = Vec::from_iter(names.iter().map(|name| {
            let role = if name.starts_with('w') { "worker" } else { "controlPlane" };
            json!({"name": name, "role": role, "address": "10.0.0.1"})
        }));
        let mut fields = json!({"provider": "existing", "cpus": 2, "nodes": nodes});
        for key in
            ["cluster", "profile", "kubernetes", "etcd", "runtime", "kind", "loadBalancer", "image", "kernel"]
        {
            fields[key] = json!("");
        }
        World {
            cluster: serde_json::from_value(fields).unwrap(),
            inventory: Inventory {
                nodes: names.into_iter().map(|name| (name, true)).collect(),
                ..Inventory::default()
            },
            voters: Voters { working: planes, ..Voters::default() },
            risks: Vec::new(),
        }
    }

    fn add_database(&mut self, name: &str, nodes: &[&str]) {
        let pods =
            nodes.iter().map(|node| Replica { name: name.into(), node: (*node).into(), is_ready: true });
        let workload = Workload { pods: pods.collect(), pvcs: ["data".into()].into(), ..Workload::default() };
        self.inventory.workloads.insert(format!("StatefulSet shop/{name}"), workload);
    }

    fn add_budget(&mut self, name: &str, allowed: usize, nodes: &[&str]) {
        let budget = DisruptionBudget {
            allowed,
            nodes: nodes.iter().map(ToString::to_string).collect(),
            ..DisruptionBudget::default()
        };
        self.inventory.budgets.insert(format!("PodDisruptionBudget shop/{name}"), budget);
    }

    fn schedule(&self, plan: &Plan) -> Vec<Slot> {
        self.rotated(plan, 0)
    }

    fn rotated(&self, plan: &Plan, rotation: u64) -> Vec<Slot> {
        let protected = Some((&self.inventory, &self.voters));
        schedule(
            plan,
            &Situation {
                cluster: &self.cluster,
                risks: &self.risks,
                protected,
                inventory: Some(&self.inventory),
                rotation,
            },
        )
    }

    /// The nodes of each slot, or the reasons against it.
    fn outline(&self, plan: &Plan) -> Vec<String> {
        let describe = |slot: &Slot| match &slot.rejections[..] {
            [] => Vec::from_iter(slot.chosen.iter().map(|chosen| chosen.node.clone())).join("+"),
            all => Rejection::summarize(all).join("; "),
        };
        self.schedule(plan).iter().map(describe).collect()
    }
}

fn plan(id: &str) -> Plan {
    BUILTIN.iter().find(|plan| plan.id == id).unwrap().clone()
}

fn accept(rule: &str, object: &str) -> AcceptedRisk {
    AcceptedRisk { rule: rule.into(), object: object.into(), reason: "a test".into() }
}

fn boot_risk(nodes: &[&str]) -> Risk {
    Risk {
        trigger: RiskTrigger::Boot,
        nodes: nodes.iter().map(ToString::to_string).collect(),
        ..Risk::default()
    }
}

#[test]
fn the_own_host_stays_and_the_others_are_tested() {
    let mut world = World::new(3, 2);
    world.inventory.own_hosts = ["cp1".into(), "w1".into()].into();
    let turns = world.outline(&plan("failover/control-plane"));
    assert!(
        turns[0].contains("recoup runs on cp1") && turns[0].contains("outside of the cluster"),
        "{turns:?}"
    );
    assert_eq!(turns[1..], ["cp2", "cp3"]);
    assert_eq!(world.outline(&plan("failover/worker")), ["w2"]);
}

#[test]
fn a_worker_with_a_single_database_or_an_exhausted_budget_is_taken_only_if_that_is_accepted() {
    let mut world = World::new(3, 2);
    let mut worker = plan("failover/worker");
    world.add_database("replicated", &["w1", "w2"]);
    assert_eq!(world.outline(&worker), ["w1"]);
    world.add_database("ledger", &["w1"]);
    assert_eq!(world.outline(&worker), ["w2"]);
    world.add_budget("queue", 0, &["w2"]);
    let [reasons] = &world.outline(&worker)[..] else { panic!() };
    for words in [ONLY_POD_WITH_VOLUME, "StatefulSet shop/ledger", DISRUPTION_BUDGET, "allows 0 disruptions"]
    {
        assert!(reasons.contains(words), "{reasons}");
    }
    worker.accepted_risks = vec![accept(DISRUPTION_BUDGET, "StatefulSet shop/ledger")];
    assert!(!world.schedule(&worker)[0].rejections.is_empty(), "the entry has another rule");
    worker.accepted_risks = vec![accept(ONLY_POD_WITH_VOLUME, "StatefulSet shop/*")];
    assert_eq!(world.outline(&worker), ["w1"]);
}

#[test]
fn no_node_is_taken_away_while_another_one_is_down() {
    let mut world = World::new(3, 3);
    world.inventory.nodes.insert("w3".into(), false);
    for id in ["failover/worker", "failover/control-plane", "node/loss/stopped"] {
        assert!(world.outline(&plan(id)).iter().all(|slot| slot.contains("repair w3")), "{id}");
    }
}

#[test]
fn a_stale_etcd_member_fails_the_control_plane_without_a_fault() {
    let mut world = World::new(3, 2);
    world.voters.down.push("the member ghost does not respond".into());
    let slots = world.schedule(&plan("failover/control-plane"));
    assert!(slots.len() == 3 && slots.iter().all(Slot::fails));
    assert!(slots[0].rejections[0].to_string().contains("2 of 4 members would remain; the member ghost"));
    assert_eq!(world.outline(&plan("failover/worker")), ["w1"]);
}

#[test]
fn a_node_that_may_not_come_back_is_rebooted_only_if_its_risk_is_accepted() {
    let risk = Risk { functions: vec![ClusterFunction::Rejoin], ..boot_risk(&["cp2", "w1"]) };
    let runs = |risk: Risk, id: &str| {
        let world = World { risks: vec![risk], ..World::new(3, 2) };
        Vec::from_iter(
            world.outline(&plan(id)).into_iter().filter(|slot| !slot.contains("may not come back")),
        )
    };
    assert_eq!(runs(risk.clone(), "failover/control-plane"), ["cp1", "cp3"]);
    assert_eq!(runs(risk.clone(), "failover/worker"), ["w2"]);
    assert_eq!(runs(Risk { accepted: Some("r".into()), ..risk.clone() }, "failover/control-plane").len(), 3);
    assert_eq!(
        runs(Risk { functions: vec![ClusterFunction::Dns], ..risk }, "failover/control-plane").len(),
        3
    );
}

#[test]
fn further_workers_are_those_with_risks_up_to_the_limit_and_need_consent() {
    let mut world = World::new(3, 6);
    world.risks = vec![
        Risk { functions: vec![ClusterFunction::Dns], ..boot_risk(&["w2", "w4", "w5", "w6"]) },
        Risk { trigger: RiskTrigger::NodeLoss(Vec::new()), ..boot_risk(&["w5"]) },
        Risk { trigger: RiskTrigger::Crash("containerd".into()), ..boot_risk(&["w1"]) },
    ];
    let worker = plan("failover/worker");
    assert_eq!(world.outline(&worker), ["w5"]);
    let own = Situation {
        cluster: &world.cluster,
        risks: &world.risks,
        protected: None,
        inventory: None,
        rotation: 0,
    };
    assert_eq!(turns(&worker, &own).len(), 3);
    assert_eq!(world.outline(&Plan { allows_full_failover: true, ..worker }), ["w5", "w2", "w4"]);
}

#[test]
fn each_harm_has_its_consent() {
    let world = World::new(3, 2);
    let flag = |plan: &Plan| {
        let reason = missing_consent(plan, &world.cluster)?;
        reason.split(' ').find(|word| word.starts_with("--")).map(str::to_owned)
    };
    for (id, expected) in [
        ("workload/kill/one", None),
        ("etcd/leader-loss/kill", None),
        ("failover/worker", Some("--allow-node-loss")),
        ("node/loss/stopped", Some("--allow-node-loss")),
        ("node/zone-partition/short", Some("--allow-node-loss")),
    ] {
        assert_eq!(flag(&plan(id)).as_deref(), expected, "{id}");
    }
    let overlap = Plan { allows_node_loss: true, ..plan("failover/overlap") };
    assert_eq!(flag(&overlap).unwrap(), "--full-failover");
    let quorum = Vec::from_iter(BUILTIN.iter().filter(|plan| plan.id.starts_with("etcd/quorum-loss")));
    assert!(!quorum.is_empty());
    for plan in quorum {
        let plan = Plan { allows_node_loss: true, ..plan.clone() };
        assert_eq!(flag(&plan).unwrap(), "--allow-api-outage", "{}", plan.id);
        assert_eq!(flag(&Plan { allows_api_outage: true, ..plan }), None);
    }
    let gentle = Vec::from_iter(BUILTIN.iter().filter(|plan| is_gentle(plan)));
    assert!((1..=5).contains(&gentle.len()) && gentle.iter().all(|plan| flag(plan).is_none()));
}

#[test]
fn a_renamed_copy_of_a_failover_suite_has_the_same_consent_guards_and_budgets() {
    let mut busy = World::new(3, 4);
    busy.add_database("ledger", &["w1"]);
    busy.inventory.own_hosts.insert("cp1".into());
    busy.risks = vec![boot_risk(&["w2", "w3"])];
    let suites = Vec::from_iter(SUITES.iter().filter(|(_, text)| text.contains("name: failover/")));
    assert_eq!(suites.len(), 5);
    for (name, text) in suites {
        let [original, copy] = [(*text).to_owned(), text.replace("name: failover/", "name: mine/x")]
            .map(|text| from_suite::load(name, &text).unwrap().remove(0));
        assert_ne!(original.id, copy.id);
        for (world, flags) in
            [&busy, &World::new(3, 0)].into_iter().flat_map(|world| (0..4).map(move |flags| (world, flags)))
        {
            let decide = |plan: &Plan| {
                let plan = Plan {
                    allows_node_loss: flags & 1 > 0,
                    allows_full_failover: flags & 2 > 0,
                    ..plan.clone()
                };
                let budgets =
                    Vec::from_iter(world.schedule(&plan).into_iter().map(|slot| slot.plan.assertions));
                (missing_consent(&plan, &world.cluster), world.outline(&plan), budgets, plan.failover_steps())
            };
            assert_eq!(decide(&original), decide(&copy), "{name}");
        }
    }
}

#[test]
fn a_drain_takes_each_node_with_a_pod_to_evict_or_else_few_that_run_every_workload() {
    let mut world = World::new(3, 4);
    let drain = plan("drain/nodes");
    assert_eq!(world.schedule(&drain)[0].rejections, [Rejection::NothingToDrain]);
    for (name, nodes) in [("a", &["w1", "w2"][..]), ("b", &["w2", "w3"]), ("c", &["cp2"]), ("d", &["w4"])] {
        world.add_database(name, nodes);
    }
    world.inventory.cordoned.insert("w4".into());
    let chosen = |limit: u32| {
        let steps = vec![serde_json::from_value(json!({"maintainNode": {"maxNodes": limit}})).unwrap()];
        let plan = Plan { steps, ..drain.clone() };
        let slots = world.schedule(&plan);
        assert!(slots.iter().all(|slot| plan.turn_with_id(&slot.plan.id).unwrap().steps == slot.plan.steps));
        let untested =
            slots[0].plan.untested[0].split(", because").next().unwrap().replace("StatefulSet ", "");
        format!("{}; {untested}", Vec::from_iter(slots.iter().map(|slot| &*slot.chosen[0].node)).join(" "))
    };
    assert_eq!([10, 3, 1].map(chosen), ["w1 w2 w3 cp2; shop/d", "w2 cp2; shop/d", "w2; shop/c and shop/d"]);
}

#[test]
fn the_consent_to_lose_a_node_is_none_to_drain_one() {
    let missing = |plan: Plan| missing_consent(&plan, &World::new(3, 2).cluster);
    assert!(
        missing(Plan { allows_node_loss: true, ..plan("drain/nodes") }).unwrap().contains("--allow-drain")
    );
    // The consent to drain a node is none to reboot it.
    let mut drain = Plan { allows_drain: true, ..plan("drain/nodes") };
    assert!(missing(drain.clone()).unwrap().contains("--allow-node-loss"));
    drain.limit_reboots(&[crate::action::Capability::ShutDownNode]);
    assert_eq!(drain.untested, ["reboots, which need --allow-node-loss"]);
    assert_eq!(missing(drain), None);
}

fn worlds() -> impl Strategy<Value = World> {
    let rare = || prop::option::weighted(0.2, 0..20_usize);
    let placements = || vec((vec(0..20_usize, 1..4), 0..3_usize), 0..3);
    (select(vec![0, 1, 2, 3, 3, 3, 5]), 1..7_usize, rare(), rare(), rare(), placements(), placements())
        .prop_map(|(planes, workers, own, dead, stale, databases, budgets)| {
            let mut world = World::new(planes, workers);
            let names = Vec::from_iter(world.inventory.nodes.keys().cloned());
            let node = |index: &usize| names[index % names.len()].as_str();
            world.inventory.own_hosts.extend(own.iter().map(|index| node(index).to_owned()));
            world.inventory.nodes.extend(dead.iter().map(|index| (node(index).to_owned(), false)));
            world.voters.down.extend(stale.map(|_| "ghost".to_owned()));
            for (number, (nodes, _)) in databases.iter().enumerate() {
                world.add_database(&number.to_string(), &Vec::from_iter(nodes.iter().map(node)));
            }
            for (number, (nodes, allowed)) in budgets.iter().enumerate() {
                world.add_budget(&number.to_string(), *allowed, &Vec::from_iter(nodes.iter().map(node)));
            }
            world
        })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(117), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_schedule_breaks_a_guard(
        world in worlds(),
        id in select(vec!["failover/control-plane", "failover/worker", "failover/overlap"]),
        [allows_full_failover, accepts_volumes, accepts_budgets] in any::<[bool; 3]>(),
        rotation in 0..8_u64,
    ) {
        let accepted = [(accepts_volumes, ONLY_POD_WITH_VOLUME), (accepts_budgets, DISRUPTION_BUDGET)];
        let accepted_risks = accepted.iter().filter(|(is_on, _)| *is_on).map(|(_, rule)| accept(rule, "*")).collect();
        let plan = Plan { allows_full_failover, accepted_risks, ..plan(id) };
        let is_harmless = |lost: &[&String]| {
            let Inventory { nodes, own_hosts, workloads, budgets, .. } = &world.inventory;
            let Voters { working, down, .. } = &world.voters;
            let left = working.iter().filter(|node| !lost.contains(node)).count();
            nodes.values().all(|is_ready| *is_ready)
                && own_hosts.iter().all(|node| !lost.contains(&node))
                && (accepts_volumes || workloads.values().all(|one| one.pods.iter().any(|pod| !lost.contains(&&pod.node))))
                && (accepts_budgets || budgets.values().all(|one| one.nodes.iter().filter(|node| lost.contains(node)).count() <= one.allowed))
                && (left == working.len() || 2 * left > working.len() + down.len())
        };
        let slots = world.rotated(&plan, rotation);
        for slot in slots.iter().filter(|slot| slot.rejections.is_empty()) {
            let lost = Vec::from_iter(slot.chosen.iter().map(|chosen| &chosen.node));
            prop_assert!(!lost.is_empty() && is_harmless(&lost), "{lost:?}");
        }
        // The guards do not spare more than they must.
        if id == "failover/worker" {
            let exists = world.cluster.with_role(NodeRole::Worker).any(|node| is_harmless(&[&node.name]));
            prop_assert_eq!(slots[0].rejections.is_empty(), exists);
        }
    }
}

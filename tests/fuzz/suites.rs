//! Any suite file either loads as plans that can be predicted and recorded, or is rejected with a readable
//! message and a valid line number.

use recoup_model::{
    cluster::configuration::Configuration,
    faults::Step,
    limits,
    plan::{
        Plan,
        builtin::SUITES,
        from_suite::load,
        predict::{DEFAULT_MINOR, predict},
        requirements::requirements,
    },
    suite::ExperimentFile,
    yaml::{self, SuiteError},
};
use serde_json::Value;

use crate::{driver::check, mutation::Mutator};

/// Parser and Rust terms that must not appear in error messages.
const JARGON: [&str; 12] = [
    "Option<",
    "deserializ",
    "scalar",
    "mapping",
    "sequence",
    "while parsing",
    "while scanning",
    "enum",
    "struct ",
    "u32",
    "budget breached",
    "end of input",
];

#[test]
fn a_mutated_suite_loads_within_its_limits_or_is_rejected_in_plain_words() {
    let value = |(name, text): &(&str, &str)| {
        serde_json::to_value(yaml::parse::<ExperimentFile>(name, text).unwrap()).unwrap()
    };
    let values: Vec<Value> = SUITES.iter().map(value).collect();
    check("suites", 1500, |mutator| input(mutator, &values), holds);
}

#[test]
fn a_signal_count_of_zero_is_rejected_before_its_pauses_are_predicted() {
    let (_, text) = SUITES.iter().find(|(name, _)| *name == "kubelet/crash-patterns").unwrap();
    let text = text.replace("times: 5}", "times: 0}").replace("since: undo", "since: fault");
    assert!(load("s.yaml", &text).unwrap_err().to_string().contains("times: must be at least 1"));
}

fn input(mutator: &mut Mutator, values: &[Value]) -> Vec<u8> {
    let changes = 1 + mutator.below(3);
    let mut bytes = if mutator.below(2) == 0 {
        let mut value = mutator.pick(values).clone();
        for _ in 0..changes {
            let other = mutator.pick(values);
            mutator.change_value(&mut value, other);
        }
        serde_json::to_vec_pretty(&value).unwrap()
    } else {
        let mut lines: Vec<&str> = mutator.pick(SUITES).1.split_inclusive('\n').collect();
        for _ in 0..mutator.below(3) {
            let at = mutator.below(lines.len());
            let others = mutator.pick(SUITES).1.split_inclusive('\n');
            mutator.change_list(&mut lines, at, &others.collect::<Vec<_>>());
        }
        let mut bytes = lines.concat().into_bytes();
        (1..changes).for_each(|_| mutator.change_bytes(&mut bytes));
        bytes
    };
    if mutator.below(20) == 0 {
        bytes = String::from_utf8_lossy(&bytes).encode_utf16().flat_map(u16::to_le_bytes).collect();
        (1..changes).for_each(|_| mutator.change_bytes(&mut bytes));
    }
    bytes
}

fn holds(bytes: &[u8]) -> bool {
    match yaml::decode("s.yaml", bytes).and_then(|text| load("s.yaml", &text)) {
        Ok(plans) => {
            assert!(!plans.is_empty(), "accepted without an experiment");
            plans.iter().for_each(is_usable);
            true
        }
        Err(error) => {
            is_plain(&error, bytes);
            false
        }
    }
}

fn is_usable(plan: &Plan) {
    let longest = plan.steps.iter().filter_map(Step::duration).chain([plan.baseline, plan.observe]).max();
    assert!(longest <= Some(limits::DURATION) && u64::from(plan.workload.replicas) <= limits::REPLICAS);
    let plan = plan.for_control_planes(3);
    requirements(&plan);
    for prediction in predict(&plan, &Configuration::documented(DEFAULT_MINOR, 3)).values() {
        assert!(prediction.low <= prediction.high, "{prediction:?}");
    }
    assert!(plan.steps.iter().all(|step| !step.fault().describe("a node").is_empty()));
    let recorded = serde_json::to_string(&plan).unwrap();
    assert_eq!(serde_json::from_str::<Plan>(&recorded).unwrap(), plan, "recording changed the plan");
}

fn is_plain(error: &SuiteError, bytes: &[u8]) {
    assert!(!error.0.is_empty() && !error.to_string().is_empty());
    let text = String::from_utf8_lossy(bytes);
    let lines = bytes.split(|byte| b"\n\r".contains(byte)).count();
    for problem in &error.0 {
        assert!(problem.line <= lines + 1, "{problem}");
        let jargon = JARGON.iter().find(|word| problem.message.contains(**word) && !text.contains(**word));
        assert_eq!(jargon, None, "{problem}");
    }
}

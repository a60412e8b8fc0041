//! The comparison of two runs.

use serde::{Deserialize, Serialize};

use super::repetition::{MilestoneTrials, by_id, distribution, elsewhere, milestones, of_one_cluster, value};
use crate::{
    cluster::topology::Fingerprint,
    result::{Distribution, ExperimentResult, HostCpuUsage, OtherInstance, RunResult, Verdicts},
    stats::{
        ALPHA, Value,
        adjust::holm,
        fisher::fisher,
        rank_sum::{RankSum, Test, rank_sum},
        shift,
    },
    suite::When,
};

/// The comparison of two runs. Shifts are in seconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Comparison {
    /// The name of the reference run.
    pub before: String,
    /// The name of the run that is compared with the reference run.
    pub after: String,
    /// Whether any part of either run was simulated, which proves nothing about a real cluster.
    pub simulated: bool,
    /// Other differences between the runs that may explain the results, each in a sentence.
    pub warnings: Vec<String>,
    /// The number of tests, for which the p-values are corrected (Holm).
    pub tests: u32,
    /// The experiments that are in both runs, in the order of the first run.
    pub experiments: Vec<Pair>,
}

/// An experiment in both runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Pair {
    /// The experiment's id.
    pub id: String,
    /// The verdicts of the experiment's repetitions.
    pub verdicts: VerdictChange,
    /// The milestones that are in both runs.
    pub milestones: Vec<Change>,
}

/// How often an experiment passed and failed in both runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub struct VerdictChange {
    pub before: Verdicts,
    pub after: Verdicts,
    /// The corrected p-value of Fisher's exact test; none if either run has neither passes nor fails.
    pub p: Option<f64>,
    pub finding: Finding,
}

/// The conclusion of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Finding {
    /// The second run took longer, or failed more often.
    Slower,
    /// The second run was faster, or failed less often.
    Quicker,
    /// The difference is not statistically significant.
    NotShown,
    /// There are too few repetitions to show any difference, however large.
    TooFew,
}

/// A range of seconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Range {
    /// The lower bound; none if there is no such bound.
    pub low: Option<f64>,
    /// The upper bound; none if there is no such bound.
    pub high: Option<f64>,
}

impl Range {
    fn new((low, high): (f64, f64)) -> Range {
        let bound = |x: f64| x.is_finite().then_some(x);
        Range { low: bound(low), high: bound(high) }
    }
}

/// A milestone in both runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub struct Change {
    pub name: String,
    pub before: Distribution,
    pub after: Distribution,
    /// How much longer the second run took (Hodges and Lehmann). Both ends are the same unless values are censored.
    pub shift: Range,
    /// The shift's 95 % confidence interval; none if there are too few repetitions.
    pub interval: Option<Range>,
    pub test: Test,
    /// The corrected p-value.
    pub p: f64,
    /// The conclusion at a significance level of 0.05.
    pub finding: Finding,
    /// True for all milestones except those that wait for a failure.
    pub slower_is_worse: bool,
    /// The smallest difference that these repetitions could have detected. `None` if it is unknown, or if
    /// there are too few repetitions to detect any difference.
    pub would_have_shown: Option<f64>,
    /// The minimum number of repetitions per run that can show any difference, given this number of tests.
    pub needs: u32,
}

impl Comparison {
    /// Whether any milestone got significantly slower, or any experiment fails significantly more often.
    pub fn slower(&self) -> bool {
        self.experiments.iter().any(|pair| {
            pair.verdicts.finding == Finding::Slower
                || pair.milestones.iter().any(|m| m.finding == Finding::Slower && m.slower_is_worse)
        })
    }
}

/// Compares `after` with `before`, for every experiment and milestone that is in both runs.
pub fn compare(before: &RunResult, after: &RunResult) -> Comparison {
    let old = by_id(&before.experiments);
    let new = by_id(&after.experiments);
    let both: Vec<(&str, &[&ExperimentResult], &[&ExperimentResult])> = (old.iter())
        .filter_map(|(id, a)| new.iter().find(|(other, _)| other == id).map(|(_, b)| (*id, &**a, &**b)))
        .collect();
    let mut warnings = differences(before, after);
    for (these, others, run) in [(&old, &new, &before.run), (&new, &old, &after.run)] {
        let known = |id: &str| others.iter().any(|(other, _)| *other == id);
        let alone: Vec<&str> = these.iter().map(|(id, _)| *id).filter(|id| !known(id)).collect();
        warnings.extend((!alone.is_empty()).then(|| format!("only {run} has {}", alone.join(", "))));
    }
    let pairs: Vec<Vec<MilestonePair>> = both
        .iter()
        .map(|(id, a, b)| {
            warnings.extend(on_other_clusters(id, a, &before.run));
            warnings.extend(on_other_clusters(id, b, &after.run));
            pair_milestones(id, milestones(a), milestones(b), &mut warnings)
        })
        .collect();
    let verdicts: Vec<(Verdicts, Verdicts, Option<f64>)> =
        both.iter().map(|(_, a, b)| compare_verdicts(a, b)).collect();

    let of_milestones = pairs.iter().flatten().map(|pair| pair.difference.p);
    let raw: Vec<f64> = of_milestones.chain(verdicts.iter().filter_map(|(.., p)| *p)).collect();
    let tests = raw.len();
    let corrected = holm(&raw);
    let (of_milestones, of_verdicts) = corrected.split_at(pairs.iter().map(Vec::len).sum());
    let mut of_milestones = of_milestones.iter();
    let mut of_verdicts = of_verdicts.iter();
    let experiments = both.iter().zip(&pairs).zip(verdicts);
    let experiments = experiments.map(|(((id, ..), pairs), (before, after, raw))| {
        let milestones = pairs.iter().zip(&mut of_milestones).map(|(pair, p)| pair.change(*p, tests));
        let p = raw.and_then(|_| of_verdicts.next().copied());
        let verdicts = VerdictChange { before, after, p, finding: more_fails(before, after, p) };
        Pair { id: (*id).to_owned(), verdicts, milestones: milestones.collect() }
    });
    Comparison {
        before: before.run.clone(),
        after: after.run.clone(),
        simulated: simulated(before) || simulated(after),
        warnings,
        tests: u32::try_from(tests).unwrap_or(u32::MAX),
        experiments: experiments.collect(),
    }
}

/// A milestone in both runs, and how much they differ before correction.
struct MilestonePair<'a> {
    name: &'a str,
    before: MilestoneTrials<'a>,
    after: MilestoneTrials<'a>,
    difference: RankSum,
}

/// Pairs the milestones that can be compared, and adds a warning for each of the others.
fn pair_milestones<'a>(
    id: &str,
    before: Vec<(&'a str, MilestoneTrials<'a>)>,
    after: Vec<(&'a str, MilestoneTrials<'a>)>,
    warnings: &mut Vec<String>,
) -> Vec<MilestonePair<'a>> {
    let one_sided = |name: &str| format!("{id}: {name} was not measured in both runs, and was not compared");
    let condition =
        |all: &MilestoneTrials<'_>| all.first().map(|(_, i)| (i.milestone.when.clone(), i.milestone.since));
    let predicted = |all: &MilestoneTrials<'_>| {
        all.iter().find_map(|(_, one)| one.prediction.as_ref().map(ToString::to_string))
    };
    let unknown = after.iter().filter(|(name, _)| !before.iter().any(|(other, _)| other == name));
    warnings.extend(unknown.map(|(name, _)| one_sided(name)));
    let mut pairs = Vec::new();
    for (name, a) in before {
        let Some((_, b)) = after.iter().find(|(other, _)| *other == name) else {
            warnings.push(one_sided(name));
            continue;
        };
        if condition(&a) != condition(b) {
            warnings
                .push(format!("{id}: {name} is defined differently in the other run, and was not compared"));
            continue;
        }
        // If the settings behind a prediction differ, the times may differ as well.
        if let (Some(one), Some(other)) = (predicted(&a), predicted(b))
            && one != other
        {
            warnings.push(format!(
                "{id}: {name} is predicted to take {one} in the first run and {other} in the second, because \
                 the clusters have different settings"
            ));
        }
        match rank_sum(&values(&a), &values(b)) {
            Some(difference) => pairs.push(MilestonePair { name, before: a, after: b.clone(), difference }),
            None => warnings.push(one_sided(name)),
        }
    }
    pairs
}

impl MilestonePair<'_> {
    /// The comparison, given the corrected p-value and the number of tests.
    fn change(&self, p: f64, tests: usize) -> Change {
        let a = values(&self.before);
        let b = values(&self.after);
        // Holm's strictest significance level, which applies to the smallest p-value.
        let level = ALPHA / tests.max(1) as f64;
        let moved = shift::shift(&a, &b, ALPHA);
        let strict = shift::shift(&a, &b, level);
        let finding = match p {
            p if p < ALPHA && self.difference.score > 0 => Finding::Slower,
            p if p < ALPHA => Finding::Quicker,
            _ if shift::least_probability(a.len(), b.len()) > level => Finding::TooFew,
            _ => Finding::NotShown,
        };
        // To be significant, a shift must exceed the distance from the estimate to the end of the interval.
        let reach = strict.and_then(|s| s.interval.map(|(low, high)| (s.most - low).max(high - s.least)));
        let first = self.after.first().map(|(_, one)| &one.milestone.when);
        Change {
            name: self.name.to_owned(),
            before: distribution(self.name, &self.before),
            after: distribution(self.name, &self.after),
            shift: moved.map_or(Range { low: None, high: None }, |s| Range::new((s.least, s.most))),
            interval: moved.and_then(|s| s.interval).map(Range::new),
            test: self.difference.test,
            p,
            finding,
            slower_is_worse: !first.is_some_and(When::is_failure),
            would_have_shown: reach.filter(|x| x.is_finite()),
            needs: u32::try_from(shift::enough(level)).unwrap_or(u32::MAX),
        }
    }
}

fn values(trials: &MilestoneTrials<'_>) -> Vec<Value> {
    trials.iter().filter_map(|(_, one)| value(&one.measure)).collect()
}

fn compare_verdicts(a: &[&ExperimentResult], b: &[&ExperimentResult]) -> (Verdicts, Verdicts, Option<f64>) {
    let before = Verdicts::of(of_one_cluster(a));
    let after = Verdicts::of(of_one_cluster(b));
    let decided = |v: Verdicts| v.pass + v.fail > 0;
    let counts = |v: Verdicts| (u64::from(v.pass), u64::from(v.fail));
    let p = (decided(before) && decided(after)).then(|| fisher(counts(before), counts(after)));
    (before, after, p)
}

fn more_fails(before: Verdicts, after: Verdicts, p: Option<f64>) -> Finding {
    let share = |v: Verdicts| f64::from(v.fail) / f64::from((v.pass + v.fail).max(1));
    match p {
        None => Finding::TooFew,
        Some(p) if p < ALPHA && share(after) > share(before) => Finding::Slower,
        Some(p) if p < ALPHA => Finding::Quicker,
        Some(_) => Finding::NotShown,
    }
}

/// Warns about repetitions that are excluded because they ran on a different cluster than most.
fn on_other_clusters(id: &str, trials: &[&ExperimentResult], run: &str) -> Vec<String> {
    let describe = |other: OtherInstance| {
        let numbers: Vec<String> = other.trials.iter().map(u32::to_string).collect();
        let (trials, were) = if numbers.len() == 1 { ("repetition", "was") } else { ("repetitions", "were") };
        format!(
            "{id}: {trials} {} of {run} ran on a different cluster than the others and {were} not compared",
            numbers.join(", ")
        )
    };
    elsewhere(trials).into_iter().map(describe).collect()
}

/// True if any part of the run is simulated.
pub fn simulated(run: &RunResult) -> bool {
    run.simulated
        || run.experiments.iter().any(|e| e.simulated)
        || run.clusters.iter().any(|cluster| cluster.provider.simulated())
}

/// Differences in versions, hosts and clusters.
fn differences(before: &RunResult, after: &RunResult) -> Vec<String> {
    let mut found = Vec::new();
    if simulated(before) != simulated(after) {
        let run = if simulated(before) { &before.run } else { &after.run };
        found.push(format!("{run} is simulated: it proves nothing about a real cluster"));
    }
    for run in [before, after] {
        if run.incomplete {
            found.push(format!("{} was interrupted, or its record is incomplete", run.run));
        }
        let contended =
            run.experiments.iter().filter(|e| e.machine.as_ref().is_some_and(HostCpuUsage::was_contended));
        let contended = contended.count();
        let all = run.experiments.len();
        if contended > 0 {
            found.push(format!(
                "other processes caused CPU contention on the host in {contended} of {all} repetitions of {}",
                run.run
            ));
        }
    }
    let mut differ = |what: &str, a: &str, b: &str| {
        if a != b {
            found.push(format!("{what} differs: {a} and {b}"));
        }
    };
    differ("recoup's version", &before.recoup, &after.recoup);
    for a in &before.clusters {
        let Some(b) = after.clusters.iter().find(|b| b.profile == a.profile) else { continue };
        let suffix =
            if before.clusters.len() > 1 { format!(" of profile {}", a.profile) } else { String::new() };
        for ((what, a), (_, b)) in describe_cluster(a).into_iter().zip(describe_cluster(b)) {
            differ(&format!("{what}{suffix}"), &a, &b);
        }
    }
    let profiles = |run: &RunResult| {
        let mut all: Vec<&str> = run.clusters.iter().map(|cluster| cluster.profile.as_str()).collect();
        all.sort_unstable();
        all.dedup();
        all.join(", ")
    };
    differ("the profile", &profiles(before), &profiles(after));
    found
}

fn describe_cluster(cluster: &Fingerprint) -> [(&'static str, String); 10] {
    [
        ("the provider", cluster.provider.to_string()),
        ("the version of Kubernetes", cluster.kubernetes.clone()),
        ("the version of etcd", cluster.etcd.clone()),
        ("the container runtime", cluster.runtime.clone()),
        ("the version of kind", cluster.kind.clone()),
        ("the load balancer", cluster.load_balancer.clone()),
        ("the node image", cluster.image.clone()),
        ("the kernel", cluster.kernel.clone()),
        ("the number of CPUs", cluster.cpus.to_string()),
        ("the number of nodes", cluster.size()),
    ]
}

//! `recoup accept`: runs the experiments of an acceptance file, and writes a bundle that anybody can verify.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use recoup_clusters::{agent::hash, select::ClusterOption};
use recoup_engine::{
    EVENTS,
    reader::{Records, read_run},
};
use recoup_judge::conclude;
use recoup_model::{
    acceptance::{self, AcceptanceFile, Product},
    faults::Step,
    plan::{Plan, builtin::builtin, from_suite, selects},
    record::event::Event,
    remedy::Remedy,
    result::{RunResult, Selection},
    yaml::SuiteError,
};
use recoup_report::{Redactor, answers_terminal, html, json, junit, readme};

use super::{bundle_record::copy_record, launch};
use crate::{
    args,
    commands::run::run_plans,
    exit::{CliError, Exit},
    input::{records, select::load_files, user_file},
    output::{print, progress, terminal::terminal},
};

/// The checksums of all other files of a bundle.
pub const SUMS: &str = "SHA256SUMS";
pub const RESULTS: &str = "results.json";
/// The acceptance file, as it was used.
pub const QUESTIONS: &str = "acceptance.yaml";

pub fn accept(args: &args::Accept) -> Result<Exit> {
    if fs::read_dir(&args.out).is_ok_and(|mut entries| entries.next().is_some()) {
        let message = format!("{} is not empty", args.out.display());
        return Err(CliError::new(Exit::Usage, message, "pass a new or empty directory to --out").into());
    }
    let (text, folder) = read_file(&args.file)?;
    let file = acceptance::load(&args.file, &text).map_err(|error| {
        CliError::new(
            Exit::Usage,
            error.to_string(),
            "docs/reference/acceptance.md lists the fields; nothing was run",
        )
    })?;
    let known = known_plans(&file, folder.as_deref())?;
    let plans = choose_plans(&args.file, &file, &known)?;
    let Product { description, contact, .. } = &file.spec.product;
    for (field, _) in
        [("description", description), ("contact", contact)].iter().filter(|(_, one)| one.is_none())
    {
        terminal().say(&format!(
            "warning: {} has no spec.product.{field}, so PRODUCT.yaml will lack a field that CNCF requires",
            args.file
        ));
    }
    let (run, mut original, drivers) = match &args.from {
        Some(run) => read_finished(args, run)?,
        None => run_experiments(args, &file, folder, plans)?,
    };
    let home = std::env::var("HOME").ok();
    let existing = original.clusters.iter().find(|cluster| cluster.provider.needs_context());
    let context: Option<&str> = args.options.disrupt.as_deref().or(existing.map(|cluster| &*cluster.cluster));
    let redactor = (!args.keep_names).then(|| Redactor::new(context, &drivers, home.as_deref()));
    let (from, to): (PathBuf, PathBuf) = (run.join(EVENTS), args.out.join(EVENTS));
    copy_record(&from, &to, redactor, &text, args.keep_logs)
        .with_context(|| format!("{} to {}", from.display(), to.display()))?;
    let results = write_bundle(&file, &text, &args.out)?;
    ask(&file, &mut original);
    let verdicts =
        |run: &RunResult| (run.verdict, Vec::from_iter(run.experiments.iter().map(|result| result.verdict)));
    if verdicts(&results) != verdicts(&original) {
        let message: String =
            format!("the redaction has changed a verdict, so do not use {}", args.out.display());
        return Err(CliError::new(
            Exit::Inconclusive,
            message,
            "run the command again with --keep-names, and report this bug",
        )
        .into());
    }
    print(&format!(
        "acceptance report: {}\n\n{}",
        args.out.join("README.md").display(),
        answers_terminal(&original)
    ))?;
    Ok(Exit::of_verdict(results.verdict))
}

/// The directory of a run, its results, and the paths of its drivers.
type Source = (PathBuf, RunResult, Vec<String>);

fn run_experiments(
    args: &args::Accept,
    file: &AcceptanceFile,
    folder: Option<PathBuf>,
    plans: Vec<Plan>,
) -> Result<Source> {
    let repeat = args.options.repeat.or(Some(file.spec.repeats));
    let mut options = launch::options(&args::RunOptions { repeat, ..args.options.clone() })?;
    if let Some(driver) = file.spec.driver.as_ref().filter(|_| options.consent.driver.is_none()) {
        if args.allow_driver {
            options.consent.driver = Some(folder.unwrap_or_default().join(driver));
        } else {
            terminal().say(&format!("the vendor's driver, {driver}, is not used without --allow-driver"));
        }
    }
    options.consent.named_drivers = args.allow_driver && file.spec.driver.is_none();
    // An acceptance report must never fall back to the simulation implicitly.
    if options.cluster == ClusterOption::Auto {
        options.cluster = ClusterOption::Kind;
    }
    options.check()?;
    // Fail early: the experiments may take an hour.
    fs::create_dir_all(&args.out).with_context(|| args.out.display().to_string())?;
    let (runner, plans) = launch::prepare(&args.options, options, plans)?;
    let (run, original) = run_plans(&runner, &plans, progress::listener(), |run| {
        run.recorder().record(Event::Selected { selection: selection(file) });
    })?;
    Ok((run, original, runner.options().consent.drivers.allowed()))
}

fn read_finished(args: &args::Accept, run: &Path) -> Result<Source> {
    let dir: PathBuf = records::find_run(&args.options.runs.dir, run)?;
    let results: RunResult = records::read(&dir, true)?.judged;
    let mut drivers: BTreeSet<String> = BTreeSet::new();
    for record in Records::open(&dir)? {
        if let Event::ExperimentStarted { plan } = record?.event {
            drivers.extend(plan.input.steps.into_iter().filter_map(|step| match step {
                Step::Operation(operation) => operation.driver,
                _ => None,
            }));
        }
    }
    fs::create_dir_all(&args.out).with_context(|| args.out.display().to_string())?;
    Ok((dir, results, drivers.into_iter().collect()))
}

fn selection(file: &AcceptanceFile) -> Selection {
    Selection { names: Vec::new(), questions: file.spec.questions.clone() }
}

/// Concludes a bundle's results with the questions of its acceptance file. Those in the record may be redacted.
pub fn ask(file: &AcceptanceFile, results: &mut RunResult) {
    results.selection = Some(selection(file));
    conclude(results);
}

/// Writes the files of a bundle beside its record, and returns its results.
fn write_bundle(file: &AcceptanceFile, text: &str, out: &Path) -> Result<RunResult> {
    // Recompute the verdicts from the copied record, as `verify` does.
    let mut results = read_run(out, true)?.judged;
    ask(file, &mut results);
    let mut files = derive_files(file, &results)?;
    files.push((QUESTIONS, text.to_owned()));
    for (name, text) in &files {
        fs::write(out.join(name), text).with_context(|| out.join(name).display().to_string())?;
    }
    let sums = sums(out)?.iter().map(|(name, sum)| format!("{sum}  {name}\n")).collect::<String>();
    fs::write(out.join(SUMS), sums).with_context(|| out.join(SUMS).display().to_string())?;
    Ok(results)
}

/// The files of a bundle that are derived from the acceptance file and the record.
pub fn derive_files(file: &AcceptanceFile, results: &RunResult) -> Result<Vec<(&'static str, String)>> {
    Ok(vec![
        ("README.md", readme(file, results)),
        ("PRODUCT.yaml", product(&file.spec.product)),
        ("junit_01.xml", junit(results)?),
        (RESULTS, json(results)?),
        ("report.html", html(results)),
        ("fingerprint.json", serde_json::to_string_pretty(&results.clusters)?),
    ])
}

/// The text of an acceptance file, and its folder unless the file is built in.
fn read_file(name: &str) -> Result<(String, Option<PathBuf>)> {
    if let Some((_, text)) =
        recoup_suites::ACCEPTANCE.iter().find(|(own, _)| *own == name && !own.ends_with(".yaml"))
    {
        return Ok(((*text).to_owned(), None));
    }
    let text = user_file::read(Path::new(name)).map_err(|error| {
        if error.is::<SuiteError>() {
            return error;
        }
        let help =
            "pass an acceptance file, or the name of a built-in one: customer, managed or self-managed";
        CliError::new(Exit::Usage, format!("{error:#}"), help).into()
    })?;
    Ok((text, Some(Path::new(name).parent().unwrap_or(Path::new("")).to_owned())))
}

/// All built-in experiments, and those of the suites that the file includes. An included experiment replaces the
/// built-in one with the same id, so that a vendor can promise different budgets.
fn known_plans(file: &AcceptanceFile, folder: Option<&Path>) -> Result<Vec<Plan>> {
    let included = &file.spec.include;
    let own = if let Some(folder) = folder {
        load_files(&included.iter().map(|name| folder.join(name)).collect::<Vec<PathBuf>>())?
    } else {
        let suites = recoup_suites::ACCEPTANCE
            .iter()
            .filter(|(name, _)| included.iter().any(|requested| requested == name));
        let plans = suites.map(|(name, text)| from_suite::load(name, text));
        plans.collect::<Result<Vec<_>, _>>()?.concat()
    };
    let mut known = builtin()?;
    known.retain(|plan| own.iter().all(|own| own.id != plan.id));
    known.extend(own);
    Ok(known)
}

/// The experiments that the questions refer to, in the order of `known`.
fn choose_plans(name: &str, file: &AcceptanceFile, known: &[Plan]) -> Result<Vec<Plan>, CliError> {
    let requested: BTreeSet<&String> = file.spec.questions.iter().flat_map(|one| &one.experiments).collect();
    if let Some(unknown) = requested.iter().find(|one| !known.iter().any(|plan| selects(one, &plan.id))) {
        let message = format!("{name}: there is no experiment {unknown:?}");
        let help = format!(
            "`{}` lists the built-in experiments; list your own suite files under `include`",
            Remedy::List
        );
        return Err(CliError::new(Exit::Usage, message, help));
    }
    let chosen = known.iter().filter(|plan| requested.iter().any(|one| selects(one, &plan.id)));
    Ok(chosen.cloned().collect())
}

fn product(product: &Product) -> String {
    let fields = [
        ("vendor", Some(&product.vendor)),
        ("name", Some(&product.name)),
        ("version", Some(&product.version)),
        ("website_url", Some(&product.website)),
        ("documentation_url", Some(&product.documentation)),
        ("type", Some(&product.kind)),
        ("description", product.description.as_ref()),
        ("contact_email_address", product.contact.as_ref()),
    ];
    // A JSON string is also a valid YAML string.
    let lines =
        fields.map(|(name, value)| value.map(|value| format!("{name}: {}\n", serde_json::json!(value))));
    lines.into_iter().flatten().collect()
}

/// The checksums of a bundle's files, by name.
pub fn sums(dir: &Path) -> Result<BTreeMap<String, String>> {
    let mut sums = BTreeMap::new();
    for entry in fs::read_dir(dir).with_context(|| dir.display().to_string())? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if name != SUMS {
            // A bundle has no directories.
            let content =
                if path.is_dir() { Vec::new() } else { fs::read(&path).with_context(|| name.clone())? };
            sums.insert(name, hash(&content));
        }
    }
    Ok(sums)
}

#[cfg(test)]
mod tests {
    use recoup_model::suite::Assertion;

    use super::*;

    #[test]
    fn built_in_acceptance_files_cover_all_experiments_of_their_kind() {
        for (name, kind) in [("self-managed", ""), ("managed", "provider/")] {
            let (text, _) = read_file(name).unwrap();
            let file = acceptance::load(name, &text).unwrap();
            let known = known_plans(&file, None).unwrap();
            let chosen = choose_plans(name, &file, &known).unwrap();
            let mut left = known.iter().filter(|plan| plan.id.starts_with(kind) && !chosen.contains(plan));
            assert_eq!(left.next().map(|plan| &plan.id), None, "{name}");
        }
    }

    #[test]
    fn the_question_about_metrics_is_answered_by_experiments_that_check_them() {
        let (text, _) = read_file("self-managed").unwrap();
        let mut file = acceptance::load("x", &text).unwrap();
        file.spec.questions.retain(|one| one.question.contains("metrics"));
        let chosen = choose_plans("x", &file, &known_plans(&file, None).unwrap()).unwrap();
        let checks = |plan: &Plan| plan.assertions.iter().any(|one| matches!(one, Assertion::MetricMoves(_)));
        assert!(!chosen.is_empty() && chosen.iter().all(checks));
    }

    #[test]
    fn product_yaml_has_the_fields_that_cncf_requires() {
        let required =
            "vendor name version website_url documentation_url type description contact_email_address";
        for name in ["self-managed", "managed"] {
            let file = acceptance::load(name, &read_file(name).unwrap().0).unwrap();
            let text = product(&file.spec.product);
            let keys: Vec<&str> = text.lines().filter_map(|line| line.split(':').next()).collect();
            assert_eq!(keys.join(" "), required);
            assert!(text.ends_with("contact_email_address: \"kubernetes@example.com\"\n"), "{text}");
        }
    }

    #[test]
    fn the_example_in_the_documentation_is_valid() {
        let guide = include_str!("../../../../docs/guide/existing-clusters.md");
        let example = guide.rsplit("```yaml\n").next().unwrap().split("```").next().unwrap();
        acceptance::load("docs/guide/existing-clusters.md", example)
            .unwrap_or_else(|error| panic!("{error}"));
    }

    #[test]
    fn an_included_experiment_replaces_the_built_in_one() {
        let folder = tempfile::tempdir().unwrap();
        let suite = include_str!("../../../../suites/workload/kill.yaml").replace("max: 5s", "max: 9s");
        fs::write(folder.path().join("kill.yaml"), suite).unwrap();
        let (text, _) = read_file("self-managed").unwrap();
        let mut file = acceptance::load("x", &text).unwrap();
        file.spec.include = vec!["kill.yaml".to_owned()];
        let known = known_plans(&file, Some(folder.path())).unwrap();
        let before = builtin().unwrap();
        assert_eq!(known.len(), before.len());
        let new = known.iter().filter(|plan| !before.contains(plan)).map(|plan| plan.id.as_str());
        assert_eq!(new.collect::<Vec<_>>(), ["workload/kill/one", "workload/kill/half"]);
    }
}

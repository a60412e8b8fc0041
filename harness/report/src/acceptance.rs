//! The questions of an acceptance with their answers.

use std::collections::BTreeSet;

use maud::{Markup, html};
use recoup_model::{
    acceptance::{AcceptanceFile, Answer, Answered, Level, Product, verdict},
    figure::count,
    remedy::Remedy,
    result::{ExperimentResult, RunResult, Verdict},
    trials::repetition::{by_id, group},
};

use crate::{
    figures::{self, INCOMPLETE, SIMULATED},
    repetition::worst,
    state::known_ids,
    summary::head,
    text::{clean, escape},
};

/// `README.md` of an acceptance bundle.
pub fn readme(file: &AcceptanceFile, run: &RunResult) -> String {
    let Product { vendor, name, version, .. } = &file.spec.product;
    let mut text = format!("# {}\n\n", escape(&format!("{vendor} {name} {version}")));
    let warnings = [(figures::simulated(run), SIMULATED), (run.incomplete, INCOMPLETE)];
    for (_, warning) in warnings.iter().filter(|(applies, _)| *applies) {
        text += &format!("> **{warning}**\n\n");
    }
    let answers = file.spec.answer(&run.experiments);
    text += &format!("{}\n\n{}", conclusion(&answers), head(&["question", "answer", "what happened"]));
    for one in &answers {
        let row = [question(one), one.answer.to_string(), grounds(one).join(" ")];
        text += &format!("| {} |\n", row.map(|cell| escape(&cell)).join(" | "));
    }
    text += "\nreport.html shows each experiment with its budgets and measurements.\n\n";
    text.extend(file.spec.target.iter().map(|target| format!("- Meant for: {}\n", escape(target))));
    text.extend(
        run.clusters.iter().map(|one| format!("- Tested on: {}\n", escape(&figures::describe_cluster(one)))),
    );
    let is_operation = |one: &&ExperimentResult| one.faults.iter().any(|fault| fault.key == "operation");
    let by_provider =
        by_id(&run.experiments).into_iter().filter(|(_, trials)| trials.iter().any(is_operation));
    let by_provider: Vec<&str> = by_provider.map(|(id, _)| id).collect();
    if !by_provider.is_empty() {
        text += &format!(
            "- The vendor's own program carried out the operations of {}, and says that they took effect. recoup \
             measured their consequences.\n",
            by_provider.join(", ")
        );
    }
    text + &format!(
        "- Made by recoup {} in run {}, started {}.\n\nTo check this bundle, use the same version of recoup, and run \
         `{}` in this directory. It compares all files with their checksums, judges the record again, and derives the \
         other files from it.\n",
        run.recoup,
        run.run,
        run.started,
        Remedy::Verify
    )
}

/// The answers as plain text, with the conclusion at the end.
pub fn answers_terminal(file: &AcceptanceFile, run: &RunResult) -> String {
    let answers = file.spec.answer(&run.experiments);
    let mut text = String::new();
    for one in &answers {
        let missing = Some(skip_reasons(one).join("; "))
            .filter(|text| !text.is_empty())
            .map(|text| figures::sentence(&text));
        let remark =
            needs(one).or(missing).or(known_issues(one)).map(|text| format!(" {text}")).unwrap_or_default();
        text += &format!("{:<12}  {}\n", one.answer.to_string(), clean(&(question(one) + &remark)));
    }
    let simulated = if figures::simulated(run) { format!("{SIMULATED}\n") } else { String::new() };
    format!("{text}{}\n{simulated}", conclusion(&answers))
}

/// The answers as a section of the page.
pub(crate) fn answers_html(answers: &[Answered<'_>]) -> Markup {
    html! {
        section {
            h2 { "Questions" }
            p { (conclusion(answers)) }
            table {
                tr { th { "question" } th { "answer" } th { "what happened" } }
                @for one in answers {
                    tr {
                        td { (question(one)) }
                        td { (one.answer) }
                        td { @for ground in grounds(one) { (ground) br; } }
                    }
                }
            }
        }
    }
}

/// How many of the required questions were tested, and then their result.
pub(crate) fn conclusion(answers: &[Answered<'_>]) -> String {
    let required = answers.iter().filter(|one| one.question.level == Level::Must);
    let (all, tested) =
        (required.clone().count(), required.filter(|one| one.answer != Answer::NotTestable).count());
    let result = match verdict(answers) {
        Verdict::Pass if tested < all => {
            "The answer to each tested one is yes; nothing is known about the others."
        }
        Verdict::Pass => "The answer to every required question is yes.",
        Verdict::Fail => "The answer to at least one required question is NO.",
        Verdict::Inconclusive => "The answer to at least one required question is unclear.",
        Verdict::Skipped => return "No required question could be tested.".to_owned(),
    };
    let only = if tested < all { "Only " } else { "" };
    format!("{only}{tested} of {} could be tested. {result}", count(all, "required question"))
}

fn question(one: &Answered<'_>) -> String {
    match one.question.level {
        Level::Must => one.question.question.clone(),
        Level::Should => format!("{} (not required)", one.question.question),
    }
}

/// A few sentences for each experiment behind the answer. Of several trials, the worst one is described.
fn grounds(one: &Answered<'_>) -> Vec<String> {
    let trials = group(one.results.iter().map(|result| (&result.id, *result))).into_iter();
    let worst = trials.filter_map(|(id, trials)| {
        let worst = worst(trials.iter().copied())?;
        let of = if trials.len() > 1 {
            format!(", the worst of {} repetitions", trials.len())
        } else {
            String::new()
        };
        Some(format!("{id} {}{of}: {}", worst.verdict, figures::summarize(worst)))
    });
    worst.chain(needs(one)).chain(known_issues(one)).collect()
}

/// The reasons why the experiments of an untested question were skipped, without duplicates.
fn skip_reasons<'a>(one: &Answered<'a>) -> Vec<&'a str> {
    let reasons =
        one.results.iter().filter(|_| one.answer == Answer::NotTestable).flat_map(|result| &result.reasons);
    group(reasons.flat_map(|reason| reason.split("; ")).map(|reason| (reason, ())))
        .into_iter()
        .map(|(reason, _)| reason)
        .collect()
}

/// The question's own `needs`, unless it asks for an option that the run did not lack.
fn needs(one: &Answered<'_>) -> Option<String> {
    let needs = one.question.needs.as_ref().filter(|_| one.answer == Answer::NotTestable)?;
    let reasons = skip_reasons(one).concat();
    let is_needless = |option: &&str| needs.contains(option) && !reasons.contains(option);
    let is_accurate =
        !["--workload-image", "--node-agent", "--driver", "--upgrade-to"].iter().any(is_needless);
    is_accurate.then(|| format!("To test this, recoup needs {needs}."))
}

/// The known issues behind an answer.
fn known_issues(one: &Answered<'_>) -> Option<String> {
    let ids: BTreeSet<&str> =
        one.results.iter().flat_map(|result| known_ids(std::slice::from_ref(result))).collect();
    (!ids.is_empty()).then(|| format!("Known issues: {}.", Vec::from_iter(ids).join(", ")))
}

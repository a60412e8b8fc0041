//! Acceptance: the questions that a customer asks of a product, and the experiments that answer them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    defaults::number,
    limits,
    plan::selects,
    suite::Metadata,
    yaml::{self, ProblemCollector, SuiteError},
};

/// An acceptance file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AcceptanceFile {
    /// `recoup/v1`.
    pub api_version: String,
    /// `Acceptance`.
    pub kind: String,
    /// The name of the acceptance test.
    pub metadata: Metadata,
    /// The product and the questions.
    pub spec: AcceptanceSpec,
}

/// The product and the questions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AcceptanceSpec {
    /// The product under test.
    pub product: Product,
    /// A description of the clusters that the results apply to, for example
    /// `3 control plane nodes and 5 workers with 4 CPUs each`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// How many times to run each experiment (default 1). If any repetition fails, the question's answer is
    /// `no`.
    #[serde(default = "number::<1>")]
    pub repeats: u32,
    /// Additional suite files to load. Paths are relative to this file.
    #[serde(default)]
    pub include: Vec<String>,
    /// The path of the vendor's driver, relative to this file. recoup runs the driver only with
    /// `--allow-driver`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver: Option<String>,
    /// The questions.
    pub questions: Vec<Question>,
}

/// The product under test. The fields match a submission to the CNCF conformance programme.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Product {
    /// The vendor.
    pub vendor: String,
    /// The product's name.
    pub name: String,
    /// The product's version.
    pub version: String,
    /// `distribution`, `hosted platform` or `installer`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The URL of the product's website.
    pub website: String,
    /// The URL of the product's documentation.
    pub documentation: String,
    /// A one-sentence description of the product. CNCF requires this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The e-mail address of the product's maintainers. CNCF requires this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contact: Option<String>,
}

/// Whether a question affects the verdict of the acceptance test.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Level {
    /// A `no` fails the acceptance test.
    #[default]
    Must,
    /// The question is informational and does not affect the verdict.
    Should,
}

/// A question that a customer asks about the product.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Question {
    /// The text of the question. Phrase it so that `yes` is the desired result.
    pub question: String,
    /// The ID of the buyer's requirement that the question stands for, for example `K8S10`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requirement: Option<String>,
    /// Whether the question affects the verdict (default `must`).
    #[serde(default)]
    pub level: Level,
    /// The experiments that decide the question. Each entry is an id or an id prefix, for example
    /// `etcd/leader-loss/kill` or `etcd`.
    pub experiments: Vec<String>,
    /// What the vendor has to provide if none of the experiments can run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs: Option<String>,
}

/// Reads an acceptance file.
///
/// # Errors
/// Returns every problem in the file, with its line and field.
pub fn load(file: &str, text: &str) -> Result<AcceptanceFile, SuiteError> {
    let document = yaml::only_document(file, text)?;
    document.expect_kind("Acceptance")?;
    let read: AcceptanceFile = document.read()?;
    let mut found = ProblemCollector::new(&document);
    found.check_header(&read.api_version, &read.kind, "Acceptance");
    let Product { description, contact, .. } = &read.spec.product;
    let is_blank = description.as_ref().is_some_and(|text| text.trim().is_empty());
    found.reject_if(is_blank, "spec.product.description", "describe the product in one sentence");
    let is_wrong = contact.as_deref().is_some_and(|text| !is_email_address(text));
    found.reject_if(
        is_wrong,
        "spec.product.contact",
        "must be an e-mail address, for example team@example.com",
    );
    let message = format!("must be from 1 to {}", limits::REPEATS);
    found.reject_if(!(1..=limits::REPEATS).contains(&read.spec.repeats), "spec.repeats", message);
    found.reject_if(read.spec.questions.is_empty(), "spec.questions", "at least one question is required");
    for (n, question) in read.spec.questions.iter().enumerate() {
        let at = format!("spec.questions[{n}].experiments");
        found.reject_if(question.experiments.is_empty(), at, "at least one experiment is required");
    }
    SuiteError::check(found.into_problems())?;
    Ok(read)
}

fn is_email_address(text: &str) -> bool {
    let has_parts = text.rsplit_once('@').is_some_and(|(user, host)| !user.is_empty() && host.contains('.'));
    has_parts && !text.contains(|c: char| c.is_whitespace() || c == ':')
}

/// The answer to a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Answer {
    /// Every experiment that applies to the cluster passed.
    Yes,
    /// At least one experiment failed.
    No,
    /// No experiment failed, but at least one was inconclusive or skipped by `--fail-fast`.
    Unclear,
    /// Some experiments passed, and the others could not run.
    PartlyTested,
    /// No experiment could run.
    NotTestable,
}

impl std::fmt::Display for Answer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Answer::Yes => "yes",
            Answer::No => "NO",
            Answer::Unclear => "unclear",
            Answer::PartlyTested => "PARTLY TESTED",
            Answer::NotTestable => "NOT TESTABLE",
        })
    }
}

/// A question with its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Answered {
    /// The question.
    pub question: Question,
    /// The result.
    pub answer: Answer,
}

impl Question {
    /// Whether the experiment with this ID is one of the question's.
    pub fn covers(&self, id: &str) -> bool {
        self.experiments.iter().any(|selector| selects(selector, id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "apiVersion: recoup/v1\nkind: Acceptance\nmetadata: {name: x}\nspec:\n  product: {vendor: v, \
        name: n, version: '1', type: distribution, website: w, documentation: d}\n  questions:\n  - question: A?\n    \
        experiments: [a, b/c]\n  - question: B?\n    level: should\n    experiments: [d]\n";

    #[test]
    fn problems_are_reported_with_their_locations() {
        let problems = load("x.yaml", &FILE.replace("Acceptance", "Acceptence").replace("[d]", "[]"));
        let problems = problems.expect_err("it is not valid").to_string();
        assert!(problems.contains("x.yaml:2") && problems.contains("expected Acceptance"), "{problems}");
        assert!(problems.contains("at least one experiment"), "{problems}");
    }
}

//! Lists of known issues: violations that are reported, but do not fail a run.

use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::{RuleName, version::VersionRange};
use crate::{
    action::Process,
    time::Span,
    yaml::{self, Metadata, ProblemCollector, SuiteError},
};

/// A known bug. A violation matches it if every field matches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KnownIssue {
    /// A short name, for example `kubernetes#100277`.
    pub id: String,
    /// One sentence that describes the bug.
    pub title: String,
    /// The URL of the bug report.
    pub link: String,
    /// The rule that the bug violates.
    pub rule: RuleName,
    /// The symptom, if the bug causes only one of the rule's symptoms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub symptom: Option<String>,
    /// The affected objects, for example `Pod shop/web-*`. A trailing `*` matches any suffix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    /// How long after the end of each trigger the violation may begin. The default is [`DEFAULT_WITHIN`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<Span>,
    /// How long the violation may last. The default is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_duration: Option<Span>,
    /// The events that must all have begun before the violation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trigger: Vec<Trigger>,
    /// The affected versions.
    #[serde(default)]
    pub versions: VersionRange,
    /// The experiments that reliably reproduce the bug. They report when it does not appear on an affected
    /// version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reproduced_by: Vec<String>,
}

/// The default of [`KnownIssue::within`], which covers a leader election and the back-off of an informer.
pub const DEFAULT_WITHIN: Span = Span::seconds(120);

impl KnownIssue {
    /// Whether the issue may affect an object, such as `Pod shop/web-0`.
    pub fn affects(&self, object: &str) -> bool {
        self.object.as_deref().is_none_or(|pattern| matches_object(pattern, object))
    }
}

/// Whether the pattern is the object's name, or a prefix of it with a trailing `*`.
pub(crate) fn matches_object(pattern: &str, object: &str) -> bool {
    pattern.strip_suffix('*').map_or(object == pattern, |prefix| object.starts_with(prefix))
}

/// An event that triggers a bug. A fault of a node, kubelet or container runtime must be on the node of the violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Trigger {
    /// The component was killed or stopped, alone or with its node.
    Restart(Process),
    /// The component's watches were delayed or interrupted.
    StaleCache(Process),
    /// The node was powered off and on.
    NodeReboot,
    /// A container of the violating pod was restarted.
    ContainerRestart,
    /// Any pod was recreated under the same name on another node.
    PodMoved,
    /// The violating object has replaced an object with the same name.
    Recreated,
    /// A `requests` step affected a request of this type, for example `update replicasets` or `patch pods/status`.
    RequestFault(String),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct KnownIssuesFile {
    api_version: String,
    kind: String,
    #[serde(default, rename = "metadata")]
    _metadata: Option<Metadata>,
    #[serde(deserialize_with = "crate::defaults::if_empty")]
    issues: Vec<KnownIssue>,
}

/// Parses a file of `kind: KnownIssues`. `symptoms` returns the symptoms of a rule.
///
/// # Errors
/// The problems of the file, with their locations.
pub fn load(
    file: &str,
    text: &str,
    symptoms: fn(RuleName) -> &'static [&'static str],
) -> Result<Vec<KnownIssue>, SuiteError> {
    let document = yaml::only_document(file, text)?;
    document.expect_kind("KnownIssues")?;
    let parsed: KnownIssuesFile = document.read()?;
    let mut found = ProblemCollector::new(&document);
    found.check_header(&parsed.api_version, &parsed.kind, "KnownIssues");
    for (index, issue) in parsed.issues.iter().enumerate() {
        let at = |field: &str| format!("issues[{index}].{field}");
        found.reject_if(issue.id.trim().is_empty(), at("id"), "must not be empty");
        let is_url = issue.link.starts_with("https://") || issue.link.starts_with("http://");
        found.reject_if(!is_url, at("link"), "must be the URL of the bug report, beginning with https://");
        for fix in issue.versions.fixed_in.iter().filter(|fix| Some(**fix) <= issue.versions.from) {
            let mut message = "must be later than `from`".to_owned();
            if Some(*fix) == issue.versions.from {
                message += &format!(
                    ", but both are {fix}, because recoup ignores a vendor's build number. Omit `fixedIn`, and \
                     pass this file only when you test the affected builds"
                );
            }
            found.add(at("versions.fixedIn"), message);
        }
        let is_title = |object: &String| {
            object.starts_with(char::is_uppercase)
                && object.contains(' ')
                && !object.trim_end_matches('*').contains('*')
        };
        found.reject_if(
            !issue.object.iter().all(is_title),
            at("object"),
            "must be a kind and a name with an optional trailing `*`, for example \"Pod shop/web-*\"",
        );
        found.reject_if(
            issue.within.is_some() && issue.trigger.is_empty(),
            at("within"),
            "is measured from a trigger: add `trigger`",
        );
        let valid = symptoms(issue.rule);
        if let Some(symptom) = issue.symptom.as_deref().filter(|symptom| !valid.contains(symptom)) {
            let choices = crate::similar::choices(symptom, valid);
            found
                .add(at("symptom"), format!("the rule {} has no symptom {symptom:?}; {choices}", issue.rule));
        }
    }
    SuiteError::check(found.into_problems())?;
    Ok(parsed.issues)
}

/// The known issues of upstream Kubernetes. A test validates the file.
pub fn builtin() -> &'static [KnownIssue] {
    static ISSUES: LazyLock<Vec<KnownIssue>> = LazyLock::new(|| {
        let file = yaml::parse::<KnownIssuesFile>("known-issues.yaml", recoup_suites::KNOWN_ISSUES);
        file.map(|file| file.issues).unwrap_or_default()
    });
    &ISSUES
}

/// Replaces the built-in issues in a recorded list with the current ones. They follow the user's issues.
pub fn refresh_builtin(issues: &mut Vec<KnownIssue>) {
    let is_first = |issue: &KnownIssue| {
        issue.id == "kubernetes#100277" && issue.symptom.as_deref() == Some("with-probe")
    };
    if let Some(first) = issues.iter().rposition(is_first) {
        issues.splice(first.., builtin().iter().cloned());
    }
}

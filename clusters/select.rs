//! Selects and creates the provider for a run.

use std::{fmt, str::FromStr, sync::Arc};

use recoup_model::{cluster::topology::ProviderKind, remedy::Remedy};
use serde::{Deserialize, Serialize, de::IntoDeserializer as _};

use crate::{
    ClusterError, ClusterRequest, Provider, existing::ExistingProvider, kind::KindProvider, sim::SimProvider,
};

/// Creates a provider. Call this within the runtime that will use it.
pub fn provider(kind: ProviderKind) -> Arc<dyn Provider> {
    match kind {
        ProviderKind::Kind => Arc::new(KindProvider::default()),
        // Undoing driver operations needs no kubeconfig.
        ProviderKind::Existing => Arc::new(ExistingProvider::default()),
        ProviderKind::Sim => Arc::new(SimProvider::default()),
    }
}

/// The value of `--cluster` and `RECOUP_CLUSTER`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClusterOption {
    /// Use kind if possible. Otherwise use the simulation, or fail if recoup runs in CI.
    #[default]
    Auto,
    /// Use kind, and fail if it is unavailable.
    Kind,
    /// Use the simulation.
    Sim,
}

impl fmt::Display for ClusterOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl FromStr for ClusterOption {
    type Err = serde::de::value::Error;

    fn from_str(text: &str) -> Result<ClusterOption, Self::Err> {
        ClusterOption::deserialize(text.into_deserializer())
    }
}

/// The provider that a run uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectedProvider {
    /// The provider.
    pub kind: ProviderKind,
    /// The reason for the selection, as shown to the user.
    pub why: String,
    /// Whether recoup fell back to the simulation, although the user did not request it.
    pub fell_back: bool,
}

impl fmt::Display for SelectedProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            &self.warning().unwrap_or_else(|| format!("cluster: {}, because {}", self.kind, self.why)),
        )
    }
}

impl SelectedProvider {
    /// Warns that the results are simulated, if they are.
    pub fn warning(&self) -> Option<String> {
        let why = &self.why;
        let help = self.fell_back.then(|| format!("; `{}` shows what is missing", Remedy::Doctor));
        let help = help.unwrap_or_default();
        let text =
            format!("SIMULATED, because {why}: these results prove nothing about a real cluster{help}");
        self.kind.simulated().then_some(text)
    }
}

/// Selects a provider that can supply the requested cluster.
///
/// # Errors
/// Fails if kind is unusable and [`ClusterOption::Kind`] or `adopt` requires it. [`ClusterOption::Auto`]
/// fails only in CI, if the cluster's name is taken, or if the problem may be temporary, such as a Docker
/// timeout.
pub async fn select_provider(
    option: ClusterOption,
    requested: &ClusterRequest,
) -> Result<SelectedProvider, ClusterError> {
    if option == ClusterOption::Sim {
        let why = "a simulated cluster was requested".into();
        return Ok(SelectedProvider { kind: ProviderKind::Sim, why, fell_back: false });
    }
    let usable = KindProvider::default().usable(requested).await;
    // An existing cluster is always a real one.
    if option == ClusterOption::Auto && !requested.adopt {
        return select_automatically(usable, is_ci::cached());
    }
    let why = "the command or --cluster requires kind".into();
    usable.map(|()| SelectedProvider { kind: ProviderKind::Kind, why, fell_back: false })
}

/// Falls back to the simulation only if a prerequisite of kind is missing and a person will see the warning. In CI, a
/// simulation must not make the check pass.
fn select_automatically(
    usable: Result<(), ClusterError>,
    is_ci: bool,
) -> Result<SelectedProvider, ClusterError> {
    match (usable, is_ci) {
        (Ok(()), _) => {
            let why = "Docker, kind and a node image are available".into();
            Ok(SelectedProvider { kind: ProviderKind::Kind, why, fell_back: false })
        }
        (Err(ClusterError::Missing { missing, .. }), false) => {
            let why = format!("kind is not usable here ({missing})");
            Ok(SelectedProvider { kind: ProviderKind::Sim, why, fell_back: true })
        }
        (Err(source @ ClusterError::Missing { .. }), true) => {
            Err(ClusterError::NotSimulated { source: Box::new(source) })
        }
        (Err(error), _) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auto_simulates_only_outside_of_ci_and_only_if_something_is_missing() {
        let missing =
            || ClusterError::Missing { missing: "there is no `kind`".into(), remedy: "install it".into() };
        let select = |usable, ci| select_automatically(usable, ci).map(|selected| selected.kind);
        assert!(matches!(select(Ok(()), false), Ok(ProviderKind::Kind)));
        assert!(matches!(select(Ok(()), true), Ok(ProviderKind::Kind)));
        assert!(matches!(select(Err(missing()), false), Ok(ProviderKind::Sim)));
        let warning = select_automatically(Err(missing()), false).expect("it simulates").warning();
        let warning = warning.expect("a simulation warns");
        assert!(warning.ends_with("`recoup doctor` shows what is missing"), "{warning}");
        assert!(!warning.contains("install it"), "not short: {warning}");
        let rejected = select(Err(missing()), true).expect_err("a false green").to_string();
        assert!(rejected.contains("there is no `kind`"), "{rejected}");
        for is_ci in [false, true] {
            let what = "the Docker engine to respond".into();
            let last = "no response".into();
            let hangs = ClusterError::TimedOut { waited: std::time::Duration::from_secs(5), what, last };
            assert!(
                matches!(select(Err(hangs), is_ci), Err(ClusterError::TimedOut { .. })),
                "Docker may respond later"
            );
        }
    }
}

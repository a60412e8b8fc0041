//! Every built-in experiment as a test: `cargo test --test suites -- --include-ignored`.
//!
//! The quick set runs by default. `RECOUP_CLUSTER=kind|sim|auto` chooses the cluster; in CI, `auto` never simulates,
//! and the tests fail if no cluster is available. docs/reference/library.md lists the other variables.

use recoup_model::plan::builtin::builtin;

fn main() -> std::process::ExitCode {
    recoup::internal::test_plans(|| Ok(builtin()?), &recoup_tests::defaults())
}

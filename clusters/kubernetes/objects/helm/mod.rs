//! Installs and uninstalls charts with the user's own `helm`.

mod command;
mod install;
mod uninstall;

pub use command::{Kubeconfig, KubeconfigSource, chart_arguments, without_preamble};

//! `recoup doctor`: checks the host's prerequisites for kind clusters, and suggests fixes.

use anyhow::Result;
use recoup_clusters::{
    existing::{KubeconfigOptions, read_certificates},
    kind::{self, Check},
};
use recoup_engine::runtime;
use recoup_model::{
    cluster::{configuration::Certificate, topology::ProviderKind},
    remedy::{Remedy, RunOn},
};

use crate::{args, commands::plan::read_cluster, exit::Exit, output::advise};

pub fn doctor(args: &args::Doctor) -> Result<Exit> {
    // The profile of most experiments.
    let requested = args.creation.cluster_request(args.kind_config.profile().as_deref().unwrap_or("ha"))?;
    let runtime = runtime::real_time()?;
    let by_kubeconfig = args.kubeconfig.is_some() || args.context.is_some();
    let mut checks = if by_kubeconfig { Vec::new() } else { runtime.block_on(kind::doctor(&requested)) };
    let is_usable = |checks: &[Check]| checks.iter().all(|check| check.ok || !check.required);
    let has_kind = is_usable(&checks);
    let mut certificates_from: usize = usize::MAX;
    if by_kubeconfig || args.adopt.is_some() {
        match runtime.block_on(find_certificates(args, by_kubeconfig)) {
            Ok(certificates) if certificates.is_empty() => checks.push(Check {
                name: "certificates".into(),
                ok: false,
                required: true,
                found: "no certificate could be read, so nothing was checked".into(),
                remedy: String::new(),
            }),
            Ok(certificates) => {
                certificates_from = checks.len();
                checks.extend(check_certificates(&certificates));
            }
            Err(error) => checks.push(Check {
                name: "certificates".into(),
                ok: false,
                required: true,
                found: error.to_string(),
                remedy: String::new(),
            }),
        }
    }
    let exit = if is_usable(&checks) { Exit::Passed } else { Exit::NoCluster };
    if args.output == args::Format::Json {
        advise(&format!("{:#}\n", serde_json::to_value(&checks)?))?;
        return Ok(exit);
    }
    let mut text = String::new();
    for (index, check) in checks.iter().enumerate() {
        let sign = match (check.ok, check.required) {
            (true, _) => "ok",
            (false, true) if index >= certificates_from => "EXPIRED",
            (false, true) => "MISSING",
            (false, false) => "warning",
        };
        text += &format!("{sign:<8} {}: {}\n", check.name, check.found);
        if !check.remedy.is_empty() {
            text += &format!("           to fix it: {}\n", check.remedy);
        }
    }
    let verdict = if by_kubeconfig {
        String::new()
    } else if has_kind {
        format!("This host can run kind clusters.\nNext: {}\n\n", Remedy::Run(RunOn::Kind))
    } else {
        let simulate = Remedy::Run(RunOn::Simulation);
        format!(
            "This host cannot run kind clusters yet.\nNext: fix the MISSING items below, or use the \
             simulation: {simulate}\n\n"
        )
    };
    advise(&format!("{verdict}{text}"))?;
    Ok(exit)
}

async fn find_certificates(args: &args::Doctor, by_kubeconfig: bool) -> Result<Vec<Certificate>> {
    if by_kubeconfig {
        let options = KubeconfigOptions { file: args.kubeconfig.clone(), context: args.context.clone() };
        return Ok(read_certificates(&options).await?);
    }
    let source = read_cluster(
        args.adopt.as_ref(),
        &args.creation,
        ProviderKind::Kind,
        args.creation.cluster_request("ha")?,
    )
    .await?;
    Ok(source.settings.certificates)
}

/// One check per file and expiry date, earliest first.
fn check_certificates(certificates: &[Certificate]) -> Vec<Check> {
    let check = |(one, nodes): (&Certificate, Vec<&str>)| Check {
        name: format!("certificate {}", one.file),
        ok: !one.expires_soon(),
        required: one.days_left < 0,
        found: format!("{}, on {}", one.time_left(), nodes.join(", ")),
        remedy: if one.expires_soon() {
            "renew it (with kubeadm: `kubeadm certs renew all`), and restart the components that use it"
                .into()
        } else {
            String::new()
        },
    };
    Certificate::by_expiry(certificates).into_iter().map(check).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_grouped_by_file_and_day_and_early_expiry_is_a_warning() {
        let certificate = |node: &str, file: &str, days_left| Certificate {
            node: node.into(),
            file: file.into(),
            expires: format!("day {days_left}"),
            days_left,
        };
        let all = vec![
            certificate("b", "ca.crt", 3000),
            certificate("b", "apiserver.crt", 12),
            certificate("a", "ca.crt", 3000),
            certificate("a", "old.crt", -3),
        ];
        let checks = check_certificates(&all);
        let found: Vec<_> = checks.iter().map(|check| (check.ok, check.found.as_str())).collect();
        let expected = [
            (false, "expired on day -3, on a"),
            (false, "12 days left, until day 12, on b"),
            (true, "3000 days left, until day 3000, on b, a"),
        ];
        assert_eq!(found, expected);
        let required: Vec<bool> = checks.iter().map(|check| check.required).collect();
        assert_eq!(required, [true, false, false], "only an expired one decides the exit code");
    }
}

//! `recoup list`: lists experiments.

use anyhow::Result;
use recoup_model::plan::builtin::{runs_only_by_name, with_unsafe};
use serde_json::json;

use crate::{
    args,
    input::{prediction::predict_from_defaults, select::select},
    output::{
        describe::{about, duration, join_lines},
        print,
    },
};

pub fn list(args: &args::List) -> Result<()> {
    let plans = select(&args.selection.suites, args.selection.smoke)?;
    if args.output == args::Format::Json {
        let rows = plans.iter().map(|plan| {
            let (least, most) = duration(&predict_from_defaults(plan)?);
            Ok(json!({
                "id": plan.id,
                "smoke": plan.smoke,
                "profile": plan.profile,
                "hypothesis": plan.hypothesis,
                "leastSeconds": least.as_secs(),
                "mostSeconds": most.as_secs(),
            }))
        });
        let rows: Vec<_> = rows.collect::<Result<_>>()?;
        return print(&format!("{:#}\n", serde_json::Value::from(rows)));
    }
    let mut text = String::new();
    let known = with_unsafe()?;
    // The variants of an experiment have the same hypothesis.
    for variants in plans.chunk_by(|one, next| one.hypothesis == next.hypothesis) {
        for plan in variants {
            let smoke = if plan.smoke { ", quick set" } else { "" };
            let least = about(duration(&plan.clone().into()).0);
            text += &format!("{} (profile {}{smoke}, at least {least})\n", plan.id, plan.profile);
        }
        text += &format!("    {}\n", join_lines(&variants[0].hypothesis));
        let incidents =
            known.iter().filter(|plan| runs_only_by_name(plan) && plan.hypothesis == variants[0].hypothesis);
        for plan in incidents.filter(|plan| variants.iter().all(|listed| listed.id != plan.id)) {
            text += &format!("    To reproduce the incident, run {}.\n", plan.id);
        }
    }
    print(&text)
}

//! `recoup list`: lists experiments.

use anyhow::Result;
use serde_json::json;

use crate::{
    args,
    describe::{about, duration, join_lines},
    output::print,
    plan::predict_from_defaults,
    select::select,
};

pub fn list(args: &args::List) -> Result<()> {
    let plans = select(&args.selection)?;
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
    // The variants of an experiment have the same hypothesis.
    for variants in plans.chunk_by(|one, next| one.hypothesis == next.hypothesis) {
        for plan in variants {
            let smoke = if plan.smoke { ", quick set" } else { "" };
            let least = about(duration(plan).0);
            text += &format!("{} (profile {}{smoke}, at least {least})\n", plan.id, plan.profile);
        }
        text += &format!("    {}\n", join_lines(&variants[0].hypothesis));
    }
    print(&text)
}

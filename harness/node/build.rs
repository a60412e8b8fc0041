//! Tells clusters/build.rs where the sources of the node agent are.

use std::env;

fn main() -> Result<(), env::VarError> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::metadata=source={}/src", env::var("CARGO_MANIFEST_DIR")?);
    println!("cargo::metadata=action_source={}", env::var("DEP_RECOUP_ACTION_SOURCE")?);
    Ok(())
}

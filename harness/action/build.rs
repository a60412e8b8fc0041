//! Passes this crate's source path to the node agent's build. The path differs between a checkout and a
//! package.

fn main() -> Result<(), std::env::VarError> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::metadata=source={}/src", std::env::var("CARGO_MANIFEST_DIR")?);
    Ok(())
}

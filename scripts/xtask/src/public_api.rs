//! Compares the library's public items with those of a release, without building the release.
//!
//! The library re-exports items of other crates, which tools that read rustdoc's output do not follow. Items that
//! macros generate are covered by harness/cli/tests/cli/released_steps.rs.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};
use quote::ToTokens;
use syn::{
    Attribute, Fields, FnArg, ImplItem, Item, ReceiverKind, Signature, TraitItem, UseTree, Visibility,
};

/// The modules whose public names make up the library.
const ROOTS: [&str; 2] = ["harness/cli/src/lib.rs", "harness/cli/src/faults.rs"];
/// The module that older releases re-export with a glob.
const FAULTS: &str = "harness/model/src/faults/mod.rs";
/// The copies of enums and traits that the library exports instead of the internal items with the same names.
const COPIES: &str = "harness/model/src/faults/released/";
/// The directories that define the items.
const SOURCES: [&str; 8] = [
    "harness/cli/src/lib",
    "harness/cli/src/faults.rs",
    "harness/model/src/faults/",
    "harness/model/src/result/",
    "harness/model/src/actions/install",
    "harness/model/src/cluster/objects",
    "harness/model/src/cluster/digest",
    "harness/action/src/time",
];
/// Types that users cannot name, but parse into the fields of steps.
const PARSED: [&str; 3] = ["Span", "ObjectRef", "Collection"];

/// Fails if a declaration of the commit `release` has changed or is missing.
pub fn compare(root: &Path, release: &str) -> Result<()> {
    let git = |arguments: &[&str]| crate::output(Command::new("git").current_dir(root).args(arguments));
    let files: Vec<String> =
        git(&["ls-tree", "-r", "--name-only", release])?.lines().map(str::to_owned).collect();
    let released = declarations(&files, |path| git(&["show", &format!("{release}:{path}")]))?;
    let current =
        declarations(&crate::repository_files(root)?, |path| Ok(fs::read_to_string(root.join(path))?))?;
    let changed: Vec<&str> = released.difference(&current).map(String::as_str).collect();
    ensure!(changed.is_empty(), "these declarations of {release} have changed:\n{}", changed.join("\n"));
    println!("all {} public declarations of {release} are unchanged", released.len());
    Ok(())
}

fn declarations(files: &[String], read: impl Fn(&str) -> Result<String>) -> Result<BTreeSet<String>> {
    let mut names: BTreeSet<String> = PARSED.map(str::to_owned).into();
    let mut all: Vec<(&str, String, String)> = Vec::new();
    let mut copied: BTreeSet<String> = BTreeSet::new();
    let has_copies: bool = files.iter().any(|path| path.starts_with(COPIES));
    for path in files
        .iter()
        .filter(|path| path.ends_with(".rs") && SOURCES.iter().any(|start| path.starts_with(start)))
    {
        let is_root: bool = ROOTS.contains(&path.as_str()) || (path == FAULTS && !has_copies);
        for item in syn::parse_file(&read(path)?).with_context(|| path.clone())?.items {
            if is_root {
                add_exports(&item, &mut names);
            }
            let Some((name, lines)) = describe(&item) else { continue };
            names.extend((is_root && !matches!(item, Item::Impl(_))).then(|| name.clone()));
            if path.starts_with(COPIES) && matches!(item, Item::Enum(_) | Item::Trait(_)) {
                copied.insert(name.clone());
            }
            all.extend(lines.into_iter().map(|line| (path.as_str(), name.clone(), line)));
        }
    }
    // The library has a struct `Fault` of its own.
    let is_internal = |path: &str| !path.starts_with(COPIES) && !path.starts_with(SOURCES[0]);
    all.retain(|(path, name, _)| names.contains(name) && !(copied.contains(name) && is_internal(path)));
    Ok(all.iter().map(|(_, name, line)| format!("{name}: {line}")).chain(names).collect())
}

/// Adds the names that a `pub use` or an inline module re-exports.
fn add_exports(item: &Item, names: &mut BTreeSet<String>) {
    match item {
        Item::Use(import) if is_public(&import.vis, &import.attrs) => add_names(&import.tree, names),
        Item::Mod(module) if is_public(&module.vis, &module.attrs) => {
            module.content.iter().flat_map(|(_, items)| items).for_each(|item| add_exports(item, names));
        }
        _ => {}
    }
}

fn add_names(tree: &UseTree, names: &mut BTreeSet<String>) {
    match tree {
        UseTree::Path(path) => add_names(&path.tree, names),
        UseTree::Group(group) => group.items.iter().for_each(|tree| add_names(tree, names)),
        UseTree::Name(name) => names.extend([name.ident.to_string()]),
        UseTree::Rename(name) => names.extend([name.rename.to_string()]),
        UseTree::Glob(_) => {}
    }
}

fn text(tokens: &impl ToTokens) -> String {
    tokens.to_token_stream().to_string()
}

fn has(attributes: &[Attribute], expected: &str) -> bool {
    attributes.iter().any(|attribute| text(&attribute.meta) == expected)
}

fn is_public(visibility: &Visibility, attributes: &[Attribute]) -> bool {
    matches!(visibility, Visibility::Public(_)) && !has(attributes, "doc (hidden)")
}

/// A signature without the names of its parameters.
fn signature(function: &Signature) -> String {
    let types = function.inputs.iter().map(|input| match input {
        FnArg::Receiver(receiver) => match &receiver.kind {
            ReceiverKind::Value => "Self".to_owned(),
            ReceiverKind::Typed(_, typed) => text(typed),
            _ => text(receiver).replace("self", "Self"),
        },
        FnArg::Typed(typed) => text(&typed.ty),
    });
    let Signature { asyncness, ident, generics, output, .. } = function;
    format!(
        "{} fn {ident}{}({}) {}",
        text(asyncness),
        text(generics),
        Vec::from_iter(types).join(", "),
        text(output)
    )
}

fn field(field: &syn::Field) -> String {
    format!("{}: {}", text(&field.ident), text(&field.ty))
}

/// The name of a public item, and a line for each property that users may rely on.
fn describe(item: &Item) -> Option<(String, Vec<String>)> {
    let counted = |mut lines: Vec<String>, is_exhaustive: bool| {
        lines.extend(
            is_exhaustive.then(|| format!("has exactly {} members that users may list", lines.len())),
        );
        lines
    };
    let fields = |fields: &Fields| Vec::from_iter(fields.iter().map(field)).join(", ");
    Some(match item {
        Item::Struct(own) if is_public(&own.vis, &own.attrs) => {
            let public: Vec<String> =
                own.fields.iter().filter(|member| is_public(&member.vis, &[])).map(field).collect();
            let is_exhaustive = public.len() == own.fields.len() && !has(&own.attrs, "non_exhaustive");
            (text(&own.ident), counted(public, is_exhaustive))
        }
        Item::Enum(own) if is_public(&own.vis, &own.attrs) => {
            let variants =
                own.variants.iter().map(|variant| format!("{}({})", variant.ident, fields(&variant.fields)));
            (text(&own.ident), counted(variants.collect(), !has(&own.attrs, "non_exhaustive")))
        }
        Item::Trait(own) if is_public(&own.vis, &own.attrs) => {
            let methods = own
                .items
                .iter()
                .filter_map(|item| if let TraitItem::Fn(method) = item { Some(method) } else { None })
                .filter(|method| !has(&method.attrs, "doc (hidden)"));
            let required = format!(
                "requires {} methods",
                methods.clone().filter(|method| method.default.is_none()).count()
            );
            (text(&own.ident), methods.map(|method| signature(&method.sig)).chain([required]).collect())
        }
        Item::Impl(own) => {
            let members = own.items.iter().filter_map(|item| match item {
                ImplItem::Fn(method) if is_public(&method.vis, &method.attrs) => Some(signature(&method.sig)),
                ImplItem::Type(alias) => Some(format!("type {} = {}", alias.ident, text(&alias.ty))),
                _ => None,
            });
            let implemented =
                own.trait_.iter().map(|(path, _)| format!("implements {}", text(&path.segments.last())));
            (text(&own.self_ty).split(' ').next()?.to_owned(), members.chain(implemented).collect())
        }
        Item::Fn(own) if is_public(&own.vis, &own.attrs) => (text(&own.sig.ident), vec![signature(&own.sig)]),
        Item::Const(own) if is_public(&own.vis, &own.attrs) => (text(&own.ident), vec![text(&own.ty)]),
        Item::Type(own) if is_public(&own.vis, &own.attrs) => (text(&own.ident), vec![text(&own.ty)]),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn breaks(released: &str, current: &str) -> bool {
        let of = |source: &str| declarations(&[ROOTS[0].to_owned()], |_| Ok(source.to_owned())).unwrap();
        !of(released).is_subset(&of(current))
    }

    #[test]
    fn a_new_field_breaks_only_an_exhaustive_struct() {
        assert!(breaks("pub struct A { pub a: u8 }", "pub struct A { pub a: u8, pub b: u8 }"));
        assert!(!breaks("pub struct A { a: u8 }", "pub struct A { a: u8, pub b: u8 }"));
    }

    #[test]
    fn only_the_released_copy_of_an_enum_counts() {
        let of = |copy: &str, internal: &str| {
            let files = [ROOTS[0].to_owned(), format!("{COPIES}a.rs"), FAULTS.to_owned()];
            let sources = ["pub mod faults { pub use model::A; }", copy, internal];
            declarations(&files, |path| {
                Ok(sources[files.iter().position(|file| file == path).unwrap()].to_owned())
            })
            .unwrap()
        };
        let (released, extended) = ("pub enum A { B }", "pub enum A { B, C }");
        assert!(of(released, released).is_subset(&of(released, extended)));
        assert!(!of(released, released).is_subset(&of(extended, released)));
    }

    #[test]
    fn types_matter_but_the_names_of_parameters_do_not() {
        assert!(breaks(
            "impl FromStr for Span { type Err = String; }",
            "impl FromStr for Span { type Err = E; }"
        ));
        assert!(!breaks("pub fn f(a: u8) {}", "pub fn f(b: u8) {}"));
    }
}

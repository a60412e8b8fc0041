//! `${NAME}` in an experiment's texts.

use std::collections::{BTreeMap, BTreeSet};

use crate::source::{Field, Read};

/// The experiment's `configuration` and `secrets`, and the values of the command line.
pub struct Values<'a> {
    pub root: Field<'a>,
    pub given: &'a BTreeMap<String, String>,
}

impl Values<'_> {
    /// The text of a field with its names replaced. Neither the environment nor a secret is read for that.
    pub fn text(&self, field: &Field<'_>) -> Read<Option<String>> {
        let Some(text) = field.text()? else { return Ok(None) };
        let mut parts = text.split("${");
        let mut whole = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = part.split_once('}').ok_or_else(|| field.refuse("its `${` has no end"))?;
            let defined = &self.root.value["configuration"][name];
            let defined = if defined.is_object() { &defined["default"] } else { defined };
            let own = defined
                .as_str()
                .map(str::to_owned)
                .or_else(|| defined.is_number().then(|| defined.to_string()));
            let unknown =
                || field.refuse(format!("the file has no value of {name} (add {})", self.lacking(name)));
            whole += &self.given.get(name).cloned().or(own).ok_or_else(unknown)?;
            whole += rest;
        }
        Ok(Some(whole))
    }

    /// The options for this name, and for the others that the file takes from the environment.
    fn lacking(&self, name: &str) -> String {
        let defined = self.root.value["configuration"].as_object().into_iter().flatten();
        let others = defined.filter(|(other, value)| {
            value.is_object() && value["default"].is_null() && !self.given.contains_key(*other)
        });
        let names: BTreeSet<&str> = others.map(|(other, _)| other.as_str()).chain([name]).collect();
        names.iter().map(|name| format!("--set {name}=VALUE")).collect::<Vec<_>>().join(" ")
    }

    pub fn required(&self, field: &Field<'_>) -> Read<String> {
        self.text(field)?.ok_or_else(|| field.refuse("it is missing"))
    }

    pub fn count(&self, field: &Field<'_>) -> Read<Option<u32>> {
        self.text(field)?
            .map(|text| text.parse().map_err(|_| field.refuse("it must be a whole number")))
            .transpose()
    }

    /// For a text that ends with a name whose value comes from the environment: what is before it, and the variable.
    pub fn variable(&self, text: &str) -> Option<(String, String)> {
        let (prefix, name) = text.strip_suffix('}')?.split_once("${")?;
        let scopes = self.root.value["secrets"].as_object().into_iter().flat_map(|scopes| scopes.values());
        let mut defined = scopes.chain([&self.root.value["configuration"]]).map(|scope| &scope[name]);
        let variable = defined.find(|one| one["type"] == "env")?["key"].as_str()?;
        Some((prefix.to_owned(), variable.to_owned()))
    }
}

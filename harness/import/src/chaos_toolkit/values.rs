//! Substitutes `${NAME}` variables in an experiment's strings.

use std::collections::{BTreeMap, BTreeSet};

use crate::source::{Field, FieldResult};

/// The sources of variables: the experiment's `configuration` and `secrets`, and `--set`.
pub struct Values<'a> {
    pub root: Field<'a>,
    pub given: &'a BTreeMap<String, String>,
}

impl Values<'_> {
    /// Returns the field's string with its variables substituted. Never reads the environment or a secret.
    pub fn text(&self, field: &Field<'_>) -> FieldResult<Option<String>> {
        let Some(text) = field.text()? else { return Ok(None) };
        let mut parts = text.split("${");
        let mut expanded = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = part.split_once('}').ok_or_else(|| field.reject("`${` has no closing `}`"))?;
            let defined = &self.root.value["configuration"][name];
            let defined = if defined.is_object() { &defined["default"] } else { defined };
            let own = defined
                .as_str()
                .map(str::to_owned)
                .or_else(|| defined.is_number().then(|| defined.to_string()));
            let unknown = || {
                field.reject(format!("the variable {name} has no value (add {})", self.missing_options(name)))
            };
            expanded += &self.given.get(name).cloned().or(own).ok_or_else(unknown)?;
            expanded += rest;
        }
        Ok(Some(expanded))
    }

    /// Returns the missing `--set` options: one for `name`, and one for every other variable that has no
    /// value.
    fn missing_options(&self, name: &str) -> String {
        let defined = self.root.value["configuration"].as_object().into_iter().flatten();
        let others = defined.filter(|(other, value)| {
            value.is_object() && value["default"].is_null() && !self.given.contains_key(*other)
        });
        let names: BTreeSet<&str> = others.map(|(other, _)| other.as_str()).chain([name]).collect();
        names.iter().map(|name| format!("--set {name}=VALUE")).collect::<Vec<_>>().join(" ")
    }

    pub fn required(&self, field: &Field<'_>) -> FieldResult<String> {
        self.text(field)?.ok_or_else(|| field.reject("this field is required"))
    }

    pub fn count(&self, field: &Field<'_>) -> FieldResult<Option<u32>> {
        self.text(field)?
            .map(|text| text.parse().map_err(|_| field.reject("expected an integer")))
            .transpose()
    }

    /// If `text` ends with a variable that comes from the environment, returns the prefix and the name of the
    /// environment variable. For example, `Bearer ${token}` has the prefix `Bearer `.
    pub fn variable(&self, text: &str) -> Option<(String, String)> {
        let (prefix, name) = text.strip_suffix('}')?.split_once("${")?;
        let scopes = self.root.value["secrets"].as_object().into_iter().flat_map(|scopes| scopes.values());
        let mut defined = scopes.chain([&self.root.value["configuration"]]).map(|scope| &scope[name]);
        let variable = defined.find(|one| one["type"] == "env")?["key"].as_str()?;
        Some((prefix.to_owned(), variable.to_owned()))
    }
}

//! Reads another tool's document, and tracks which fields the translation has read.

use std::{cell::RefCell, collections::BTreeSet, time::Duration};

use recoup_model::yaml::Untyped;
use serde_json::Value;

use crate::Untranslated;

pub struct Source {
    document: Untyped,
    read: RefCell<BTreeSet<String>>,
}

impl Source {
    pub fn new(document: Untyped) -> Source {
        Source { document, read: RefCell::default() }
    }

    pub fn root(&self) -> Field<'_> {
        Field { source: self, path: String::new(), value: &self.document.value }
    }
}

/// A field, which may be missing.
#[derive(Clone)]
pub struct Field<'a> {
    source: &'a Source,
    path: String,
    /// The raw value. Accessing it does not mark the field as read.
    pub value: &'a Value,
}

/// A translated value, or the reason why the field cannot be translated.
pub type FieldResult<T> = Result<T, Untranslated>;

impl<'a> Field<'a> {
    pub fn at(&self, key: &str) -> Field<'a> {
        let path = if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) };
        Field { source: self.source, path, value: &self.value[key] }
    }

    /// Returns the items of a list. The result is empty for other types.
    pub fn items(&self) -> Vec<Field<'a>> {
        let items = self.value.as_array().into_iter().flatten().enumerate();
        items
            .map(|(n, value)| Field { source: self.source, path: format!("{}[{n}]", self.path), value })
            .collect()
    }

    /// Returns the entries of a mapping. The result is empty for other types.
    pub fn entries(&self) -> Vec<(&'a str, Field<'a>)> {
        self.value.as_object().into_iter().flatten().map(|(key, _)| (key.as_str(), self.at(key))).collect()
    }

    /// The entry of a mapping that must have exactly one.
    pub fn only_entry(&self) -> FieldResult<(&'a str, Field<'a>)> {
        let mut entries = self.entries();
        entries
            .pop()
            .filter(|_| entries.is_empty())
            .ok_or_else(|| self.reject("expected a mapping with exactly one key"))
    }

    /// Whether the field is present and not empty.
    pub fn is_given(&self) -> bool {
        match self.value {
            Value::Null => false,
            Value::String(text) => !text.is_empty(),
            Value::Array(items) => !items.is_empty(),
            Value::Object(entries) => !entries.is_empty(),
            Value::Bool(_) | Value::Number(_) => true,
        }
    }

    /// Returns the value, and marks the field and all nested fields as read.
    pub fn take(&self) -> &'a Value {
        self.source.read.borrow_mut().insert(self.path.clone());
        self.value
    }

    /// Marks fields as read that do not affect the experiment's behaviour.
    pub fn skip(&self, keys: &[&str]) {
        for key in keys {
            self.at(key).take();
        }
    }

    fn read<T>(&self, expected: &str, convert: impl Fn(&'a Value) -> Option<T>) -> FieldResult<Option<T>> {
        if !self.is_given() {
            return Ok(None);
        }
        convert(self.take()).map(Some).ok_or_else(|| self.reject(format!("expected {expected}")))
    }

    pub fn text(&self) -> FieldResult<Option<String>> {
        let is_single = |value: &&Value| value.is_number() || value.is_boolean();
        self.read("a string", |value| {
            value.as_str().map(str::to_owned).or_else(|| Some(value).filter(is_single).map(Value::to_string))
        })
    }

    pub fn required(&self) -> FieldResult<String> {
        self.text()?.ok_or_else(|| self.reject("this field is required"))
    }

    /// Reads a non-negative number. The upper limit keeps sums of durations from overflowing.
    pub fn number(&self) -> FieldResult<Option<f64>> {
        let number = |value: &Value| value.as_f64().or_else(|| value.as_str()?.parse().ok());
        self.read("a number from 0 to 1000000", |value| {
            number(value).filter(|number| (0.0..=1e6).contains(number))
        })
    }

    pub fn count(&self) -> FieldResult<Option<u32>> {
        match self.number()? {
            Some(number) if number.fract() != 0.0 => Err(self.reject("expected an integer")),
            number => Ok(number.map(|number| number as u32)),
        }
    }

    pub fn seconds(&self) -> FieldResult<Option<Duration>> {
        Ok(self.number()?.map(|seconds| Duration::from_millis((seconds * 1000.0).round() as u64)))
    }

    pub fn millis(&self) -> FieldResult<Option<Duration>> {
        Ok(self.number()?.map(|millis| Duration::from_millis(millis.round() as u64)))
    }

    pub fn flag(&self) -> FieldResult<Option<bool>> {
        self.read("true or false", Value::as_bool)
    }

    /// Returns the line number of the field or, if the field is missing, of its nearest ancestor.
    pub fn line(&self) -> usize {
        let enclosing = self.path.rmatch_indices(['.', '[']).map(|(cut, _)| &self.path[..cut]);
        let mut paths = std::iter::once(&*self.path).chain(enclosing).chain([""]);
        paths.find_map(|path| self.source.document.lines.get(path)).copied().unwrap_or(1)
    }

    pub fn reject(&self, why: impl Into<String>) -> Untranslated {
        Untranslated { line: self.line(), field: self.path.clone(), why: why.into() }
    }

    /// Returns the nested fields that have a value but were not read.
    pub fn unread(&self) -> Vec<Untranslated> {
        let read = self.source.read.borrow();
        if read.contains(&self.path) || !self.is_given() {
            return Vec::new();
        }
        let is_inside = |path: &&String| {
            path.strip_prefix(&self.path)
                .is_some_and(|rest| self.path.is_empty() || rest.starts_with(['.', '[']))
        };
        if !read
            .range(self.path.clone()..)
            .take_while(|path| path.starts_with(&self.path))
            .any(|path| is_inside(&path))
        {
            return vec![self.reject("recoup has no equivalent")];
        }
        let inner = self.items().into_iter().chain(self.entries().into_iter().map(|(_, field)| field));
        inner.flat_map(|field| field.unread()).collect()
    }
}

//! Reads streams without an experiment, for `recoup observe`.

use serde::Deserialize;

use super::{Streams, check, resolve_paths};
use crate::yaml::{self, Problem, ProblemCollector, SuiteError};

/// A suite, of which only the streams are read.
#[derive(Deserialize)]
struct Suite {
    spec: Spec,
}

#[derive(Deserialize)]
struct Spec {
    #[serde(default)]
    streams: Streams,
}

/// Adds the streams of a file to `all`. The file is a map of streams, or a suite.
///
/// # Errors
/// Returns all problems in the file. A file without streams is an error, and so is a name that a different
/// stream already uses.
pub fn load(file: &str, text: &str, all: &mut Streams) -> Result<(), SuiteError> {
    let mut problems = Vec::new();
    let mut count = 0;
    for mut document in yaml::documents(file, text)? {
        document.allow_bare_words(&["steps", "assertions", "expects"])?;
        let (at, mut streams) = if document.has("apiVersion") {
            ("spec.streams.", document.read::<Suite>()?.spec.streams)
        } else {
            ("", document.read::<Streams>()?)
        };
        let mut found = ProblemCollector::new(&document);
        check(&streams, at, &mut found);
        resolve_paths(&mut streams, file);
        count += streams.len();
        for (name, stream) in streams {
            let differs = all.get(&name).is_some_and(|other| *other != stream);
            found.reject_if(
                differs,
                format!("{at}{name}"),
                "an earlier stream has this name too: rename one of them",
            );
            all.insert(name, stream);
        }
        problems.extend(found.into_problems());
    }
    if count == 0 {
        let message =
            "the file has no stream: add an entry such as `shop: {http: {url: https://shop.example.com}}`";
        problems.push(Problem::of_file(file, message));
    }
    SuiteError::check(problems)
}

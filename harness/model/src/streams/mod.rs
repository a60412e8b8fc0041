//! The streams that a suite declares, one file for each kind.
//!
//! A new kind needs a file here and a line in the list below, and the same in `clusters/kubernetes/observe/declared/`.

mod clean_up;
mod destination;
mod dns;
mod exec;
mod field;
mod file;
mod grpc;
mod http;
mod kind;
mod lease;
mod names;
mod object;
mod on_workers;
mod planned;
mod pods;
mod reconcile;
mod tcp;
mod token;
mod write;

use std::collections::BTreeMap;

pub use clean_up::CleanUp;
pub use destination::Destination;
pub use dns::Dns;
pub use exec::{Exec, ExpectedEnd, allow_commands};
pub use field::{Field, as_text};
pub use file::load;
pub use grpc::Grpc;
pub use http::{Connection, Expect, HeaderValue, Http, Origin, Port, Secret, Statuses, Tls};
pub use kind::Kind;
use kind::Refuse;
pub use lease::Lease;
pub use names::{Namespaced, is_declared};
pub use object::ObjectState;
pub use on_workers::OnWorkers;
pub use planned::streams;
pub use pods::ReadyPods;
pub use reconcile::Reconcile;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
pub use tcp::{Payload, Tcp};
pub use token::Token;
pub use write::Write;

use crate::{limits, probes::Rate, suite::yaml::Findings, time::Span};

/// Declared streams, by their names.
pub type Streams = BTreeMap<String, StreamSpec>;

/// The list of kinds, by their keys in YAML.
macro_rules! kinds {
    ($($(#[$doc:meta])* $key:ident: $kind:ident,)*) => {
        /// A stream of your own: exactly one kind, and changes to its rate.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "camelCase", deny_unknown_fields)]
        pub struct StreamSpec {
            $($(#[$doc])* #[serde(default, skip_serializing_if = "Option::is_none")] pub $key: Option<$kind>,)*
            /// Time from the start of an attempt to the start of the next.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub period: Option<Span>,
            /// Time limit of an attempt.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub timeout: Option<Span>,
            /// A slower response counts as an outage from the request to the response.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub slow: Option<Span>,
            /// For `http`, `grpc`, `tcp`, `exec`, `object` and `pods`: it fails until a step creates what it asks for (default false).
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            pub fails_at_first: bool,
        }

        /// The settings of a stream, by its kind.
        #[derive(Clone, Copy, Debug)]
        pub enum Settings<'a> {
            $($(#[$doc])* $kind(&'a $kind),)*
        }

        impl StreamSpec {
            const KEYS: &[&str] = &[$(stringify!($key)),*];

            /// The kinds that are given, with their keys.
            fn given(&self) -> Vec<(&'static str, &dyn Kind)> {
                [$(self.$key.as_ref().map(|kind| (stringify!($key), kind as &dyn Kind))),*].into_iter().flatten().collect()
            }

            /// Its settings; none only if it is invalid.
            pub fn settings(&self) -> Option<Settings<'_>> {
                None$(.or(self.$key.as_ref().map(Settings::$kind)))*
            }
        }
    };
}

kinds! {
    /// HTTP requests to a Service, to pods or to a URL.
    http: Http,
    /// Looks up a full name in the cluster's DNS, from each worker.
    dns: Dns,
    /// Opens a TCP connection, or exchanges bytes on a new or a keep-alive one.
    tcp: Tcp,
    /// Asks a gRPC server for its health.
    grpc: Grpc,
    /// Runs a command in a pod.
    exec: Exec,
    /// Checks a field or a condition of any object.
    object: ObjectState,
    /// Reads who holds a Lease: `NAMESPACE/NAME`.
    lease: Lease,
    /// Counts ready pods.
    pods: ReadyPods,
    /// Changes a field of an object, and waits until its status follows.
    reconcile: Reconcile,
    /// Sends a change of an object as a dry run, which passes admission and stores nothing.
    write: Write,
    /// Asks the API servers whether they accept a token of a service account.
    token: Token,
    /// Creates a Service or a pod, and waits until each worker has acted on it.
    create: OnWorkers,
    /// Deletes a namespace or the owner of an object, and waits until Kubernetes has cleaned up.
    delete: CleanUp,
}

impl StreamSpec {
    /// Its kind; none only if it is invalid.
    pub fn kind(&self) -> Option<&dyn Kind> {
        self.given().first().map(|(_, kind)| *kind)
    }

    /// Its rate, with the defaults of its kind.
    pub fn rate(&self) -> Rate {
        let usual = self.kind().map(Kind::rate).unwrap_or_default();
        let period = self.period.unwrap_or(usual.period);
        let timeout = self.timeout.unwrap_or(usual.timeout);
        Rate { period, timeout, slow: self.slow.or(usual.slow) }
    }

    /// True if each worker sends its own requests.
    pub fn is_from_workers(&self) -> bool {
        self.kind().is_some_and(Kind::is_from_workers)
    }

    /// Where it connects to, if it is an `http`, `grpc` or `tcp` stream.
    pub fn destination(&self) -> Option<Destination> {
        self.request().as_ref().map(Http::destination).or_else(|| self.tcp.as_ref().map(Tcp::destination))
    }

    /// The request of an `http` or `grpc` stream.
    pub fn request(&self) -> Option<Http> {
        self.http.clone().or_else(|| self.grpc.as_ref().map(Grpc::request))
    }

    fn check(&self, refuse: &mut Refuse<'_>) {
        let given = self.given();
        refuse(given.len() != 1, "", &format!("needs exactly one of {}", Self::KEYS.join(", ")));
        let may_fail = self.destination().is_some()
            || self.exec.is_some()
            || self.object.is_some()
            || self.pods.is_some();
        let message = "is only for `http`, `grpc`, `tcp`, `exec`, `object` and `pods`";
        refuse(self.fails_at_first && !may_fail, ".failsAtFirst", message);
        let must_fail = self.object.as_ref().is_some_and(|object| object.changed == Some(true));
        let message = "cannot hold before a step: add `failsAtFirst: true` beside `object`";
        refuse(must_fail && !self.fails_at_first, ".object.changed", message);
        let (Rate { period, timeout, .. }, most) = (self.rate(), Exec::AT_ONCE);
        let message = format!(
            "could run more than {most} commands at once: its `timeout` of {timeout} must be at most {most} times its `period` of {period}"
        );
        refuse(self.exec.is_some() && timeout.0 / most > period.0, "", &message);
        for (key, kind) in given {
            kind.check(&mut |condition, field, message| {
                refuse(condition, &format!(".{key}{field}"), message)
            });
        }
        for (field, span) in [(".period", self.period), (".timeout", self.timeout), (".slow", self.slow)] {
            refuse(
                span.is_some_and(|span| span < limits::PERIOD),
                field,
                &format!("must be at least {}", limits::PERIOD),
            );
        }
    }
}

/// Checks the streams at the path `at`, which is empty or ends with a dot.
pub(crate) fn check(streams: &Streams, at: &str, found: &mut Findings<'_>) {
    let message = format!("has more than the limit of {} streams", limits::ENTRIES);
    found.refuse(streams.len() > limits::ENTRIES, at.trim_end_matches('.'), message);
    let mut changed = Vec::new();
    for (name, stream) in streams {
        let at = format!("{at}{name}");
        crate::suite::names::name(name, &at, found);
        found.refuse(
            !is_declared(name),
            &at,
            format!("{name:?} is the name of built-in streams: choose another"),
        );
        stream
            .check(&mut |condition, field, message| found.refuse(condition, format!("{at}{field}"), message));
        if let Some(Reconcile { object, change, .. }) = &stream.reconcile {
            found.refuse(changed.contains(&(object, change)), &at, "another stream changes the same field");
            changed.push((object, change));
        }
    }
}

/// Makes the paths in the streams relative to the folder from which their `file` was named.
pub(crate) fn resolve_paths(streams: &mut Streams, file: &str) {
    let files = streams.values_mut().filter_map(|StreamSpec { http, grpc, .. }| {
        let tls = http.as_mut().map(|http| &mut http.tls).or(grpc.as_mut().map(|grpc| &mut grpc.tls));
        tls?.as_mut()?.ca.as_mut()
    });
    files.for_each(|path| *path = crate::suite::names::beside(file, path));
}

//! The streams that a suite declares, one file for each type.
//!
//! To add a type, add a file here and a line to the list below. Then do the same in
//! `clusters/kubernetes/observe/declared/`.

mod cleanup;
mod destination;
mod dns;
mod error;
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

pub use cleanup::CleanUp;
pub use destination::Destination;
pub use dns::Dns;
pub use error::ParseReferenceError;
pub use exec::{Exec, ExpectedEnd, allow_commands};
pub use field::Field;
pub use file::load;
pub use grpc::Grpc;
pub use http::{Connection, Expect, HeaderValue, Http, Origin, Port, Secret, Statuses, Tls};
use kind::RejectIf;
pub use kind::StreamType;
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

use crate::{limits, probes::Rate, time::Span, yaml::ProblemCollector};

/// Declared streams, by their names.
pub type Streams = BTreeMap<String, StreamSpec>;

/// Defines `StreamSpec` and `Settings` from a list of YAML keys and stream types.
macro_rules! stream_types {
    ($($(#[$doc:meta])* $key:ident: $kind:ident,)*) => {
        /// A request or check that recoup repeats at a fixed rate. Set exactly one stream type, such as
        /// `http`, and optionally override its rate.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "camelCase", deny_unknown_fields)]
        pub struct StreamSpec {
            $($(#[$doc])* #[serde(default, skip_serializing_if = "Option::is_none")] pub $key: Option<$kind>,)*
            /// The interval between the starts of two attempts, for example `250ms`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub period: Option<Span>,
            /// The timeout of each attempt, for example `1s`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub timeout: Option<Span>,
            /// A latency threshold, for example `500ms`. A slower attempt counts as an outage from its
            /// request to its response.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub slow: Option<Span>,
            /// Set to `true` if the stream is expected to fail until a step creates its target (default
            /// false). Applies to `http`, `grpc`, `tcp`, `exec`, `object` and `pods`.
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            pub fails_at_first: bool,
        }

        /// The type-specific settings of a stream.
        #[derive(Clone, Copy, Debug)]
        pub enum Settings<'a> {
            $($(#[$doc])* $kind(&'a $kind),)*
        }

        impl StreamSpec {
            const KEYS: &[&str] = &[$(stringify!($key)),*];

            /// The stream types that are set, with their YAML keys.
            fn given(&self) -> Vec<(&'static str, &dyn StreamType)> {
                [$(self.$key.as_ref().map(|kind| (stringify!($key), kind as &dyn StreamType))),*].into_iter().flatten().collect()
            }

            /// The type-specific settings, or `None` if the stream is invalid.
            pub fn settings(&self) -> Option<Settings<'_>> {
                None$(.or(self.$key.as_ref().map(Settings::$kind)))*
            }
        }
    };
}

stream_types! {
    /// Sends HTTP requests to a Service, pods or a URL, for example `{service: shop/web}`.
    http: Http,
    /// Resolves a fully qualified name in the cluster DNS from each worker, for example
    /// `web.shop.svc.cluster.local`.
    dns: Dns,
    /// Opens a TCP connection, and optionally exchanges bytes on it.
    tcp: Tcp,
    /// Sends gRPC health checks.
    grpc: Grpc,
    /// Runs a command in a pod.
    exec: Exec,
    /// Checks a field or a condition of any object.
    object: ObjectState,
    /// Reads the holder of a Lease, given as `NAMESPACE/NAME`.
    lease: Lease,
    /// Counts ready pods.
    pods: ReadyPods,
    /// Changes a field of an object, and waits until the controller updates the status.
    reconcile: Reconcile,
    /// Updates an object in a server-side dry run, which goes through admission but stores nothing. The value
    /// is the object, for example `shop/configmap/settings`.
    write: Write,
    /// Checks that the API servers accept a service account token.
    token: Token,
    /// Creates a Service or pods, and waits until each worker routes the Service or starts its pod.
    create: OnWorkers,
    /// Deletes a namespace or the owner of an object, and waits until Kubernetes has cleaned up.
    delete: CleanUp,
}

impl StreamSpec {
    /// The stream type, or `None` if the stream is invalid.
    pub fn kind(&self) -> Option<&dyn StreamType> {
        self.given().first().map(|(_, kind)| *kind)
    }

    /// The rate, with the defaults of the stream type filled in.
    pub fn rate(&self) -> Rate {
        let usual = self.kind().map(StreamType::rate).unwrap_or_default();
        let period = self.period.unwrap_or(usual.period);
        let timeout = self.timeout.unwrap_or(usual.timeout);
        Rate { period, timeout, slow: self.slow.or(usual.slow) }
    }

    /// Whether each worker sends its own requests.
    pub fn is_from_workers(&self) -> bool {
        self.kind().is_some_and(StreamType::is_from_workers)
    }

    /// The destination of an `http`, `grpc` or `tcp` stream.
    pub fn destination(&self) -> Option<Destination> {
        self.request().as_ref().map(Http::destination).or_else(|| self.tcp.as_ref().map(Tcp::destination))
    }

    /// The request of an `http` or `grpc` stream.
    pub fn request(&self) -> Option<Http> {
        self.http.clone().or_else(|| self.grpc.as_ref().map(Grpc::request))
    }

    fn check(&self, reject_if: &mut RejectIf<'_>) {
        let given = self.given();
        reject_if(given.len() != 1, "", &format!("needs exactly one of {}", Self::KEYS.join(", ")));
        let may_fail = self.destination().is_some()
            || self.exec.is_some()
            || self.object.is_some()
            || self.pods.is_some();
        let message = "is only for `http`, `grpc`, `tcp`, `exec`, `object` and `pods`";
        reject_if(self.fails_at_first && !may_fail, ".failsAtFirst", message);
        let must_fail = self.object.as_ref().is_some_and(|object| object.changed == Some(true));
        let message = "cannot be true before the first step: add `failsAtFirst: true` next to `object`";
        reject_if(must_fail && !self.fails_at_first, ".object.changed", message);
        let (Rate { period, timeout, .. }, most) = (self.rate(), Exec::AT_ONCE);
        let message = format!(
            "could run more than {most} commands at once: its `timeout` of {timeout} must be at most {most} \
             times its `period` of {period}"
        );
        reject_if(self.exec.is_some() && timeout.0 / most > period.0, "", &message);
        for (key, kind) in given {
            kind.check(&mut |condition, field, message| {
                reject_if(condition, &format!(".{key}{field}"), message)
            });
        }
        for (field, span) in [(".period", self.period), (".timeout", self.timeout), (".slow", self.slow)] {
            reject_if(
                span.is_some_and(|span| span < limits::PERIOD),
                field,
                &format!("must be at least {}", limits::PERIOD),
            );
        }
    }
}

/// Checks the streams at the path `at`, which is empty or ends with a dot.
pub(crate) fn check(streams: &Streams, at: &str, found: &mut ProblemCollector<'_>) {
    let message = format!("has more than the limit of {} streams", limits::ENTRIES);
    found.reject_if(streams.len() > limits::ENTRIES, at.trim_end_matches('.'), message);
    let mut changed = Vec::new();
    for (name, stream) in streams {
        let at = format!("{at}{name}");
        crate::suite::names::name(name, &at, found);
        found.reject_if(
            !is_declared(name),
            &at,
            format!("{name:?} is reserved for built-in streams: choose another name"),
        );
        stream.check(&mut |condition, field, message| {
            found.reject_if(condition, format!("{at}{field}"), message)
        });
        if let Some(Reconcile { object, change, .. }) = &stream.reconcile {
            found.reject_if(
                changed.contains(&(object, change)),
                &at,
                "another stream changes the same field",
            );
            changed.push((object, change));
        }
    }
}

/// Resolves the paths in the streams against the directory of `file`.
pub(crate) fn resolve_paths(streams: &mut Streams, file: &str) {
    let files = streams.values_mut().filter_map(|StreamSpec { http, grpc, .. }| {
        let tls = http.as_mut().map(|http| &mut http.tls).or(grpc.as_mut().map(|grpc| &mut grpc.tls));
        tls?.as_mut()?.ca.as_mut()
    });
    files.for_each(|path| *path = crate::suite::names::beside(file, path));
}

//! Errors from parsing the references in a stream's settings.

/// A string could not be parsed as a reference to an object or a field.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseReferenceError {
    /// The string is not a valid [`Field`](super::Field).
    #[error("{text:?} is not a field path: write a path such as .spec.size or .spec.ports[0].port")]
    FieldPath {
        /// The input.
        text: String,
    },
    /// The string is not a valid [`Namespaced`](super::Namespaced).
    #[error("{text:?}: write NAMESPACE/NAME, for example shop/web")]
    NamespacedName {
        /// The input.
        text: String,
    },
}

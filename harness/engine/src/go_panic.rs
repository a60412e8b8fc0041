//! Recognises Go runtime panics in a log.

/// The messages of Go runtime panics. Other panics do not count, because a controller may call `panic` to
/// exit on purpose.
const PANICS: [&str; 9] = [
    "nil pointer dereference",
    "interface conversion",
    "index out of range",
    "slice bounds out of range",
    "integer divide by zero",
    "assignment to entry in nil map",
    "close of closed channel",
    "send on closed channel",
    "concurrent map",
];

/// Returns the runtime panic that a log line reports, if any.
pub(crate) fn panic_in(line: &str) -> Option<&'static str> {
    if !line.contains("panic") && !line.starts_with("fatal error") {
        return None;
    }
    PANICS.into_iter().find(|panic| line.contains(panic))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_panic_of_the_runtime_counts_even_if_it_is_recovered() {
        let recovered =
            r#"{"msg":"Observed a panic","panic":"runtime error: index out of range [1] with length 1"}"#;
        assert_eq!(panic_in(recovered), Some("index out of range"));
        assert_eq!(panic_in("fatal error: concurrent map writes"), Some("concurrent map"));
        assert_eq!(panic_in("panic: leader election lost"), None);
        assert_eq!(panic_in("IndexError: list index out of range"), None);
    }
}

//! The names of objects.

/// Whether `text` can be used as a URL path segment without escaping. Colons and upper case are allowed
/// because the names of RBAC roles contain them.
pub fn is_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._:@".contains(c);
    !matches!(text, "" | "." | "..") && text.chars().all(is_allowed)
}

//! The names of objects.

/// True if it can be a segment of a URL's path as it is. Names of roles have colons and capitals.
pub fn is_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._:@".contains(c);
    !matches!(text, "" | "." | "..") && text.chars().all(is_allowed)
}

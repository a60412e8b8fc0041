//! "Did you mean" suggestions for unknown names.

/// The maximum number of suggestions.
const MAX_SUGGESTIONS: usize = 3;
/// If no name is similar, all valid names are listed, provided that there are at most this many.
const LISTED: usize = 10;
/// The maximum number of characters to compare. Longer input is not a typo, and is slow to compare.
const LONGEST: usize = 200;

/// Up to three known names that resemble `given`, most similar first. Prefers names within a small edit
/// distance, and falls back to names that contain `given`.
pub fn similar<'a>(given: &str, known: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let ranked = ranked(given, known);
    let lower = given.to_lowercase();
    let least = ranked.first().map_or(0, |(distance, _)| *distance);
    let is_typo = |(distance, name): &&(usize, &str)| {
        *distance == least && *distance <= 1 + name.len().min(given.len()) / 4
    };
    let mut found: Vec<&(usize, &str)> = ranked.iter().filter(is_typo).collect();
    if found.is_empty() && given.len() >= 3 {
        found = ranked.iter().filter(|(_, name)| name.to_lowercase().contains(&lower)).collect();
    }
    found.into_iter().take(MAX_SUGGESTIONS).map(|(_, name)| *name).collect()
}

/// The three known names with the smallest edit distance from `given`, however large that distance is.
pub fn nearest<'a>(given: &str, known: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    ranked(given, known).into_iter().take(MAX_SUGGESTIONS).map(|(_, name)| name).collect()
}

fn ranked<'a>(given: &str, known: impl IntoIterator<Item = &'a str>) -> Vec<(usize, &'a str)> {
    let given: String = given.chars().take(LONGEST).flat_map(char::to_lowercase).collect();
    let distance = |name: &'a str| (strsim::osa_distance(&given, &name.to_lowercase()), name);
    let mut all: Vec<(usize, &str)> = known.into_iter().map(distance).collect();
    all.sort_by_key(|(distance, _)| *distance);
    all
}

/// The hint for an unknown name: suggests similar names, or lists valid names if none is similar.
pub(crate) fn choices(given: &str, known: &[&str]) -> String {
    let quoted = |words: Vec<&str>| words.iter().map(|word| format!("`{word}`")).collect::<Vec<_>>();
    let meant = similar(given, known.iter().copied());
    if !meant.is_empty() {
        format!("did you mean {}?", quoted(meant).join(" or "))
    } else if known.is_empty() {
        "there are no valid names here".to_owned()
    } else if known.len() <= LISTED {
        format!("expected {}", known.join(", "))
    } else {
        let nearest = quoted(nearest(given, known.iter().copied())).join(", ");
        format!("expected one of {} names, such as {nearest}", known.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_most_three_names_are_suggested() {
        let known: Vec<String> = (0..20).map(|n| format!("worker{n}")).collect();
        let known: Vec<&str> = known.iter().map(String::as_str).collect();
        assert_eq!(choices("worker", &known), "did you mean `worker0` or `worker1` or `worker2`?");
        assert_eq!(choices("Wroker17", &known), "did you mean `worker17`?");
        assert_eq!(choices("x", &known), "expected one of 20 names, such as `worker0`, `worker1`, `worker2`");
        assert_eq!(choices("x", &known[..2]), "expected worker0, worker1");
        assert_eq!(similar("prod", ["kind-dev", "gke_shop_production"]), ["gke_shop_production"]);
    }
}

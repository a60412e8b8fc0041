//! Human-readable formats of durations, counts and sizes. YAML and JSON use
//! [`Span::written`](crate::time::Span::written) instead.

use std::time::Duration;

/// Formats a duration, for example `0.42 ms`, `420 ms`, `1.42 s`, `104 s`, `2 min 30 s` or `2 h 5 min`.
///
/// Three significant digits: milliseconds (at most two decimals) below a second, seconds below two minutes, minutes and
/// seconds below two hours, then hours and minutes. Trailing zeros are printed only for rounded values: a budget is `30
/// s`, a measurement close to it `30.0 s`.
pub fn duration(length: Duration) -> String {
    let nanos = length.as_nanos();
    if nanos == 0 {
        return "0 s".into();
    }
    if rounded(nanos, 10_000) == 0 {
        return "below 0.01 ms".into();
    }
    let ms = (1_000_000, "ms");
    let s = (1_000_000_000, "s");
    let forms = [(ms, 10, 2), (ms, 100, 1), (ms, 1000, 0), (s, 10, 2), (s, 100, 1), (s, 120, 0)];
    // The rounded value determines the form: 999.6 ms is 1.00 s.
    for ((unit, name), below, digits) in forms {
        if let Some(text) = decimal(nanos, unit, below, digits) {
            return format!("{text} {name}");
        }
    }
    let seconds = rounded(nanos, 1_000_000_000);
    let minutes = rounded(nanos, 60_000_000_000);
    let (integer_part, unit, rest, smaller) = match seconds {
        ..7200 => (seconds / 60, "min", seconds % 60, "s"),
        _ => (minutes / 60, "h", minutes % 60, "min"),
    };
    if rest == 0 {
        format!("{integer_part} {unit}")
    } else {
        format!("{integer_part} {unit} {rest} {smaller}")
    }
}

/// Formats a range of durations, for example `13 s to 30 s` or `up to 30 s`.
pub fn range(low: Duration, high: Duration) -> String {
    let high = duration(high);
    if low.is_zero() { format!("up to {high}") } else { format!("{} to {high}", duration(low)) }
}

/// The time until something happened: `1.42 s` or `at once`.
pub fn delay(length: Duration) -> String {
    if length.is_zero() { "at once".into() } else { duration(length) }
}

/// [`duration`] for a number of seconds; a dash if the number is not a valid duration.
pub fn seconds(seconds: f64) -> String {
    Duration::try_from_secs_f64(seconds).map_or_else(|_| "–".into(), duration)
}

/// Formats an offset from the start of a run, for example `+37.9 s`. It always has one decimal, so that the
/// event can be found in the record.
pub fn moment(since_start: Duration) -> String {
    let tenths = rounded(since_start.as_nanos(), 100_000_000);
    format!("+{}.{} s", tenths / 10, tenths % 10)
}

/// Formats a count with its noun, for example `1 worker` or `2 workers`.
pub fn count(number: usize, thing: &str) -> String {
    format!("{number} {thing}{}", if number == 1 { "" } else { "s" })
}

/// Truncates `text` to `most` characters. A truncated text ends with `…`.
pub fn cut(text: String, most: usize) -> String {
    match text.chars().nth(most) {
        Some(_) => text.chars().take(most.saturating_sub(1)).chain(['…']).collect(),
        None => text,
    }
}

/// A number of bytes: `512 B`, `64 KiB`, `2.1 MiB`, `1.5 GiB`.
pub fn bytes(bytes: u64) -> String {
    let units: [(u64, &str); 3] = [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
    let Some((size, unit)) = units.into_iter().find(|(size, _)| bytes >= *size) else {
        return format!("{bytes} B");
    };
    let tenths = rounded(u128::from(bytes) * 10, u128::from(size));
    match (tenths % 10, bytes.is_multiple_of(size)) {
        (_, true) => format!("{} {unit}", bytes / size),
        _ if tenths >= 1000 => format!("{} {unit}", rounded(u128::from(bytes), u128::from(size))),
        (tenth, false) => format!("{}.{tenth} {unit}", tenths / 10),
    }
}

/// `number / unit`, rounded.
fn rounded(number: u128, unit: u128) -> u128 {
    (number + unit / 2) / unit
}

/// Formats `nanos / unit` with `digits` decimals. An exact value has no trailing zeros. Returns `None` if the
/// value rounds to `below` or more.
fn decimal(nanos: u128, unit: u128, below: u128, digits: u32) -> Option<String> {
    let scale = 10_u128.pow(digits);
    let scaled = rounded(nanos, unit / scale);
    if scaled >= below * scale {
        return None;
    }
    let mut text = format!("{}", scaled / scale);
    if digits > 0 {
        text += &format!(".{:0width$}", scaled % scale, width = digits as usize);
        if scaled * (unit / scale) == nanos {
            text.truncate(text.trim_end_matches('0').trim_end_matches('.').len());
        }
    }
    Some(text)
}

/// Joins items for a sentence, for example `a, b and c`.
pub fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    match &items[..] {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        _ => items.concat(),
    }
}

/// Like [`list`], but names at most three items: `a, b, c and 2 more`.
pub fn some(items: impl IntoIterator<Item = impl ToString>) -> String {
    let mut items = items.into_iter();
    let mut named: Vec<String> = items.by_ref().take(3).map(|item| item.to_string()).collect();
    let more: usize = items.count();
    named.extend((more > 0).then(|| format!("{more} more")));
    list(named)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_three_digits() {
        for (length, text) in [
            (0, "0 s"),
            (4, "below 0.01 ms"),
            (5, "0.01 ms"),
            (420, "0.42 ms"),
            (4_213, "4.21 ms"),
            (42_130, "42.1 ms"),
            (50_000, "50 ms"),
            (420_400, "420 ms"),
            (999_499, "999 ms"),
            (999_600, "1.00 s"),
            (1_000_000, "1 s"),
            (1_424_000, "1.42 s"),
            (1_401_000, "1.40 s"),
            (1_400_000, "1.4 s"),
            (9_600_000, "9.6 s"),
            (9_996_000, "10.0 s"),
            (37_938_208, "37.9 s"),
            (30_000_000, "30 s"),
            (30_001_000, "30.0 s"),
            (99_960_000, "100 s"),
            (103_700_000, "104 s"),
            (119_600_000, "2 min"),
            (120_000_000, "2 min"),
            (150_200_000, "2 min 30 s"),
            (3_600_000_000, "60 min"),
            (7_200_000_000, "2 h"),
            (7_500_000_000, "2 h 5 min"),
        ] {
            assert_eq!(duration(Duration::from_micros(length)), text, "{length} µs");
        }
        assert_eq!(duration(Duration::from_nanos(1)), "below 0.01 ms");
        assert_eq!((delay(Duration::ZERO), delay(Duration::from_secs(1))), ("at once".into(), "1 s".into()));
        let bounds = |low, high| range(Duration::from_secs(low), Duration::from_secs(high));
        assert_eq!((bounds(0, 30), bounds(13, 30)), ("up to 30 s".into(), "13 s to 30 s".into()));
        assert_eq!(
            (seconds(1.5), seconds(f64::NAN), seconds(-1.0)),
            ("1.5 s".into(), "–".into(), "–".into())
        );
    }

    #[test]
    fn moments_and_sizes_are_rounded() {
        assert_eq!(moment(Duration::from_micros(37_938_208)), "+37.9 s");
        assert_eq!(moment(Duration::from_secs(1234)), "+1234.0 s");
        for (size, text) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (64 << 10, "64 KiB"),
            (2_200_000, "2.1 MiB"),
            (123 << 20, "123 MiB"),
            (130_000_000, "124 MiB"),
            (3 << 29, "1.5 GiB"),
        ] {
            assert_eq!(bytes(size), text);
        }
    }
}

//! Common parts of the drawings.

use maud::{Markup, html};
use recoup_model::humanize;

/// A coordinate with at most one decimal.
pub(super) fn n(value: f64) -> String {
    let text = format!("{value:.1}");
    text.strip_suffix(".0").map(str::to_owned).unwrap_or(text)
}

/// The approximate width of a text, erring on the large side.
pub(super) fn text_width(text: &str) -> f64 {
    text.chars().count() as f64 * 6.9
}

/// Cuts a text to a width, with an ellipsis.
pub(super) fn fit(text: &str, width: f64) -> String {
    if text_width(text) <= width {
        return text.to_owned();
    }
    let letters = ((width / 6.9).floor().max(2.0) as usize) - 1;
    text.chars().take(letters).collect::<String>() + "…"
}

/// The width of the shortest bars.
pub(super) const NARROWEST: f64 = 2.5;

pub(super) fn bar(class: &str, (x, to): (f64, f64), (y, height): (f64, f64)) -> Markup {
    let width = (to - x).max(NARROWEST);
    html! { rect class=(class) x=(n(x)) y=(n(y)) width=(n(width)) height=(n(height)) rx="2" {} }
}

pub(super) fn line(class: &str, (x, y): (f64, f64), (to_x, to_y): (f64, f64)) -> Markup {
    html! { line class=(class) x1=(n(x)) y1=(n(y)) x2=(n(to_x)) y2=(n(to_y)) {} }
}

/// A text with its baseline at `y`.
pub(super) fn text(class: &str, x: f64, y: f64, text: &str) -> Markup {
    html! { text class=(class) x=(n(x)) y=(n(y)) { (text) } }
}

/// Converts values to coordinates.
pub(super) struct Axis {
    /// The values at both ends, or their logarithms.
    values: (f64, f64),
    coordinates: (f64, f64),
    logarithmic: bool,
}

impl Axis {
    pub(super) fn new(values: (f64, f64), coordinates: (f64, f64)) -> Axis {
        Axis { values, coordinates, logarithmic: false }
    }

    /// A logarithmic axis for these times in seconds, from one power of ten to another.
    pub(super) fn decades(seconds: impl Iterator<Item = f64>, coordinates: (f64, f64)) -> Axis {
        let range = |(low, high): (f64, f64), seconds: f64| (low.min(seconds), high.max(seconds));
        let (low, high) = seconds.map(|seconds| seconds.max(1e-5).log10()).fold((f64::INFINITY, -5.0), range);
        let low = if low.is_finite() { low.floor() } else { -3.0 };
        Axis { values: (low, high.ceil().max(low + 1.0)), coordinates, logarithmic: true }
    }

    /// The coordinate of a value, limited to the axis.
    pub(super) fn at(&self, value: f64) -> f64 {
        let value = if self.logarithmic { value.max(1e-5).log10() } else { value };
        let ((low, high), (from, to)) = (self.values, self.coordinates);
        from + ((value - low) / (high - low)).clamp(0.0, 1.0) * (to - from)
    }

    /// Coordinates and labels of the powers of ten.
    pub(super) fn ticks(&self) -> impl Iterator<Item = (f64, String)> {
        let decades = (self.values.0 as i32..=self.values.1 as i32).map(|decade| 10_f64.powi(decade));
        decades.map(|seconds| (self.at(seconds), humanize::seconds(seconds)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_short_and_texts_fit() {
        assert_eq!(n(12.0), "12");
        assert_eq!(n(12.34), "12.3");
        assert_eq!(fit("short", 100.0), "short");
        let cut = fit("a text that is a good deal too long", 100.0);
        assert!(cut.ends_with('…') && text_width(&cut) <= 100.0, "{cut}");
    }
}

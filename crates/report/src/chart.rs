//! A chart of how long a client had to wait for each write, in the terminal and as an SVG file.

use super::Symbols;
use super::event::Waits;
use common::text::human_span;
use std::fmt::Write as _;

/// One line of bars. Their height grows with the logarithm of the wait, from 10 ms to the longest one, or to a second if all are shorter.
pub(super) fn bars(waits: &[f64], symbols: Symbols) -> String {
    let heights: Vec<char> = symbols.heights.chars().collect();
    let longest = waits.iter().copied().fold(1.0, f64::max);
    let highest = heights.len() - 1;
    let bar = |wait: &f64| {
        let place = (0..=highest).find(|place| *wait <= level(*place, highest, longest));
        heights.get(place.unwrap_or(highest)).copied().unwrap_or(' ')
    };
    waits.iter().map(bar).collect()
}

/// The longest wait that is drawn with a bar of `height`.
fn level(height: usize, highest: usize, longest: f64) -> f64 {
    const SHORTEST: f64 = 0.01;
    #[expect(clippy::cast_precision_loss, reason = "there are few heights")]
    let share = height as f64 / highest as f64;
    SHORTEST * (longest / SHORTEST).powf(share)
}

/// The same as an SVG image.
#[must_use]
pub fn svg(title: &str, waits: &Waits) -> String {
    const WIDTH: f64 = 720.0;
    const HEIGHT: f64 = 240.0;
    let Waits { longest: waits, seconds } = waits;
    let longest = waits.iter().copied().fold(0.01, f64::max);
    #[expect(clippy::cast_precision_loss, reason = "there are few bars")]
    let step = WIDTH / waits.len().max(1) as f64;
    let mut bars = String::new();
    let mut x = 0.0;
    for wait in waits {
        let height = HEIGHT * wait / longest;
        let _ = writeln!(
            bars,
            "<rect x=\"{:.1}\" y=\"{:.1}\" width=\"{:.1}\" height=\"{height:.1}\"/>",
            60.0 + x,
            50.0 + HEIGHT - height,
            step * 0.8
        );
        x += step;
    }
    let title = title.replace('&', "&amp;").replace('<', "&lt;");
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 800 330\" font-family=\"sans-serif\" font-size=\"13\">
<rect width=\"800\" height=\"330\" fill=\"white\"/>
<text x=\"60\" y=\"28\" font-size=\"16\">{title}</text>
<text x=\"54\" y=\"58\" text-anchor=\"end\">{}</text>
<text x=\"54\" y=\"290\" text-anchor=\"end\">0</text>
<text x=\"60\" y=\"312\">0 s</text>
<text x=\"780\" y=\"312\" text-anchor=\"end\">{seconds:.0} s</text>
<g fill=\"#2563eb\">
{bars}</g>
</svg>
",
        human_span(longest)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn higher_bars_for_longer_waits() {
        for (waits, unicode, ascii) in [
            (&[0.02, 0.02, 1.3, 1.3, 0.05, 0.02][..], "▂▂██▄▂", "..##-."),
            (&[0.0, 0.01, 0.04], "▁▁▄", "__-"),
            (&[], "", ""),
        ] {
            assert_eq!(bars(waits, Symbols::UNICODE), unicode, "{waits:?}");
            assert_eq!(bars(waits, Symbols::ASCII), ascii, "{waits:?}");
        }
    }

    #[test]
    fn an_image_has_a_bar_for_each_wait() {
        let image = svg("a < b & c", &Waits { longest: vec![0.02, 1.0, 0.5], seconds: 8.4 });
        assert_eq!(image.matches("<rect ").count(), 4);
        assert!(
            image.contains(">a &lt; b &amp; c<") && image.contains(">8 s<") && image.contains("height=\"240.0\""),
            "{image}"
        );
    }
}

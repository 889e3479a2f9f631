//! Draws ratios as bars on a logarithmic scale: to the right where Weft is better. Pure.

use super::usage;
use crate::report::{Measurement, number};
use crate::stats::{Spread, to_f64};

/// Middle tones that read on white and on black: an image cannot know the theme of its page.
const GRAY: &str = "#767d86";
const BLUE: &str = "#2f81f7";
const ORANGE: &str = "#d1651a";

/// In pixels: the height of a row, where the ratio 1 is, and the longest bar.
const ROW: f64 = 24.0;
const AXIS: f64 = 570.0;
const REACH: f64 = 140.0;

/// Returns the image, with a row for each measurement that has a ratio.
pub(super) fn svg(compared: &[Measurement]) -> String {
    let rows: Vec<(&Measurement, Spread)> =
        compared.iter().filter_map(|found| Some((found, found.advantage()?))).collect();
    let ends = rows.iter().flat_map(|(_, ratio)| [ratio.q1, ratio.q3]);
    let scale = REACH / ends.map(|end| end.ln().abs()).fold(1.0, f64::max);
    let height = ROW * to_f64(rows.len() + 2);
    let mut lines = vec![
        format!(
            "<svg xmlns='http://www.w3.org/2000/svg' width='820' height='{height}' \
             viewBox='0 0 820 {height}' font-family='sans-serif' font-size='13' fill='{GRAY}'>"
        ),
        format!(
            "<text x='{AXIS}' y='16' text-anchor='middle'>Weft is ahead on the right: logarithmic, \
             with quartiles</text>"
        ),
        format!("<path d='M{AXIS} {ROW}V{height}' stroke='{GRAY}'/>"),
    ];
    for (index, (found, ratio)) in rows.iter().enumerate() {
        lines.push(bar(found, ratio, scale, ROW * to_f64(index + 2)));
    }
    lines.push("</svg>\n".to_owned());
    lines.join("\n")
}

fn bar(found: &Measurement, ratio: &Spread, scale: f64, y: f64) -> String {
    let [q1, end, q3] = [ratio.q1, ratio.median, ratio.q3].map(|at| AXIS + scale * at.ln());
    let (color, verdict) = match ratio.median {
        _ if ratio.is_tie() => (GRAY, "level".to_owned()),
        gain => (
            if gain > 1.0 { BLUE } else { ORANGE },
            usage::difference(found).unwrap_or_else(|| format!("{}×", number(gain))),
        ),
    };
    let peer = found.peer.as_ref().map_or("", |peer| peer.name.as_str());
    let label = format!("{}: {peer}", found.what).replace('&', "&amp;").replace('<', "&lt;");
    let beside = q1.max(q3).max(AXIS) + 8.0;
    format!(
        "<text y='{y}' dy='4'>{label}</text>\n\
         <path d='M{AXIS} {y}H{end:.0}' stroke='{color}' stroke-width='14' opacity='0.6'/>\n\
         <path d='M{q1:.0} {y}H{q3:.0}' stroke='{color}' stroke-width='3'/>\n\
         <text x='{beside:.0}' y='{y}' dy='4'>{verdict}</text>"
    )
}

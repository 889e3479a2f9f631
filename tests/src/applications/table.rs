//! Renders outcomes as a Markdown table of applications and steps.

use super::outcome::Step;
use super::{Application, Outcome, Run, Verdict};

/// Renders Compose's outcomes, and Weft's beside them unless `weft` is empty.
pub fn table(
    run: &Run,
    applications: &[Application],
    compose: &[Outcome],
    weft: &[Outcome],
) -> String {
    let title = if weft.is_empty() { "Compose" } else { "Compose / Weft" };
    let mut steps = run.steps().to_vec();
    if run.has_faults() && applications.iter().any(|it| it.settings.shared_network.is_some()) {
        steps.push(Step::Faults);
    }
    let mut text = row(title, steps.iter().copied().map(|step| step.name().to_owned()), "verdict");
    text += &row("---", steps.iter().copied().map(|_| "---".to_owned()), "---");
    for (index, (application, judge)) in applications.iter().zip(compose).enumerate() {
        let weft = weft.get(index);
        let cells = steps.iter().copied().map(|step| match weft {
            Some(weft) => format!("{} / {}", cell(judge, step), cell(weft, step)),
            None => cell(judge, step),
        });
        let verdict = weft.map_or("", |weft| match weft.verdict(judge) {
            Verdict::AsGood => "as good",
            Verdict::Explained => "explained",
            Verdict::Worse => "WORSE",
            Verdict::Unjudged => "UNJUDGED",
        });
        text += &row(&application.name, cells, verdict);
    }
    text
}

fn row(name: &str, cells: impl Iterator<Item = String>, verdict: &str) -> String {
    let cells = cells.map(|cell| format!("{cell:13}")).collect::<Vec<_>>().join(" | ");
    format!("| {name:16} | {cells} | {verdict:9} |\n")
}

fn cell(outcome: &Outcome, step: Step) -> String {
    match outcome.failure {
        Some((failed, _)) if failed == step => "FAIL".to_owned(),
        Some((failed, _)) if failed < step => "-".to_owned(),
        _ if step == Step::Faults && !outcome.survived_faults => "-".to_owned(),
        _ if step == Step::Release => format!("{:.0} s", outcome.downtime.as_secs_f64()),
        _ => "ok".to_owned(),
    }
}

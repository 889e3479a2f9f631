//! Reads the labels that turn all labels of another proxy on or off.

use super::refusals::{self, Doubts};
use super::{Labels, Problem, Reading, values};
use crate::route::Dialect;

/// What the labels with a key say, in any case; `None` if there is none.
///
/// # Errors
/// One cannot be read, or they contradict each other.
pub(crate) fn position(labels: &Labels, key: &str) -> Result<Option<bool>, Problem> {
    let mut position = None;
    for (label, value) in labels.iter().filter(|(label, _)| label.eq_ignore_ascii_case(key)) {
        let problem = |what: &str| Problem {
            label: label.clone(),
            message: format!(
                "{what}; until then, the routes of these labels refuse their requests"
            ),
            fatal: true,
            is_mistake: true,
        };
        let is_on = match value.trim() {
            // Those proxies are written in Go, which reads these too.
            "t" | "T" => true,
            "f" | "F" => false,
            text => values::flag(text).map_err(|expected| problem(&expected))?,
        };
        if position.replace(is_on) == Some(!is_on) {
            return Err(problem("contradicts the same label in another case: remove one of them"));
        }
    }
    Ok(position)
}

/// Calls `read` unless the switch is off. If its position is unknown, the routes become refusals:
/// serving them may expose a service, and dropping them would leave their requests to a route
/// without their guards.
pub(super) fn read(
    position: Result<bool, Problem>,
    dialect: Dialect,
    reading: &mut Reading,
    read: impl FnOnce(&mut Reading),
) {
    match position {
        Ok(false) => {}
        Ok(true) => read(reading),
        Err(problem) => {
            let first = reading.routes.len();
            reading.problems.push(problem.clone());
            read(reading);
            let routes = reading.routes.split_off(first);
            reading.routes.extend(refusals::of(
                dialect,
                routes,
                &mut [problem],
                &Doubts::default(),
            ));
        }
    }
}

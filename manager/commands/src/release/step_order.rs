//! Finds an order in which the steps of a release are accepted. Pure.

use crate::error::ApiError;

/// Takes the steps of a release, and returns those that stay refused. One that is refused may need a
/// port or a route that a later one frees.
pub fn take_steps<T>(
    mut steps: Vec<T>,
    mut take: impl FnMut(&T) -> Result<(), ApiError>,
) -> Vec<(T, ApiError)> {
    loop {
        let count = steps.len();
        let refused: Vec<_> = steps
            .into_iter()
            .filter_map(|step| take(&step).err().map(|error| (step, error)))
            .collect();
        if refused.len() == count {
            return refused;
        }
        steps = refused.into_iter().map(|(step, _)| step).collect();
    }
}

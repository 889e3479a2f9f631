//! Limits on the routes of one service, far above what real configurations need.

use super::{Problem, Reading};

/// Maximum number of host names per route.
pub(crate) const MAX_HOSTS: usize = 1000;
/// Maximum number of paths per route.
pub(crate) const MAX_PATHS: usize = 100;
/// Maximum length of a path, in bytes.
pub(crate) const MAX_PATH_LENGTH: usize = 1024;
/// Maximum length of a header that a route sets, in bytes.
pub(crate) const MAX_HEADER_LENGTH: usize = 4096;
/// Maximum number of routes per service.
pub(crate) const MAX_ROUTES: usize = 200;
/// Maximum number of host and path combinations per service.
pub(crate) const MAX_PAIRS: usize = 5000;
/// Maximum number of problems to report.
pub(crate) const MAX_PROBLEMS: usize = 50;

/// Drops the routes of a service that has too many.
pub(crate) fn check(reading: &mut Reading) {
    let size = |reading: &Reading| {
        let matches = reading.routes.iter().map(|route| &route.matches);
        matches
            .map(|matches| matches.hosts.len().max(1) * matches.paths.len().max(1))
            .sum::<usize>()
    };
    let too_many_routes = reading.routes.len() > MAX_ROUTES;
    if too_many_routes || size(reading) > MAX_PAIRS {
        let Some(first) = reading.routes.first() else {
            return;
        };
        reading.problems.push(Problem {
            label: format!("{}*", first.dialect.prefix()),
            message: if too_many_routes {
                format!("expected at most {MAX_ROUTES} routes per service")
            } else {
                format!("expected at most {MAX_PAIRS} pairs of host name and path")
            },
            fatal: first.dialect.is_strict(),
        });
        reading.routes.clear();
    }
    reading.problems.truncate(MAX_PROBLEMS);
}

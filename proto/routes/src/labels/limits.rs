//! Limits of what one service may ask of the routers, far above what people bring.

use super::{Problem, Reading};

/// Host names of one route.
pub(crate) const HOSTS: usize = 1000;
/// Paths of one route.
pub(crate) const PATHS: usize = 100;
/// Bytes of a path.
pub(crate) const PATH_LENGTH: usize = 1024;
/// Bytes of a header that routes set.
pub(crate) const HEADER_LENGTH: usize = 4096;
/// Routes of one service.
pub(crate) const ROUTES: usize = 200;
/// Pairs of host name and path of one service.
pub(crate) const PAIRS: usize = 5000;
/// Problems that are told at once.
pub(crate) const PROBLEMS: usize = 50;

/// Drops the routes of a service that has too many.
pub(crate) fn check(reading: &mut Reading) {
    let size = |reading: &Reading| {
        let matches = reading.routes.iter().map(|route| &route.matches);
        matches
            .map(|matches| matches.hosts.len().max(1) * matches.paths.len().max(1))
            .sum::<usize>()
    };
    let many = reading.routes.len() > ROUTES;
    if many || size(reading) > PAIRS {
        let Some(first) = reading.routes.first() else {
            return;
        };
        reading.problems.push(Problem {
            label: format!("{}*", first.dialect.prefix()),
            message: match many {
                true => format!("expected at most {ROUTES} routes of one service"),
                false => format!("expected at most {PAIRS} pairs of host name and path"),
            },
            fatal: first.dialect.refuses(),
        });
        reading.routes.clear();
    }
    reading.problems.truncate(PROBLEMS);
}

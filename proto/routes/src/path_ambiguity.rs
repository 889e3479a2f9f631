//! Checks that a task's server cannot take a path for that of another route.
//!
//! Servers differ in whether they decode separators, drop parameters (`/a;x=1/b`), merge slashes and
//! resolve dots, so one path has several readings. Each must lead to the route that was matched.

use crate::normalize;
use crate::route::{Action, Dialect, Forward, Route};
use crate::step::Step;
use crate::table::{Entry, Request, Table};
use std::sync::Arc;

/// Maximum number of readings. A path with more is built to confuse, and is refused.
const READINGS_MAX: usize = 32;

/// What a server may do to a path, in the order in which servers do it. `None`: it leads above `/`.
const STEPS: [fn(&str) -> Option<String>; 9] = [
    |path| Some(without_parameters(path)),
    |path| Some(path.replace("%2F", "/")),
    |path| Some(path.replace("%5C", "/")),
    |path| Some(path.replace("%3B", ";").replace("%2B", "+")),
    |path| Some(without_parameters(path)),
    |path| Some(merged(path)),
    |path| resolved(path, ""),
    |path| resolved(path, "/"),
    |path| Some(merged(path)),
];

/// Returns a path and all its other readings; `None` if one leads above `/`, or they are too many.
pub(crate) fn readings(path: &str) -> Option<Vec<String>> {
    let mut all = vec![path.to_owned()];
    for step in STEPS {
        for reading in all.iter().map(|path| step(path)).collect::<Option<Vec<_>>>()? {
            if !all.contains(&reading) {
                all.push(reading);
            }
        }
        if all.len() > READINGS_MAX {
            return None;
        }
    }
    Some(all)
}

fn without_parameters(path: &str) -> String {
    let names = path.split('/').map(|segment| segment.split(';').next().unwrap_or_default());
    names.collect::<Vec<_>>().join("/")
}

fn merged(path: &str) -> String {
    let mut characters: Vec<char> = path.chars().collect();
    characters.dedup_by(|one, other| (*one, *other) == ('/', '/'));
    characters.into_iter().collect()
}

/// Resolves `.` and `..`. `end` follows a path that ended with one of them.
fn resolved(path: &str, end: &str) -> Option<String> {
    let mut names = Vec::new();
    for name in path.split('/').skip(1) {
        match name {
            "." => {}
            ".." => _ = names.pop()?,
            name => names.push(name),
        }
    }
    let open = !names.is_empty() && (path.ends_with("/.") || path.ends_with("/.."));
    Some(format!("/{}{}", names.join("/"), if open { end } else { "" }))
}

/// Whether a normalized path can have other readings. Most cannot.
pub(crate) fn has_others(path: &str) -> bool {
    const TELLING: [&str; 5] = [";", "%2F", "%5C", "%3B", "%2B"];
    path.bytes().any(|byte| matches!(byte, b'%' | b';'))
        && TELLING.iter().any(|text| path.contains(text))
}

impl<T> Table<T> {
    /// Returns a reading of the request's path that does not belong to the routes that were `found`.
    pub(crate) fn other_reading(
        &self,
        request: &Request<'_>,
        found: &[Entry<T>],
    ) -> Option<String> {
        self.misreading(request, request.path, found, |other| are_same(other, found))
    }

    /// Checks the path that a task gets, if it is not the normalized one by which the routes were
    /// `found`: a server that decodes or resolves less must not find other guards there.
    pub fn allows_spelling(&self, request: &Request<'_>, found: &[Entry<T>], sent: &str) -> bool {
        let fits = |other: &[Entry<T>]| {
            // Traefik itself matches without decoding reserved characters.
            let lenient = |entry: &Entry<T>| {
                entry.route.dialect != Dialect::Traefik
                    && other.iter().all(|other| guards_no_more(&other.route, &entry.route))
            };
            are_same(other, found) || found.iter().all(lenient)
        };
        normalize::spellings(sent).is_ok_and(|spellings| {
            spellings.iter().all(|path| self.misreading(request, path, found, fits).is_none())
        })
    }

    fn misreading(
        &self,
        request: &Request<'_>,
        path: &str,
        found: &[Entry<T>],
        fits: impl Fn(&[Entry<T>]) -> bool,
    ) -> Option<String> {
        let Some(readings) = readings(path) else {
            return Some("/..".to_owned());
        };
        // After a rewrite, `..` leads to another place than here.
        let rewrites = found.iter().any(|entry| may_rewrite(&entry.route));
        let misleads = |path: &String| {
            rewrites && path.split('/').any(|name| name == "..")
                || !fits(self.first(&Request { path, ..*request }))
        };
        readings.into_iter().rfind(misleads)
    }
}

/// Compares routes by identity.
fn are_same<T>(some: &[Entry<T>], others: &[Entry<T>]) -> bool {
    let mut pairs = some.iter().zip(others);
    some.len() == others.len() && pairs.all(|(one, other)| Arc::ptr_eq(&one.route, &other.route))
}

/// Returns the settings without those that are known to keep nobody out.
fn guards(forward: &Forward) -> Forward {
    let open = Forward::to(0);
    Forward {
        port: open.port,
        protocol: open.protocol,
        balance: open.balance,
        weight: open.weight,
        per_service: open.per_service,
        rewrites: open.rewrites,
        keep_path: open.keep_path,
        host: open.host,
        task_as_host: open.task_as_host,
        response_headers: open.response_headers,
        compress: open.compress,
        timeouts: open.timeouts,
        proxy_protocol: open.proxy_protocol,
        ..forward.clone()
    }
}

/// Whether `other` admits every request that `route` does.
fn guards_no_more(other: &Route, route: &Route) -> bool {
    match (&other.action, &route.action) {
        (Action::Forward(other), Action::Forward(own)) => {
            [Forward::to(0), guards(own)].contains(&guards(other))
        }
        // Redirects and refusals pass nothing to a task.
        (_, own) => !matches!(own, Action::Forward(_)),
    }
}

/// Whether the route changes the paths of some requests.
fn may_rewrite(route: &Route) -> bool {
    let Action::Forward(forward) = &route.action else {
        return false;
    };
    !forward.rewrites.is_empty() || forward.steps.iter().any(|step| matches!(step, Step::Path(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_read_with_and_without_each_leniency() {
        let cases: [(&str, &[&str]); 6] = [
            ("/a%2Fb", &["/a/b"]),
            ("/%2Fadmin", &["//admin", "/admin"]),
            ("/a%5Cb", &["/a/b"]),
            ("/admin;x=1/y", &["/admin/y"]),
            ("/c%2B%2B", &["/c++"]),
            ("/a/b/..;", &["/a/b/..", "/a", "/a/"]),
        ];
        for (path, others) in cases {
            assert!(has_others(path), "{path}");
            assert_eq!(&readings(path).unwrap()[1..], others, "{path}");
        }
        assert!(!has_others("/a%20b/"));
    }

    #[test]
    fn a_path_that_can_lead_above_the_root_or_be_read_in_too_many_ways_has_no_readings() {
        assert_eq!(readings("/a/..%2F..%2Fb"), None);
        assert_eq!(readings("/a/b/c;1%2F%2F.%5C..%3B2%2B/;/.;/d"), None);
    }
}

//! Keeps the clients outside a route's `from` away from its requests. They would otherwise reach the
//! same tasks through a wider route of the service.

use crate::route::{Action, Dialect, Matches, Route};
use crate::rule_precedence::Rule;
use crate::table::{Entry, Request, Table};
use crate::{normalize, path_ambiguity};
use std::cmp::Ordering;

impl Route {
    /// Checks whether it names its clients with `from`. Traefik's allow lists deny the others by
    /// themselves, and its `ClientIP` only chooses a router.
    pub(crate) fn lists_clients(&self) -> bool {
        self.dialect == Dialect::Weft && !self.matches.clients.is_empty()
    }
}

impl<T> Table<T> {
    /// Checks whether a request must be denied although routes were `found` for it: one of their
    /// services has a narrower route for it, whose networks do not have the client. `sent` is the path
    /// that a task would get.
    pub fn keeps_out(
        &self,
        request: &Request<'_>,
        sent: &str,
        found: &[Entry<T>],
        is_same_service: impl Fn(&T, &T) -> bool,
    ) -> bool {
        let client = request.client.to_canonical();
        self.lookup(request.host).with_listed_clients().any(|listed| {
            let is_bypassed_by = |wider: &Entry<T>| {
                is_same_service(&listed.service, &wider.service)
                    && matches!(wider.route.action, Action::Forward(_))
                    && is_narrower(&listed.route, &wider.route, request, sent)
            };
            !listed.route.matches.clients.iter().any(|net| net.contains(&client))
                && found.iter().any(is_bypassed_by)
        })
    }
}

/// Checks whether `listed` is for a part of the requests of `found`, and this one is among them in some
/// reading of its path. A route for the very same requests says what the other clients get.
fn is_narrower(listed: &Route, found: &Route, request: &Request<'_>, sent: &str) -> bool {
    let is_narrower_for = |path: &str| {
        let rules = rule_for(listed, &Request { path, ..*request })
            .and_then(|listed| Some((listed, rule_for(found, request)?)));
        rules.is_some_and(|(listed, found)| {
            let place = |rule: &Rule| (rule.host.clone(), rule.length, rule.path.clone());
            match place(&listed).cmp(&place(&found)) {
                Ordering::Less => true,
                Ordering::Equal => {
                    listed.conditions != found.conditions
                        && listed.conditions.count() >= found.conditions.count()
                }
                Ordering::Greater => false,
            }
        })
    };
    if sent == request.path && !path_ambiguity::has_others(sent) {
        return is_narrower_for(sent);
    }
    // A path whose readings are not known could be any.
    let Ok(spellings) = normalize::spellings(sent) else {
        return true;
    };
    spellings.iter().map(String::as_str).chain([request.path]).any(|path| {
        path_ambiguity::readings(path).is_none_or(|all| all.iter().any(|it| is_narrower_for(it)))
    })
}

/// Returns the most specific rule of a route that would take a request from any client, by any scheme.
fn rule_for(route: &Route, request: &Request<'_>) -> Option<Rule> {
    let paths = &route.matches.paths;
    // Most requests end here, before anything is allocated.
    if !paths.is_empty() && !paths.iter().any(|path| path.takes(request.path)) {
        return None;
    }
    let matches = Matches { clients: Vec::new(), scheme: None, ..route.matches.clone() };
    Rule::of(&Route { matches, ..route.clone() }).into_iter().find(|rule| {
        rule.host.takes(request.host)
            && rule.path.takes(request.path)
            && rule.conditions.take(request)
    })
}

#[cfg(test)]
mod tests {
    use crate::explain::Reason;
    use crate::fixture_cluster::Cluster;

    const SITE: &str = "weft.http.host=a.test";

    /// Returns the labels of a route for clients of another network than that of the tests' requests.
    fn listed(keys: &str) -> String {
        let lines = keys.split(' ').chain(["from=192.0.2.0/24"]);
        Vec::from_iter(lines.map(|line| format!("weft.http.in.{line}"))).join("\n")
    }

    #[test]
    fn a_stranger_does_not_reach_a_listed_path_through_a_wider_route_of_its_service() {
        let admin = listed("host=a.test path=/admin");
        for wider in [
            SITE,
            "weft.http.host=*.test",
            "weft.http.default=true",
            "weft.http.host=a.test\nweft.http.priority=5",
            "weft.http.host=a.test\nweft.http.from=10.0.0.0/8",
            "R.all.rule=Host(`a.test`) || Host(`b.test`)\nweft.http.site.host=a.test",
        ] {
            Cluster::of(&[&format!("{wider}\n{admin}")]).check(&[
                ("a.test/admin", "kept out"),
                ("a.test/admin/users", "kept out"),
                ("a.test/admin;x", "kept out"),
                ("a.test/admin%2Fusers", "kept out"),
                ("a.test/administrator", "0 open"),
                ("a.test/", "0 open"),
            ]);
        }
        let cluster = Cluster::of(&[&format!("{SITE}\n{admin}")]);
        assert_eq!(cluster.why_not(0, "a.test/admin"), Reason::KeptOut);
    }

    #[test]
    fn nor_a_listed_host_method_or_scheme() {
        let host = format!("weft.http.host=*.test\n{}", listed("host=admin.test"));
        Cluster::of(&[&host]).check(&[("admin.test/", "kept out"), ("a.test/", "0 open")]);
        for (keys, expected) in [("method=GET", "kept out"), ("method=POST", "0 open")] {
            let labels = format!("{SITE}\n{}", listed(&format!("host=a.test {keys}")));
            Cluster::of(&[&labels]).check(&[("a.test/", expected)]);
        }
        let plain = format!("{SITE}\n{}", listed("host=a.test path=/admin tls=off"));
        Cluster::of(&[&plain]).check(&[("https://a.test/admin", "kept out")]);
    }

    #[test]
    fn other_routes_still_take_what_they_are_meant_for() {
        let admin = listed("host=a.test path=/admin");
        Cluster::of(&[SITE, &admin]).check(&[("a.test/admin", "0 open")]);
        let own = format!("{SITE}\n{}", admin.replace("192.0.2.0/24", "10.0.0.0/8"));
        Cluster::of(&[&own]).check(&[("a.test/admin", "0 open")]);
        let same = format!("{SITE}\nweft.http.path=/admin\nweft.http.users=staff\n{admin}");
        Cluster::of(&[&same]).check(&[("a.test/admin", "0 password")]);
        let hook = format!("{SITE}\nweft.http.path=/admin/hook\n{admin}");
        Cluster::of(&[&hook]).check(&[("a.test/admin/hook", "0 open"), ("a.test/admin", "")]);
    }
}

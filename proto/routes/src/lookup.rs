//! Chooses among the routes of all host patterns that match a name.
//!
//! The most specific route decides which kind of route takes a request. If it belongs to one of
//! Traefik's routers, their priorities choose among all of those.

use crate::host_match::Hosts;
use crate::host_routes::HostRoutes;
use crate::route::{Action, Route, Scheme};
use crate::table::{Entry, Request};
use crate::traefik_priority::Guard;

/// A search for the routes of one host name.
pub(crate) struct Lookup<'t, 'h, T> {
    pub(crate) hosts: &'t Hosts<HostRoutes<T>>,
    pub(crate) host: &'h str,
}

/// Routes that share a request. They have the same conditions and the same rank.
type Group<'t, T> = &'t [Entry<T>];

impl<'t, T> Lookup<'t, '_, T> {
    /// Returns the routes that take a request.
    pub(crate) fn request(&self, request: &Request<'_>) -> Option<Group<'t, T>> {
        let found = self.among(request, |_| true)?;
        if request.scheme == Scheme::Http || !any(found, Route::assumes_tls) {
            return Some(found);
        }
        // Traefik chose one of these two, depending on its entry point. Neither guard may be lost.
        let certain = self.among(request, |route| !route.assumes_tls());
        let one = &*found.first()?.route;
        if !one.is_guarded() {
            // It matches because the cluster has a default certificate, which opens nothing that is
            // guarded by plain HTTP either.
            let plain = self.among(&Request { scheme: Scheme::Http, ..*request }, |_| true);
            let priority = |group| order(group).map(|(priority, _)| priority);
            let yields = certain.is_some_and(|certain| priority(certain) >= priority(found))
                || certain.into_iter().chain(plain).any(|other| any(other, Route::is_guarded));
            return if yields { certain } else { Some(found) };
        }
        let Some(certain) = certain else {
            return Some(found);
        };
        let other = &*certain.first()?.route;
        let admits = |route: &Route| matches!(route.action, Action::Forward(_));
        if !admits(one) || !other.is_guarded() || one.action == other.action {
            Some(found)
        } else {
            (!admits(other)).then_some(certain)
        }
    }

    /// Checks whether a route matches a request, whichever routes come before it.
    pub(crate) fn matches(&self, route: &Route, request: &Request<'_>) -> bool {
        self.first(request, |one| std::ptr::eq(one, route)).is_some()
    }

    /// Returns the routes for the host name that list their clients.
    pub(crate) fn with_listed_clients(&self) -> impl Iterator<Item = &'t Entry<T>> {
        self.patterns().flat_map(|(_, routes)| routes.with_listed_clients())
    }

    /// Checks whether Traefik could choose another router than `found` if the host name ends with a
    /// dot: `Host` ignores that dot, but `HostRegexp` sees it.
    pub(crate) fn depends_on_trailing_dot(&self, found: &Route, scheme: Scheme) -> bool {
        let competes = |route: &Route| {
            route.matches.rank.is_some_and(|rank| rank.has_host_expression)
                && route.serves(scheme)
                && (route.order() >= found.order() || route.assumes_tls() != found.assumes_tls())
                && (!route.owner.confined || route.owner.stack == found.owner.stack)
        };
        found.order().is_some() && self.patterns().any(|(_, routes)| any(routes.all(), competes))
    }

    /// Returns the routes that take a TLS connection; none if the router terminates it.
    pub(crate) fn connection(&self) -> Option<Group<'t, T>> {
        let mut found = self.patterns().filter_map(|(level, routes)| {
            let group = routes.connections()?;
            self.may_take(level, group).then_some(group)
        });
        let first = found.next()?;
        let Some(own) = confined(first).filter(|own| own.refuses()) else {
            return Some(first);
        };
        let is_foreign = |route: &Route| route.owner.stack != own.owner.stack;
        found.find(|group| any(group, is_foreign)).or(Some(first))
    }

    /// Checks whether another stack's claim to the host name keeps a route from taking anything.
    pub(crate) fn bars(&self, route: &Route) -> bool {
        let has = |routes: &HostRoutes<T>| any(routes.all(), |one| std::ptr::eq(one, route));
        let level = self.patterns().find(|(_, routes)| has(routes)).map(|(level, _)| level);
        route.owner.confined && level.is_some_and(|level| self.is_claimed(level, route))
    }

    /// Returns the first of the `eligible` routes.
    fn among(
        &self,
        request: &Request<'_>,
        eligible: impl Fn(&Route) -> bool + Copy,
    ) -> Option<Group<'t, T>> {
        let found = self.first(request, eligible)?;
        let Some(own) = confined(found) else {
            return Some(found);
        };
        // A confined route may come before the patterns of other stacks for naming the host, but not
        // for its priority, and not to refuse.
        let foreign = |route: &Route| {
            eligible(route) && route.owner.stack != own.owner.stack && !self.is_named_by(route)
        };
        let other = if own.refuses() {
            self.first(request, foreign)
        } else if own.matches.rank.is_some() {
            let plain = i64::try_from("Host(``)".len() + self.host.len()).unwrap_or(i64::MAX);
            let router = self.first_router(request, foreign);
            router.filter(|router| order(router) > Some((plain, Guard::Open)))
        } else {
            None
        };
        other.or(Some(found))
    }

    fn first(
        &self,
        request: &Request<'_>,
        eligible: impl Fn(&Route) -> bool + Copy,
    ) -> Option<Group<'t, T>> {
        let specific = self.patterns().find_map(|(level, routes)| {
            routes
                .most_specific(request, |group| any(group, eligible) && self.may_take(level, group))
        })?;
        if any(specific, |route| route.matches.rank.is_some()) {
            self.first_router(request, eligible)
        } else {
            Some(specific)
        }
    }

    fn first_router(
        &self,
        request: &Request<'_>,
        eligible: impl Fn(&Route) -> bool + Copy,
    ) -> Option<Group<'t, T>> {
        let firsts = self.patterns().filter_map(|(level, routes)| {
            routes
                .first_router(request, |group| any(group, eligible) && self.may_take(level, group))
        });
        firsts.reduce(|best, next| if order(next) > order(best) { next } else { best })
    }

    /// Returns the patterns that match the host name, numbered from the most specific one.
    fn patterns(&self) -> impl Iterator<Item = (usize, &'t HostRoutes<T>)> {
        self.hosts.find(self.host).enumerate()
    }

    fn may_take(&self, level: usize, group: &[Entry<T>]) -> bool {
        confined(group).is_none_or(|route| !self.is_claimed(level, route))
    }

    fn is_named_by(&self, route: &Route) -> bool {
        route.matches.hosts.iter().any(|host| host.text() == self.host)
    }

    /// Checks whether another stack names the host at least as specifically as a route, whose
    /// pattern has this level. Stacks with the same full name share it.
    fn is_claimed(&self, level: usize, route: &Route) -> bool {
        let stack = &route.owner.stack;
        let is_exact = self.is_named_by(route);
        self.patterns().any(|(other, routes)| {
            (!is_exact && other <= level && routes.has_other_stack(stack))
                || routes.other_expressions(stack).any(|regex| {
                    // An expression with a repetition is a wildcard.
                    let is_wildcard = regex.text().contains(['*', '+', '{']);
                    !(is_exact && is_wildcard) && regex.is_match(self.host)
                })
        })
    }
}

fn any<T>(group: &[Entry<T>], test: impl Fn(&Route) -> bool) -> bool {
    group.iter().any(|entry| test(&entry.route))
}

/// Returns a confined route of the group. All its other routes are of the same stack.
fn confined<T>(group: &[Entry<T>]) -> Option<&Route> {
    group.iter().map(|entry| &*entry.route).find(|route| route.owner.confined)
}

fn order<T>(group: &[Entry<T>]) -> Option<(i64, Guard)> {
    group.first()?.route.order()
}

#[cfg(test)]
#[path = "lookup_tests.rs"]
mod tests;

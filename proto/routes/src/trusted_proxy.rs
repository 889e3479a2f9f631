//! Chooses the scheme and the client by which a request is matched, if a trusted proxy reports other
//! ones than those of its connection.

use crate::route::{Action, Dialect, Route, Scheme};
use crate::table::{Request, Table};
use std::net::IpAddr;

impl<T> Table<T> {
    /// Returns the scheme to match a request by; `None` if no route takes it. `request` has the
    /// reported scheme, which most routes go by. Traefik's routers go by the `port`: an entry point
    /// is where a request arrives.
    pub fn scheme_to_match(&self, request: &Request<'_>, port: Scheme) -> Option<Scheme> {
        if request.scheme == port {
            return Some(port);
        }
        let route = |scheme| Some(&self.first(&Request { scheme, ..*request }).first()?.route);
        match (route(port), route(request.scheme)) {
            (Some(route), _) if route.dialect == Dialect::Traefik => Some(port),
            (_, Some(route)) if route.dialect != Dialect::Traefik => Some(request.scheme),
            // On the other port, one of Traefik's routers takes precedence over it.
            (Some(route), _) if route.serves(request.scheme) => Some(port),
            _ => None,
        }
    }

    /// Returns the address to match a request by; `None` if no route takes it. `request` has the
    /// reported client. Traefik's `ClientIP` tests the `proxy` instead, so no guard that either
    /// address leads to may be lost, and a rule that only the proxy's address meets takes nothing.
    pub fn client_to_match(&self, request: &Request<'_>, proxy: IpAddr) -> Option<IpAddr> {
        if request.client == proxy {
            return Some(proxy);
        }
        let route = |client| Some(&*self.first(&Request { client, ..*request }).first()?.route);
        let is_router = |route: &Route| route.dialect == Dialect::Traefik;
        let admits = |route: &Route| matches!(route.action, Action::Forward(_));
        let reported = route(request.client)?;
        if !is_router(reported) || !admits(reported) {
            return Some(request.client);
        }
        let direct = route(proxy)?;
        let same_guard = reported.is_guarded() && direct.action == reported.action;
        if !is_router(direct) || std::ptr::eq(direct, reported) || same_guard {
            Some(request.client)
        } else if !admits(direct) {
            Some(proxy)
        } else if reported.is_guarded() {
            (!direct.is_guarded()).then_some(request.client)
        } else if self.lookup(request.host).matches(direct, request) {
            Some(proxy)
        } else {
            // Only the proxy's address leads there, and with it everybody behind the proxy.
            (!direct.is_guarded()).then_some(request.client)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Target;
    use crate::fixture_cluster::Cluster;

    const OPEN: &str = "R.all.rule=Host(`a.test`)";
    const GUARDED: &str = "R.all.rule=Host(`a.test`)\nR.all.middlewares=auth";
    const PROXY: &str = "R.r.rule=Host(`a.test`) && ClientIP(`10.0.0.1`)";
    const CLIENT: &str = "R.r.rule=Host(`a.test`) && ClientIP(`192.0.2.1`)";

    /// Returns the number of the service that gets a request of the client through the proxy.
    fn service(services: &[&str]) -> Option<usize> {
        let cluster = Cluster::of(services);
        let (table, target) = (Table::new(cluster.entries), Target::parse("a.test").unwrap());
        let mut request = target.request("GET", &cluster.headers, [192, 0, 2, 1].into());
        request.client = table.client_to_match(&request, [10, 0, 0, 1].into())?;
        Some(table.find(&request).first()?.service)
    }

    #[test]
    fn neither_the_proxy_nor_its_client_alone_gets_past_a_guard() {
        for exception in [PROXY, CLIENT] {
            assert_eq!(service(&[GUARDED, exception]), Some(0), "{exception}");
            assert_eq!(service(&[OPEN, exception]), Some(0), "{exception}");
            assert_eq!(service(&[exception]), None, "{exception}");
        }
        assert_eq!(service(&[OPEN, &format!("{CLIENT}\nR.r.middlewares=auth")]), Some(1));
        assert_eq!(service(&[OPEN, &format!("{PROXY}\nR.r.middlewares=auth")]), None);
    }

    #[test]
    fn other_routes_and_rules_for_both_addresses_take_the_request() {
        let both = "R.r.rule=Host(`a.test`) && (ClientIP(`10.0.0.1`) || ClientIP(`192.0.2.1`))";
        assert_eq!(service(&[GUARDED, both]), Some(1));
        assert_eq!(service(&["weft.http.host=a.test\nweft.http.from=192.0.2.1"]), Some(0));
    }
}

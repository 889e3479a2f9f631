//! Chooses the scheme by which a request is matched, if a trusted proxy reports another one than
//! that of the port which it called.

use crate::route::{Dialect, Scheme};
use crate::table::{Request, Table};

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
}

//! Resolves `loadbalancer.serverstransport`, of which only `insecureSkipVerify` has a meaning here.

use crate::context::Context;
use crate::labels::keys::Keys;
use crate::labels::{Labels, values, weft};

pub(super) const KEY: &str = "loadbalancer.serverstransport";

/// Where the transports of a service's routers are looked up.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transports<'a> {
    pub(super) labels: &'a Labels,
    pub(super) context: &'a Context,
}

impl Transports<'_> {
    /// Returns true if the transport of a router's service does not verify certificates. Rejects an
    /// unknown one, if that question arises.
    pub(super) fn skips_verification(&self, router: &Keys<'_>, service: &Keys<'_>) -> bool {
        let Some(name) = service.get(KEY).map(|label| label.value.trim().to_ascii_lowercase())
        else {
            return false;
        };
        let scheme = service.get("loadbalancer.server.scheme");
        let https = scheme.is_some_and(|label| label.value.trim().eq_ignore_ascii_case("https"));
        let rule = router.name("rule");
        let router = rule.split('.').nth(3).unwrap_or_default();
        if !https
            || name == "default@internal"
            || weft::additions::has_protocol(self.labels, router)
        {
            return false;
        }
        let setting = "serverstransport.insecureskipverify";
        if let Some(value) = self.context.middlewares.get(&format!("{name}.{setting}")) {
            return values::flag(value.trim()) == Ok(true);
        }
        let bare = name.split('@').next().unwrap_or_default();
        let text = format!(
            "the transport {name} is unknown: if the tasks' certificates cannot be verified, add \
             the label weft.http.protocol=https-insecure, or run \"weft cluster update \
             --http-middleware-add {bare}.{setting}=true\""
        );
        service.reject(KEY, text);
        false
    }
}

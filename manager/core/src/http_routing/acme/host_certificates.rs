//! Finds the certificate that each host name is served with, or why there is none.

use crate::http_routing::acme::Schedule;
use crate::http_routing::{
    certified_by, certified_names, default_secret, find_certificate, find_secret, has_default,
    interim_secrets, is_ordered, wanted,
};
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_proto::object::{AcmeCertificate, SecretOrConfig, Service};
use weft_proto::spec::Labels;
use weft_proto::time::Timestamp;
use weft_proto::{SecretOrConfigId, wire};
use weft_routes::{
    Certificate, DefaultCertificate, Route, acme_orders, certificate_name, covering_names,
};

/// Why a route gets no automatic certificate.
pub const ACME_DISABLED: &str =
    "ACME is not enabled: enable it with \"weft cluster update --acme-email YOUR_EMAIL\"";
/// Why an order has to wait.
pub const OVER_LIMIT: &str = "the limit of orders for the cluster or the stack is reached";

/// The certificate in a user's secret, and a route that has it.
struct Held<'a> {
    secret: &'a SecretOrConfig,
    valid_until: Timestamp,
    route: &'a Route,
    /// The route names it.
    named: bool,
}

struct Index<'a> {
    state: &'a State,
    now: Timestamp,
    schedule: Schedule<'a>,
    /// By the names in their certificates.
    held: BTreeMap<String, Vec<Held<'a>>>,
    ordered: BTreeMap<String, Vec<Ordered<'a>>>,
}

/// The record of a name's orders once there is one, and the stack that they count toward.
type Ordered<'a> = (Option<&'a AcmeCertificate>, Option<String>);

type Routes<'a> = Vec<(&'a Service, &'a Route)>;

/// Lists the names of the visible routes that have a certificate or need one.
pub fn host_certificates(
    state: &State,
    is_visible: &dyn Fn(&Labels) -> bool,
    now: Timestamp,
) -> Vec<wire::HostCertificate> {
    let mut names: BTreeMap<String, Routes<'_>> = BTreeMap::new();
    for (service, routes) in state.routed_services().filter(|it| is_visible(&it.0.spec.labels)) {
        for route in routes.read().routes.iter().filter(|route| route.tls.is_some()) {
            let hosts = route.matches.hosts.iter().filter_map(certificate_name);
            let domains = acme_orders(route, true).into_iter().flatten();
            for name in hosts.chain(domains).collect::<BTreeSet<_>>() {
                names.entry(name).or_default().push((service, route));
            }
        }
    }
    let index = Index::new(state, now);
    names.iter().filter_map(|(name, routes)| index.describe(name, routes, is_visible)).collect()
}

impl<'a> Index<'a> {
    fn new(state: &'a State, now: Timestamp) -> Self {
        let mut parsed: BTreeMap<SecretOrConfigId, _> = BTreeMap::new();
        let mut held: BTreeMap<String, Vec<Held<'_>>> = BTreeMap::new();
        let schedule = Schedule::new(state, now);
        for (service, routes) in state.routed_services() {
            for route in &routes.read().routes {
                let mut waiting = certified_names([route].into_iter().filter(|it| is_ordered(it)));
                waiting.retain(|name| schedule.served(name).is_none());
                let interim = interim_secrets(state, service, &waiting).into_iter();
                let own = secret_of(state, service, route).map(|it| (it, !has_default(route)));
                for (secret, named) in own.into_iter().chain(interim.map(|it| (it.0, false))) {
                    let found = parsed.entry(secret.id).or_insert_with(|| certified_by(secret));
                    let Some((names, valid_until)) = found.as_ref().filter(|it| it.1 > now) else {
                        continue;
                    };
                    for name in names {
                        let one = Held { secret, valid_until: *valid_until, route, named };
                        held.entry(name.clone()).or_default().push(one);
                    }
                }
            }
        }
        let mut ordered: BTreeMap<String, Vec<_>> = BTreeMap::new();
        if state.cluster().is_some_and(|cluster| cluster.settings.http.acme_email.is_some()) {
            for (hosts, stack) in wanted(state) {
                let known = find_certificate(state, &hosts).map(|(_, known)| known);
                for name in hosts {
                    ordered.entry(name).or_default().push((known, stack.clone()));
                }
            }
        }
        Self { state, now, schedule, held, ordered }
    }

    fn describe(
        &self,
        name: &str,
        routes: &Routes<'a>,
        is_visible: &dyn Fn(&Labels) -> bool,
    ) -> Option<wire::HostCertificate> {
        let services: BTreeSet<String> =
            routes.iter().map(|it| it.0.spec.name.to_string()).collect();
        let mut row = wire::HostCertificate {
            host: name.to_owned(),
            services: services.into_iter().collect(),
            ..wire::HostCertificate::default()
        };
        self.describe_orders(&mut row);
        let ordered = self.schedule.served(name).and_then(|served| served.valid);
        let ordered =
            ordered.filter(|_| row.automatic || routes.iter().any(|it| it.1.has_certificate()));
        match (self.secret_for(name, routes), ordered) {
            (Some((held, own)), _) if own || ordered.is_none() => {
                let visible = is_visible(&held.secret.spec.labels);
                row.source =
                    if visible { held.secret.spec.name.to_string() } else { "shared".to_owned() };
                row.valid_until_ms = held.valid_until.as_millis();
            }
            (_, Some((_, end))) => {
                (row.source, row.valid_until_ms) = ("auto".to_owned(), end.as_millis())
            }
            (_, None) if row.automatic => {}
            (_, None) => {
                let mut expecting = routes.iter().filter(|(_, route)| route.expects_https());
                let first = expecting.clone().find(|(_, route)| route.has_certificate());
                let (service, route) = first.or_else(|| expecting.next())?;
                row.error = self.why_none(name, service, route);
            }
        }
        if row.source.is_empty() {
            row.expired_ms = self.expired_at(name, routes).unwrap_or_default().as_millis();
        }
        Some(row)
    }

    /// Returns when the last certificate for a name has expired, if one has.
    fn expired_at(&self, name: &str, routes: &Routes<'a>) -> Option<Timestamp> {
        let in_secrets = routes
            .iter()
            .filter_map(|(service, route)| certified_by(secret_of(self.state, service, route)?))
            .filter(|(names, _)| covering_names(name).any(|name| names.contains(&name)))
            .map(|(_, end)| end);
        let orders = covering_names(name).filter_map(|name| self.ordered.get(&name)).flatten();
        let ordered = orders.filter_map(|order| order.0?.valid).map(|(_, end)| end);
        in_secrets.chain(ordered).filter(|end| *end <= self.now).max()
    }

    fn describe_orders(&self, row: &mut wire::HostCertificate) {
        let name = row.host.clone();
        let orders = covering_names(&name).filter_map(|name| self.ordered.get(&name)).flatten();
        let mut next = None;
        for (known, stack) in orders {
            row.automatic = true;
            let Some(known) = known else {
                continue;
            };
            row.requested |= known.requested;
            let (due, allowed) = (
                self.schedule.due_at(known).max(self.now),
                self.schedule.allowed_at(stack.as_deref(), known.valid.is_none()),
            );
            next = next.into_iter().chain([due.max(allowed)]).min();
            if row.error.is_empty() && self.schedule.needs(&name) {
                let limited = known.error.is_empty() && allowed > due;
                row.error = if limited { OVER_LIMIT.to_owned() } else { known.error.clone() };
            }
        }
        row.next_attempt_ms = next.unwrap_or_default().as_millis();
    }

    /// Returns the best secret for a name, and whether one of the name's own routes names it.
    fn secret_for(&self, name: &str, routes: &Routes<'a>) -> Option<(&Held<'a>, bool)> {
        let fitting = covering_names(name).filter_map(|name| self.held.get(&name)).flatten();
        let usable = |held: &&Held<'_>| {
            routes.iter().any(|(_, route)| {
                route.service_cluster == held.route.service_cluster
                    && route.owner.may_use_certificate_of(&held.route.owner)
            })
        };
        let is_own = |held: &Held<'_>| routes.iter().any(|(_, it)| std::ptr::eq(*it, held.route));
        let ranked = fitting.filter(usable).map(|held| (held, held.named && is_own(held)));
        ranked.max_by_key(|(held, own)| (*own, held.valid_until))
    }

    fn why_none(&self, name: &str, service: &Service, route: &Route) -> String {
        let http = self.state.cluster().map(|cluster| &cluster.settings.http);
        let certificate = route.tls.as_ref().map(|tls| &tls.certificate);
        if let Some(secret) = secret_of(self.state, service, route) {
            let which = if has_default(route) {
                "the cluster's default"
            } else {
                secret.spec.name.as_str()
            };
            format!(
                "{which} has no valid certificate for {name}: replace it with \"weft secret \
                 update\", or set the label weft.http.tls=auto"
            )
        } else if let Some(Certificate::Secret { certificate, .. }) = certificate {
            format!("secret {certificate} does not exist: create it with \"weft secret create\"")
        } else if is_ordered(route) && http.is_none_or(|http| http.acme_email.is_none()) {
            ACME_DISABLED.to_owned()
        } else if is_ordered(route) && name.starts_with('*') {
            "a wildcard needs a DNS provider: set one with \"weft cluster update --acme-dns\""
                .to_owned()
        } else {
            "set the label weft.http.tls, or a default with \"weft cluster update --http-tls \
             auto|SECRET\""
                .to_owned()
        }
    }
}

/// Returns the secret with the certificate of a route.
fn secret_of<'a>(
    state: &'a State,
    service: &Service,
    route: &Route,
) -> Option<&'a Arc<SecretOrConfig>> {
    match &route.tls.as_ref()?.certificate {
        Certificate::Secret { certificate, .. } => {
            find_secret(state, &service.spec.labels, certificate)
        }
        Certificate::Default(DefaultCertificate::Secret) => default_secret(state),
        Certificate::Default(DefaultCertificate::Automatic)
        | Certificate::Automatic
        | Certificate::Domains(_)
        | Certificate::OfHost => None,
    }
}

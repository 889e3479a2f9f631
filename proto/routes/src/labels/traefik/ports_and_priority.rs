//! Decides where the routes of a router stand: on which ports, and before which other routers.

use super::entry_points::{EntryPoints, Source};
use super::route_builder::RouteBuilder;
use crate::context::Owner;
use crate::labels::keys::{Keys, Report};
use crate::labels::values;
use crate::route::{Action, Dialect, Forward, Matches, Route, Scheme, Tls};
use crate::traefik_priority::{Guard, Rank};

pub(crate) const BOTH: &[Scheme] = &[Scheme::Http, Scheme::Https];

/// What is the same for all alternatives of a router's rule.
pub(crate) struct Placement<'a> {
    pub(crate) name: &'a str,
    pub(crate) rank: Rank,
    /// Its priority among other kinds of routes.
    pub(crate) lead: i32,
    /// The label that lists the entry points.
    pub(crate) label: String,
    /// `None`: all.
    pub(crate) entry_points: Option<EntryPoints>,
    /// The ports that its TLS settings allow.
    pub(crate) schemes: &'a [Scheme],
}

/// Parses a router's priority, which defaults to the length of its rule. `prefix` starts the keys.
pub(crate) fn rank(keys: &Keys<'_>, prefix: &str) -> Rank {
    let given = keys.read(&format!("{prefix}priority"), values::number::<i64>);
    let given = given.filter(|priority| *priority != 0);
    Rank {
        priority: given.unwrap_or_else(|| rule_length(keys, prefix)),
        explicit: given.is_some(),
        guard: Guard::Open,
        assumes_tls: false,
        has_host_expression: false,
        yields_to_routers: false,
    }
}

/// Returns a router's priority among other kinds of routes, whose default is 0: the distance from
/// its own default. A low priority does not let another kind of route past a guard.
pub(crate) fn lead(keys: &Keys<'_>, rank: Rank) -> i32 {
    let least = if rank.guard >= Guard::Guarded { 0 } else { -i32::MAX };
    let above = rank.priority.saturating_sub(rule_length(keys, ""));
    i32::try_from(above.clamp(least.into(), i32::MAX.into())).unwrap_or_default()
}

fn rule_length(keys: &Keys<'_>, prefix: &str) -> i64 {
    let rule = keys.get(&format!("{prefix}rule"));
    i64::try_from(rule.map_or(0, |label| label.value.len())).unwrap_or(i64::MAX)
}

/// Returns the strongest guard among the routes that a builder makes.
pub(crate) fn guard(builder: &RouteBuilder) -> Guard {
    let routes = builder.routes(route("", Matches::default(), None));
    routes.iter().map(Route::guard).max().unwrap_or(Guard::Open)
}

impl Placement<'_> {
    /// Builds the routes for the known entry points, and refusals for the unknown ones. `tls`
    /// returns the settings for an alternative on a port.
    pub(crate) fn routes(
        &self,
        alternatives: &[Matches],
        builder: &RouteBuilder,
        report: &Report,
        tls: impl Fn(&Matches) -> Tls,
    ) -> Vec<Route> {
        let (served, refused) = match &self.entry_points {
            Some(listed) => (listed.served(self.schemes), listed.refused(self.schemes)),
            None => {
                // Without TLS settings, a route is for plain HTTP anyway.
                let scheme = (self.schemes == [Scheme::Https]).then_some(Scheme::Https);
                (vec![Source { scheme, clients: None }], Vec::new())
            }
        };
        let problem = self.entry_points.as_ref().and_then(EntryPoints::problem);
        let reason = format!("label {}: {}", self.label, problem.as_deref().unwrap_or_default());
        match problem {
            Some(text) if self.entry_points.as_ref().is_some_and(EntryPoints::has_misspelling) => {
                report.warn_of_misspelling(self.label.clone(), text);
            }
            Some(text) => report.warn(self.label.clone(), text),
            None => {}
        }
        let place = |source: &Source, matches: &Matches| {
            let mut matches = matches.clone();
            matches.conditions.extend(source.clients.clone());
            matches.scheme = source.scheme;
            matches.rank = Some(self.rank);
            matches.priority = self.lead;
            let is_plain = source.scheme == Some(Scheme::Http) || self.schemes == [Scheme::Http];
            let tls = (!is_plain).then(|| tls(&matches));
            route(self.name, matches, tls)
        };
        let mut routes = Vec::new();
        for matches in alternatives {
            for route in served.iter().map(|source| place(source, matches)) {
                // The report makes one refusal of it, whatever the middlewares would do.
                routes.extend(if report.is_clean() { builder.routes(route) } else { vec![route] });
            }
            routes.extend(refused.iter().map(|source| place(source, matches).refusal(&reason)));
        }
        routes
    }
}

fn route(name: &str, matches: Matches, tls: Option<Tls>) -> Route {
    Route {
        name: name.to_owned(),
        dialect: Dialect::Traefik,
        owner: Owner::default(),
        service_cluster: None,
        matches,
        tls,
        // Replaced by the builder, or by the report.
        action: Action::Forward(Box::new(Forward::to(0))),
    }
}

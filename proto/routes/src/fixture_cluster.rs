//! Routes requests among the labels of several services, for tests.

use crate::context::{Context, Owner};
use crate::explain::{Reason, Target, explain};
use crate::labels::{Problem, read};
use crate::route::{Action, Route, Scheme};
use crate::table::{Entry, Table};
use http::HeaderMap;
use std::collections::BTreeMap;

/// Services, and the request that tests vary.
#[derive(Debug, Default)]
pub(crate) struct Cluster {
    pub(crate) context: Context,
    pub(crate) entries: Vec<Entry<usize>>,
    pub(crate) problems: Vec<Problem>,
    pub(crate) headers: HeaderMap,
    services: usize,
}

impl Cluster {
    pub(crate) fn of(services: &[&str]) -> Self {
        services.iter().fold(Self::default(), |cluster, labels| cluster.with(labels))
    }

    /// Adds a service with one label per line. `R.` stands for `traefik.http.routers.`, and the
    /// middleware `auth` asks for a password.
    pub(crate) fn with(mut self, labels: &str) -> Self {
        let pairs = labels.lines().filter_map(|line| line.trim().split_once('='));
        let key = |key: &str| match key.strip_prefix("R.") {
            Some(rest) => format!("traefik.http.routers.{rest}"),
            None => key.to_owned(),
        };
        let mut all: BTreeMap<_, _> = pairs.map(|(k, v)| (key(k), v.to_owned())).collect();
        if labels.contains("R.") {
            all.insert("traefik.http.middlewares.auth.basicauth.users".into(), "a:b".into());
        }
        let reading = read(&all, &Context { ports: vec![80], ..self.context.clone() });
        let service = self.services;
        self.entries.extend(reading.routes.into_iter().map(|route| Entry::new(route, service)));
        self.problems.extend(reading.problems);
        self.services += 1;
        self
    }

    /// Adds a service that a user wrote who is limited to a stack.
    pub(crate) fn with_confined(mut self, stack: &str, labels: &str) -> Self {
        self.context.owner = Owner { stack: Some(stack.to_owned()), confined: true };
        self = self.with(labels);
        self.context.owner = Owner::default();
        self
    }

    /// Describes who takes a GET request from 10.0.0.1, as in `0 open` or `1 password`, with the
    /// number of the service.
    pub(crate) fn answer(&self, url: &str) -> String {
        let target = Target::parse(url).unwrap();
        let table = Table::new(self.entries.iter().cloned());
        let mut found = table.find_passthrough(&target.host);
        if found.is_empty() || target.scheme == Scheme::Http {
            let request = target.request("GET", &self.headers, [10, 0, 0, 1].into());
            found = table.find(&request);
            if table.keeps_out(&request, request.path, found, PartialEq::eq) {
                return "kept out".to_owned();
            }
        }
        let line = |entry: &Entry<usize>| format!("{} {}", entry.service, kind(&entry.route));
        found.iter().map(line).collect::<Vec<_>>().join(", ")
    }

    /// Checks the answers to requests; an empty one stands for no route.
    #[track_caller]
    pub(crate) fn check(&self, cases: &[(&str, &str)]) {
        for (url, expected) in cases {
            assert_eq!(self.answer(url), *expected, "{url}: {:#?}", self.problems);
        }
    }

    /// Returns why the first route of a service does not take a request.
    pub(crate) fn why_not(&self, service: usize, url: &str) -> Reason {
        let target = Target::parse(url).unwrap();
        let request = target.request("GET", &self.headers, [10, 0, 0, 1].into());
        let mut others = explain(&self.entries, &request).others.into_iter();
        others.find(|(entry, _)| entry.service == service).unwrap().1
    }
}

fn kind(route: &Route) -> &'static str {
    match &route.action {
        Action::Forward(_) if route.line("").contains("with password") => "password",
        Action::Forward(_) => "open",
        Action::Redirect(_) => "redirect",
        Action::Passthrough(_) => "passthrough",
        Action::Deny(_) => "denied",
        Action::Refuse(_) => "refused",
    }
}

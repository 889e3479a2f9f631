//! Generates the labels of one to three services.

use super::random::Random;
use super::{middlewares, rules};
use std::collections::BTreeMap;

pub(super) type Labels = BTreeMap<String, String>;

/// Entry points that the generated clients cannot reach, and how the administrator has mapped them.
pub(super) const PRIVATE_ENTRY_POINTS: [(&str, Option<&str>); 3] =
    [("web-internal", None), ("metrics", Some("off")), ("vpn", Some("https:192.0.2.0/24"))];

/// The ports that every task listens on.
pub(super) const PORTS: [u16; 2] = [8000, 8001];

struct Generator<'a> {
    random: &'a mut Random,
    /// Traefik's entry point `websecure` has TLS for all of its routers.
    default_tls: bool,
    services: Vec<Labels>,
    /// The priorities of the routers so far.
    priorities: Vec<i64>,
    /// The middlewares so far, of all services.
    middlewares: Vec<String>,
}

/// Returns the labels of each service.
pub(super) fn generate(random: &mut Random, default_tls: bool) -> Vec<Labels> {
    let count = 1 + random.below(3);
    let services = vec![Labels::new(); count];
    let mut generator =
        Generator { random, default_tls, services, priorities: vec![], middlewares: vec![] };
    for service in 0..count {
        generator.service(service);
    }
    generator.services
}

impl Generator<'_> {
    fn set(&mut self, service: usize, key: &str, value: impl ToString) {
        self.services[service].insert(format!("traefik.http.{key}"), value.to_string());
    }

    fn service(&mut self, service: usize) {
        self.services[service].insert("traefik.enable".into(), "true".into());
        let ports = if self.random.percent(20) { &PORTS[..] } else { &PORTS[..1] };
        for port in ports {
            self.set(
                service,
                &format!("services.s{service}-{port}.loadbalancer.server.port"),
                port,
            );
        }
        let most = if self.services.len() == 1 { 5 } else { 3 };
        for _ in 0..=self.random.below(most) {
            let router = format!("routers.r{}", self.priorities.len());
            if ports.len() > 1 || self.random.percent(30) {
                let port = self.random.pick(ports);
                self.set(service, &format!("{router}.service"), format!("s{service}-{port}"));
            }
            self.router(service, &router);
        }
    }

    fn router(&mut self, service: usize, router: &str) {
        let broad = self.random.percent(if self.priorities.is_empty() { 85 } else { 25 });
        let rule = if self.random.percent(3) {
            self.set(service, &format!("{router}.ruleSyntax"), "v2");
            self.random.pick(rules::VERSION_2).to_owned()
        } else if broad {
            rules::broad(self.random)
        } else {
            rules::narrow(self.random)
        };
        self.priority(service, router, &rule);
        self.set(service, &format!("{router}.rule"), rule);
        self.entry_points(service, router);
        let count = self.random.pick(if broad { &[0, 0, 0, 1, 1, 2] } else { &[0, 1, 1, 2, 2, 3] });
        let list: Vec<String> = (0..count).map(|_| self.middleware(service, true)).collect();
        if !list.is_empty() {
            self.set(service, &format!("{router}.middlewares"), list.join(","));
        }
    }

    /// No two routers get the same priority, since Traefik's order is then left to chance.
    fn priority(&mut self, service: usize, router: &str, rule: &str) {
        let length = i64::try_from(rule.len()).unwrap();
        let near = self.random.pick(&[-2, -1, 1, 2]);
        let mut priority = match self.random.below(10) {
            0..=5 => length,
            6 => length + near,
            7 | 8 if !self.priorities.is_empty() => self.random.pick(&self.priorities) + near,
            _ => self.random.pick(&[-1, 1, 2, 10, 20, 100, 1000]),
        };
        while priority == 0 || self.priorities.contains(&priority) {
            priority += 1;
        }
        self.priorities.push(priority);
        if priority != length {
            self.set(service, &format!("{router}.priority"), priority);
        }
    }

    fn entry_points(&mut self, service: usize, router: &str) {
        let private = self.random.pick(&PRIVATE_ENTRY_POINTS).0;
        let list = match self.random.below(20) {
            0..=6 => String::new(),
            7..=10 => "web".to_owned(),
            11..=14 => "websecure".to_owned(),
            15..=17 => "web,websecure".to_owned(),
            18 => private.to_owned(),
            _ => format!("{private},{}", self.random.pick(&["web", "websecure"])),
        };
        // Nobody wants plain HTTP on port 443, or TLS on port 80 only.
        let tls = match (list.contains("websecure"), list.ends_with("web")) {
            (true, _) => !self.default_tls || self.random.percent(40),
            (false, true) => false,
            (false, false) => self.random.percent(30),
        };
        if tls {
            self.set(service, &format!("{router}.tls"), true);
        }
        if !list.is_empty() {
            self.set(service, &format!("{router}.entrypoints"), list);
        }
    }

    /// Returns a reference to a middleware, which it defines if necessary.
    fn middleware(&mut self, service: usize, may_chain: bool) -> String {
        let provider = self.random.pick(&["", "", "@swarm"]);
        let home =
            if self.random.percent(15) { self.random.below(self.services.len()) } else { service };
        let labels = match self.random.below(20) {
            0 | 1 => return format!("{}@file", self.random.pick(middlewares::OF_CLUSTER).0),
            2 if !self.middlewares.is_empty() => {
                let known = self.random.below(self.middlewares.len());
                return format!("{}{provider}", self.middlewares[known]);
            }
            3 | 4 if may_chain => {
                let links = [self.middleware(home, false), self.middleware(home, false)];
                vec![("chain.middlewares", links.join(","))]
            }
            kind => {
                let labels = middlewares::pick(self.random, kind < 12);
                labels.iter().map(|(key, value)| (*key, (*value).to_owned())).collect()
            }
        };
        let name = format!("m{}", self.middlewares.len());
        for (key, value) in labels {
            self.set(home, &format!("middlewares.{name}.{key}"), value);
        }
        self.middlewares.push(name.clone());
        format!("{name}{provider}")
    }
}

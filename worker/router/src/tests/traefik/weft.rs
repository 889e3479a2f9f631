//! Runs Weft's router, and sends it the services as a manager does.

use super::answer::Answer;
use super::cases::Deployment;
use super::client::Client;
use super::labels::{Labels, PRIVATE_ENTRY_POINTS};
use super::middlewares::OF_CLUSTER;
use super::requests::{Request, TRUSTED_PROXY};
use super::servers::{AUTH, task_address};
use crate::fixture::{named, secret, service};
use crate::tests::fixture::TestRouter;
use ipnet::IpNet;
use std::net::IpAddr;
use weft_proto::assignment::{Assignment, HttpServiceRecord};
use weft_routes::{Context, Problem};

pub(super) struct Weft {
    router: TestRouter,
    client: Client,
}

impl Weft {
    pub(super) async fn start() -> Self {
        let mut router = TestRouter::start().await;
        router.settings.port = 80;
        router.settings.tls_port = 443;
        router.settings.trusted_proxies = vec![IpNet::from(IpAddr::from(TRUSTED_PROXY))];
        router.settings.access_log = false;
        Self { router, client: Client::new() }
    }

    /// Replaces all services. Returns the warnings that their user gets.
    pub(super) async fn deploy(&mut self, deployment: &Deployment) -> Vec<Problem> {
        let mut auth = service(10, &[], &[10]);
        auth.backends[0].addr = AUTH;
        let mut problems = Vec::new();
        let mut assignments = self.certificate();
        for (number, labels) in deployment.services.iter().enumerate() {
            let context = context(deployment, labels, &auth);
            problems.extend(weft_routes::read(labels, &context).problems);
            let mut record = service(number as u128, &[], &[number as u128]);
            record.backends[0].addr = task_address(number);
            assignments.push(Assignment::HttpService(HttpServiceRecord {
                labels: labels.clone(),
                ports: Vec::new(),
                context: context.encode(),
                ..record
            }));
        }
        assignments.push(Assignment::HttpService(auth));
        let report = self.router.reset(assignments).await;
        assert!(report.ports.iter().all(|port| port.error.is_empty()), "{report:?}");
        problems
    }

    /// A certificate for all hosts, from a route that takes none of the requests.
    fn certificate(&self) -> Vec<Assignment> {
        let labels = [
            ("weft.http.default", "true"),
            ("weft.http.path", "/certificate"),
            ("weft.http.tls", "tls"),
        ];
        let mut record = service(11, &labels, &[]);
        record.secrets.push(named("tls", 1));
        vec![Assignment::HttpService(record), secret("tls", 1, self.client.certificate.bundle())]
    }

    pub(super) async fn ask(&mut self, request: &Request) -> Answer {
        self.client.ask(request).await
    }

    pub(super) async fn end(self) {
        drop(self.client);
        self.router.end().await;
    }
}

fn context(deployment: &Deployment, own: &Labels, auth: &HttpServiceRecord) -> Context {
    let mut context = Context::default();
    for (name, mapped) in PRIVATE_ENTRY_POINTS {
        context.entry_points.extend(mapped.map(|text| (name.to_owned(), text.parse().unwrap())));
    }
    for (name, labels) in OF_CLUSTER {
        for (key, value) in *labels {
            let key = format!("{name}@file.{key}").to_lowercase();
            context.middlewares.insert(key, (*value).to_owned());
        }
    }
    for (key, value) in deployment.services.iter().filter(|other| *other != own).flatten() {
        if let Some(rest) = key.strip_prefix("traefik.http.middlewares.") {
            let key = rest.replacen('.', "@swarm.", 1).to_lowercase();
            context.middlewares.insert(key, value.clone());
        }
    }
    context.services.insert("auth".to_owned(), auth.service.to_string());
    context
}

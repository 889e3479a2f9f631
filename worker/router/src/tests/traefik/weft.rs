//! Runs Weft's router, and sends it the services as a manager does.

use super::answer::Answer;
use super::cases::Deployment;
use super::client::Client;
use super::labels::{Labels, PRIVATE_ENTRY_POINTS};
use super::middlewares::{Middleware, OF_CLUSTER};
use super::requests::{Request, TRUSTED_PROXY};
use super::servers::{AUTH, task_address};
use crate::fixture::{named, secret, service};
use crate::tests::fixture::TestRouter;
use ipnet::IpNet;
use std::net::IpAddr;
use weft_proto::assignment::{Assignment, HttpSecret, HttpServiceRecord};
use weft_routes::shared::{Directory, Peer, References, defined_middlewares, resolve};
use weft_routes::{Context, DEFAULT_SECRET_NAME, DefaultCertificate, Owner, Problem};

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
        let mut records = Vec::new();
        for (number, labels) in deployment.services.iter().enumerate() {
            let mut record = service(number as u128, &[], &[number as u128]);
            record.backends[0].addr = task_address(number);
            record.secrets.extend(
                deployment.default_tls.then(|| HttpSecret {
                    name: DEFAULT_SECRET_NAME.to_owned(),
                    ..named("tls", 1)
                }),
            );
            records.push(HttpServiceRecord { labels: labels.clone(), ports: Vec::new(), ..record });
        }
        let mut auth = service(10, &[], &[10]);
        (auth.name, auth.backends[0].addr) = ("auth".parse().unwrap(), AUTH);
        records.push(auth);
        let ids: Vec<_> = records.iter().map(|record| record.service.to_string()).collect();
        let cluster = Cluster::new(records.iter().zip(&ids).map(|(record, id)| Peer {
            id,
            name: record.name.as_str(),
            owner: Owner::default(),
            labels: &record.labels,
            networks: Vec::new(),
        }));
        let mut problems = Vec::new();
        let mut assignments = self.certificate();
        for (record, peer) in records.iter().zip(&cluster.services) {
            let context = cluster.context(peer, deployment.default_tls);
            problems.extend(weft_routes::read(&record.labels, &context).problems);
            let record = HttpServiceRecord { context: context.encode(), ..record.clone() };
            assignments.push(Assignment::HttpService(record));
        }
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

/// What labels can refer to.
struct Cluster<'a> {
    services: Vec<Peer<'a>>,
    middlewares: Labels,
}

impl<'a> Cluster<'a> {
    fn new(services: impl Iterator<Item = Peer<'a>>) -> Self {
        let options = |(name, labels): &'static (&str, Middleware)| {
            labels.iter().map(move |(key, value)| {
                (format!("{name}.{key}").to_lowercase(), (*value).to_owned())
            })
        };
        Self {
            services: services.collect(),
            middlewares: OF_CLUSTER.iter().flat_map(options).collect(),
        }
    }

    fn context(&self, service: &Peer<'_>, default_tls: bool) -> Context {
        let References { middlewares, services, problems, .. } = resolve(service, self);
        assert_eq!(problems, []);
        let mut context = Context { middlewares, services, ..Context::default() };
        context.https.certificate = default_tls.then_some(DefaultCertificate::Secret);
        for (name, mapped) in PRIVATE_ENTRY_POINTS {
            context
                .entry_points
                .extend(mapped.map(|text| (name.to_owned(), text.parse().unwrap())));
        }
        context
    }
}

impl Directory for Cluster<'_> {
    fn cluster_middlewares(&self) -> &Labels {
        &self.middlewares
    }

    fn definers(&self, middleware: &str) -> Vec<Peer<'_>> {
        let defines = |peer: &&Peer<'_>| defined_middlewares(peer.labels).contains(middleware);
        self.services.iter().filter(defines).cloned().collect()
    }

    fn services_named(&self, name: &str) -> Vec<Peer<'_>> {
        self.services.iter().filter(|peer| peer.name == name).cloned().collect()
    }
}

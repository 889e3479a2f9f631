//! Generates cases from a seed. A case is a request to the services of a deployment.

use super::labels::{self, Labels};
use super::middlewares::OF_CLUSTER;
use super::random::Random;
use super::requests::Request;
use aws_lc_rs::digest::{Context, SHA256};
use std::fmt;

const REQUESTS_PER_DEPLOYMENT: usize = 15;

/// Services, and requests for them.
pub(super) struct Deployment {
    /// Traefik's entry point `websecure` has TLS, and Weft's cluster a default certificate.
    pub(super) default_tls: bool,
    pub(super) services: Vec<Labels>,
    pub(super) requests: Vec<Request>,
}

impl Deployment {
    /// Labels do not show whether a router without entry points and TLS gets HTTPS requests. Returns
    /// the deployment in which none does if all do here, and else the one in which the guards do.
    pub(super) fn otherwise(&self) -> Self {
        let mut services = self.services.clone();
        for (service, router) in self.routers_without_ports() {
            if self.default_tls || !self.has_guard(&router) {
                services[service].insert(format!("{router}.entrypoints"), "web".to_owned());
            }
        }
        Self { default_tls: true, services, requests: self.requests.clone() }
    }

    /// Returns the routers that name neither entry points nor TLS: the number of their service, and
    /// the start of their labels.
    pub(super) fn routers_without_ports(&self) -> impl Iterator<Item = (usize, String)> {
        self.services.iter().enumerate().flat_map(|(service, labels)| {
            let lacks = |router: &str, key| !labels.contains_key(&format!("{router}.{key}"));
            let routers = labels.keys().filter_map(|key| key.strip_suffix(".rule"));
            routers
                .filter(move |router| lacks(router, "entrypoints") && lacks(router, "tls"))
                .map(move |router| (service, router.to_owned()))
        })
    }

    /// Checks whether a router or a chain, given by the start of its labels, keeps clients out.
    pub(super) fn has_guard(&self, start: &str) -> bool {
        let key = format!("{start}.middlewares");
        let list = self.services.iter().find_map(|labels| labels.get(&key));
        list.into_iter().flat_map(|list| list.split(',')).any(|name| {
            let start = format!("traefik.http.middlewares.{}", name.trim_end_matches("@swarm"));
            let is = |kind: &&str| self.mentions(&format!("{start}.{kind}"));
            name.ends_with("@file")
                || ["basic", "digest", "forwardauth", "ip"].iter().any(is)
                || self.has_guard(&format!("{start}.chain"))
        })
    }

    pub(super) fn mentions(&self, text: &str) -> bool {
        let mut labels = self.services.iter().flatten();
        labels.any(|(key, value)| key.contains(text) || value.contains(text))
    }
}

/// Generates deployments with at least this number of cases.
pub(super) fn generate(seed: u64, cases: usize) -> Vec<Deployment> {
    let count = cases.div_ceil(REQUESTS_PER_DEPLOYMENT);
    let deployment = |number| {
        let random = &mut Random::new(seed, number);
        let default_tls = number >= count / 2;
        Deployment {
            default_tls,
            services: labels::generate(random, default_tls),
            requests: (0..REQUESTS_PER_DEPLOYMENT).map(|_| Request::generate(random)).collect(),
        }
    };
    (0..count).map(deployment).collect()
}

/// Identifies the cases that a recording answers.
pub(super) fn hash(deployments: &[Deployment]) -> String {
    let mut hash = Context::new(&SHA256);
    for (name, labels) in OF_CLUSTER {
        for (key, value) in *labels {
            hash.update(format!("{name}.{key}={value}\n").as_bytes());
        }
    }
    for deployment in deployments {
        hash.update(deployment.to_string().as_bytes());
        for request in &deployment.requests {
            hash.update(request.to_string().as_bytes());
        }
    }
    hash.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

impl fmt::Display for Deployment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "  TLS for all routers: {}", self.default_tls)?;
        for (number, labels) in self.services.iter().enumerate() {
            writeln!(f, "  service s{number}")?;
            labels.iter().try_for_each(|(key, value)| writeln!(f, "    {key}={value}"))?;
        }
        Ok(())
    }
}

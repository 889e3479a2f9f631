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

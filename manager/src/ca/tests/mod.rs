//! Tests joining and renewing over an in-memory store.

mod issue;
mod nat;
mod new_cluster;
mod over_tls;
mod pending;
mod reattest;
mod renew;
mod tokens;

use crate::api::tests::refused;
use crate::ca::{BootstrapParams, BootstrappedCluster, CaService, bootstrap};
use crate::consensus::propose::fake::FakeProposer;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tonic::{Request, Status};
use weft_core::fixture;
use weft_pki::{PrivateKey, certificate_request};
use weft_proto::object::Cluster;
use weft_proto::time::Clock;
use weft_proto::wire::ca_server::Ca;
use weft_proto::{Role, defaults, wire};

#[derive(Debug)]
struct Stopped(SystemTime);

impl Clock for Stopped {
    fn now(&self) -> SystemTime {
        self.0
    }
}

fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(1_795_184_566)
}

/// A cluster of one manager, and its certificate authority.
struct Harness {
    fake: Arc<FakeProposer>,
    ca: CaService,
}

fn params(now: SystemTime) -> BootstrapParams {
    BootstrapParams {
        unlock_key: None,
        description: fixture::node(1).description,
        data_addr: fixture::node(1).data_addr,
        advertise_addr: "192.0.2.1:2377".parse().unwrap(),
        settings: defaults::settings(),
        now,
        cluster: ids()(),
        node: ids()(),
    }
}

/// Every cluster and node of the tests gets another ID.
fn ids() -> impl Fn() -> u128 + Send + Sync + 'static {
    static NEXT: AtomicU64 = AtomicU64::new(1000);
    || u128::from(NEXT.fetch_add(1, Ordering::Relaxed))
}

fn found(at: SystemTime) -> BootstrappedCluster {
    bootstrap(params(at)).unwrap()
}

fn harness() -> Harness {
    harness_of(found(now()).changes, now())
}

fn harness_of(changes: Vec<weft_proto::command::Change>, at: SystemTime) -> Harness {
    let fake = Arc::new(FakeProposer::default());
    fake.write(changes);
    let clock = Arc::new(Stopped(at));
    let ca = CaService::new(fake.clone(), clock, Arc::new(ids()));
    Harness { fake, ca }
}

impl Harness {
    fn cluster(&self) -> Cluster {
        Cluster::clone(self.fake.view().cluster().unwrap())
    }

    fn token(&self, role: Role) -> String {
        match role {
            Role::Worker => self.cluster().worker_token.expose().to_owned(),
            Role::Manager => self.cluster().manager_token.expose().to_owned(),
        }
    }

    /// The join request of machine `n` for a role.
    fn request(&self, n: u16, role: Role) -> wire::IssueRequest {
        let node = fixture::node(n);
        wire::IssueRequest {
            token: self.token(role),
            csr_der: csr(&PrivateKey::generate().unwrap()),
            description: Some((&node.description).into()),
            data_addr: node.data_addr.to_string(),
            advertise_addr: match role {
                Role::Manager => format!("{}:2377", node.data_addr),
                Role::Worker => String::new(),
            },
            proof: None,
            availability: 0,
        }
    }

    async fn issue(&self, request: wire::IssueRequest) -> Result<wire::IssueResponse, Status> {
        Ok(self.ca.issue(Request::new(request)).await?.into_inner())
    }

    async fn join(&self, n: u16, role: Role) -> wire::IssueResponse {
        self.issue(self.request(n, role)).await.unwrap()
    }
}

fn csr(key: &PrivateKey) -> Vec<u8> {
    certificate_request(key).unwrap()
}

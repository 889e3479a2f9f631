//! A cluster in memory, with the settings of a new one and nodes that can run anything.

use crate::dry_run::DryRun;
use crate::enrollment::enroll::new_node;
use crate::error::ApiError;
use crate::volume;
use std::net::Ipv4Addr;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::addr::NodeNumber;
use weft_proto::command::Change;
use weft_proto::convert::ConvertError;
use weft_proto::object::{Cluster, DnsProvider, Meta, Node, NodeDescription, NodeState};
use weft_proto::protocol::ProtocolVersion;
use weft_proto::spec::{Runtime, SecretOrConfigKind};
use weft_proto::time::Timestamp;
use weft_proto::wire::deployment_request::Request;
use weft_proto::{ClusterId, NodeId, VolumeId, defaults, wire};

/// Some rules about data apply only if there is more than one node.
const NODES: u8 = 2;

pub(super) struct NewCluster {
    dry_run: DryRun,
    last_id: u128,
}

impl NewCluster {
    pub(super) fn start() -> Result<Self, ApiError> {
        let dry_run = DryRun::new(State::default(), Scope::Root, Timestamp::default());
        let mut started = NewCluster { dry_run, last_id: 0 };
        let mut changes = vec![Change::create(cluster())];
        for number in 1..=NODES {
            changes.push(Change::create(node(number)?));
        }
        started.commit(changes)?;
        Ok(started)
    }

    pub(super) fn state(&self) -> &State {
        self.dry_run.state()
    }

    pub(super) fn next_id(&mut self) -> u128 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn commit(&mut self, changes: Vec<Change>) -> Result<(), ApiError> {
        let id = self.next_id();
        self.dry_run.commit(changes, None, id)
    }

    pub(super) fn create_network(&mut self, spec: wire::NetworkSpec) -> Result<(), ApiError> {
        let request = wire::CreateNetworkRequest { spec: Some(spec), ..Default::default() };
        self.apply(Request::CreateNetwork(request))
    }

    pub(super) fn create_volume(&mut self, spec: wire::VolumeSpec) -> Result<(), ApiError> {
        let id = VolumeId::from_entropy(self.next_id());
        let created = volume::create(self.state(), &Scope::Root, id, &spec.try_into()?)?;
        self.commit(created.changes)
    }

    pub(super) fn create_file(
        &mut self,
        kind: SecretOrConfigKind,
        spec: wire::MaterialSpec,
        data: &[u8],
    ) -> Result<(), ApiError> {
        let request = wire::CreateMaterialRequest {
            spec: Some(spec),
            data: data.to_vec(),
            ..Default::default()
        };
        self.apply(match kind {
            SecretOrConfigKind::Secret => Request::CreateSecret(request),
            SecretOrConfigKind::Config => Request::CreateConfig(request),
        })
    }

    pub(super) fn create_service(&mut self, spec: wire::ServiceSpec) -> Result<(), ApiError> {
        let request = wire::CreateServiceRequest { spec: Some(spec), ..Default::default() };
        self.apply(Request::CreateService(request))
    }

    fn apply(&mut self, request: Request) -> Result<(), ApiError> {
        let id = self.next_id();
        let request = Some(request);
        self.dry_run
            .apply(wire::DeploymentRequest { request, in_release: true, keeps_data: false }, id)
    }
}

fn cluster() -> Cluster {
    let mut settings = defaults::settings();
    // Whether the real cluster can order certificates is no property of a file.
    settings.http.acme_email = Some("admin@example.com".to_owned());
    settings.certificates.dns_provider = Some(DnsProvider::Cloudflare(None));
    Cluster {
        meta: Meta::default(),
        id: ClusterId::from_entropy(1),
        root_certificate: Vec::new(),
        root_key: "".into(),
        worker_token: "".into(),
        manager_token: "".into(),
        next_raft_id: 1,
        unlock_key: None,
        settings,
        rotation: None,
        protocol: ProtocolVersion::CURRENT,
        tags_kept_until: None,
        previous_root: None,
        keys_wanted: 0,
        former_stacks: Default::default(),
        recovering: false,
        history: Default::default(),
        lost_copies: Vec::new(),
        mutes: Default::default(),
        public_dns: Default::default(),
    }
}

fn node(number: u8) -> Result<Node, ConvertError> {
    let named = wire::NodeDescription { hostname: format!("node{number}"), ..Default::default() };
    let description = NodeDescription {
        runtimes: vec![Runtime::Process, Runtime::Container],
        encrypts: true,
        ipv6: true,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        features: Default::default(),
        ..named.into()
    };
    let id = NodeId::from_entropy(number.into());
    // No subnet of a stack can contain a loopback address.
    let addr = Ipv4Addr::new(127, 0, 0, number);
    let number = NodeNumber::try_from(u16::from(number))
        .map_err(|error| ConvertError::new(error.to_string()))?;
    let mut node = new_node(id, description, number, addr.into(), None, Timestamp::default());
    node.status.state = NodeState::Ready;
    Ok(node)
}

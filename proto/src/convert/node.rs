//! Converts nodes.

use crate::addr::NodeNumber;
use crate::convert::assignment_record::{pack_port, unpack_port};
use crate::convert::limits::MAX_ADDRS;
use crate::convert::{
    ConvertError, certificate, connectivity, data, field, key_ring, older_records, try_from_wire,
};
use crate::object::{
    ManagerStatus, Node, NodeDescription, NodeError, NodeState, NodeStatus, RecoveryCheck,
    VipBackend, WireguardKind,
};
use crate::role::Role;
use crate::spec::{Availability, NodeSpec, Runtime};
use crate::time::Timestamp;
use crate::window::Features;
use crate::wire;

/// Maximum number of ports that a node is recorded to leave to other programs: 4 KiB.
const MAX_LEFT_PORTS: usize = 1024;

impl From<&Node> for wire::Node {
    fn from(node: &Node) -> Self {
        wire::Node {
            meta: Some(node.meta.into()),
            id: node.id.to_string(),
            spec: Some((&node.spec).into()),
            description: Some((&node.description).into()),
            status: Some((&node.status).into()),
            number: node.number.get().into(),
            extra_numbers: node.extra_numbers.iter().map(|number| number.get().into()).collect(),
            data_addr: node.data_addr.to_string(),
            manager: node.manager.as_ref().map(Into::into),
            certificate: node.certificate.as_ref().map(Into::into),
            tunnel_key: node.tunnel_key.map(|key| key.as_bytes().to_vec()).unwrap_or_default(),
            volume_removals: data::wire_removals(&node.volume_removals),
            recovery: node.recovery.as_deref().map(wire_recovery),
            data_choices: data::wire_choices(&node.data_choices),
            spec_version: node.spec_version.unwrap_or_default(),
            join_token_id: node.join_token.map(|id| id.to_string()).unwrap_or_default(),
        }
    }
}

pub(super) fn read(wire: wire::Node) -> Result<Node, ConvertError> {
    let spec = field::required("spec", wire.spec)?;
    let description = field::required("description", wire.description)?;
    let status = field::required("status", wire.status)?;
    Ok(Node {
        meta: wire.meta.unwrap_or_default().into(),
        id: field::parse("id", &wire.id)?,
        spec: read_spec(spec).map_err(|e| e.within("spec"))?,
        description: description.into(),
        status: read_status(status).map_err(|e| e.within("status"))?,
        number: read_number(wire.number)?,
        extra_numbers: field::list("extra_numbers", wire.extra_numbers, read_number)?,
        data_addr: field::ip("data_addr", &wire.data_addr)?,
        manager: wire.manager.map(read_manager).transpose().map_err(|e| e.within("manager"))?,
        certificate: wire
            .certificate
            .map(certificate::read)
            .transpose()
            .map_err(|e| e.within("certificate"))?,
        tunnel_key: match wire.tunnel_key.as_slice() {
            [] => None,
            bytes => Some(key_ring::tunnel_key("tunnel_key", bytes)?),
        },
        volume_removals: wire
            .volume_removals
            .into_iter()
            .map(|removal| {
                Ok((field::parse("volume_removals", &removal.volume_id)?, removal.into()))
            })
            .collect::<Result<_, ConvertError>>()?,
        recovery: wire.recovery.map(read_recovery).transpose()?.map(Box::new),
        data_choices: data::read_choices(wire.data_choices),
        spec_version: Some(wire.spec_version).filter(|version| *version != 0),
        join_token: field::optional("join_token_id", &wire.join_token_id, field::parse)?,
    })
}

fn wire_recovery(check: &RecoveryCheck) -> wire::RecoveryCheck {
    let differences = check.differences.iter().flatten();
    wire::RecoveryCheck {
        revision: check.revision,
        at_ms: check.at.as_millis(),
        has_reported: check.differences.is_some(),
        differences: differences
            .map(|(name, what)| wire::Label { key: name.to_string(), value: what.clone() })
            .collect(),
    }
}

fn read_recovery(wire: wire::RecoveryCheck) -> Result<RecoveryCheck, ConvertError> {
    let read = |it: wire::Label| Ok((field::parse("key", &it.key)?, it.value));
    let differences = field::list("recovery.differences", wire.differences, read)?;
    Ok(RecoveryCheck {
        revision: wire.revision,
        at: Timestamp::from_millis(wire.at_ms),
        differences: wire.has_reported.then(|| differences.into_iter().collect()),
    })
}

/// Reads the field `number` of a node or peer.
pub(super) fn read_number(number: u32) -> Result<NodeNumber, ConvertError> {
    u16::try_from(number).ok().and_then(|number| NodeNumber::try_from(number).ok()).ok_or_else(
        || ConvertError::at("number", format!("invalid node number {number}: expected 1 to 65535")),
    )
}

try_from_wire!(Node => Node, read, "node");

impl From<&NodeSpec> for wire::NodeSpec {
    fn from(spec: &NodeSpec) -> Self {
        wire::NodeSpec {
            role: wire::NodeRole::from(spec.role).into(),
            availability: wire::Availability::from(spec.availability).into(),
            labels: field::wire_labels(&spec.labels),
        }
    }
}

fn read_spec(wire: wire::NodeSpec) -> Result<NodeSpec, ConvertError> {
    Ok(NodeSpec {
        // No default: a missing field must not promote or demote a node.
        role: field::enumeration::<wire::NodeRole, Role>("role", wire.role)?,
        availability: field::enumeration_or::<wire::Availability, Availability>(
            "availability",
            wire.availability,
            Availability::Active,
        )?,
        labels: field::labels(wire.labels)?,
    })
}

try_from_wire!(NodeSpec => NodeSpec, read_spec, "node");

impl From<&NodeDescription> for wire::NodeDescription {
    fn from(description: &NodeDescription) -> Self {
        wire::NodeDescription {
            hostname: description.hostname.clone(),
            os: description.os.clone(),
            arch: description.arch.clone(),
            version: description.version.clone(),
            resources: Some(description.resources.into()),
            runtimes: description
                .runtimes
                .iter()
                .map(|runtime| runtime.name().to_owned())
                .collect(),
            generic: field::wire_generic(&description.generic),
            gpus: super::gpu::wire_gpus(&description.gpus),
            encrypts: description.encrypts,
            vip_backend: description
                .vip_backend
                .map(|backend| backend.name().to_owned())
                .unwrap_or_default(),
            wireguard: description.wireguard.map_or("", WireguardKind::as_str).to_owned(),
            repairs: description.repairs,
            docker_port: description.docker_port.unwrap_or_default().into(),
            ipv6: description.ipv6,
            ipv6_addrs: field::texts(&description.ipv6_addrs),
            ipv4_nets: field::texts(&description.ipv4_nets),
            features: description.features.to_wire(),
            volumes: description.volumes.iter().cloned().collect(),
            data: (!description.data.is_empty()).then(|| (&description.data).into()),
            container_engine: description.container_engine.clone(),
            external: connectivity::wire_external(description.external),
            peer_paths: connectivity::wire_paths(&description.peer_paths),
            small_mtu_peers: description.small_mtu_peers.iter().map(ToString::to_string).collect(),
            disk_nearly_full: description.disk_nearly_full,
            left_ports: description.left_ports.iter().copied().map(pack_port).collect(),
            errors: description
                .errors
                .iter()
                .map(|error| wire::NodeError {
                    task_id: error.task.map(|id| id.to_string()).unwrap_or_default(),
                    reason: error.reason.clone(),
                })
                .collect(),
        }
    }
}

/// Accepts every description. Unknown runtimes are dropped, since no task can require them.
impl From<wire::NodeDescription> for NodeDescription {
    fn from(wire: wire::NodeDescription) -> Self {
        NodeDescription {
            hostname: wire.hostname,
            os: wire.os,
            arch: wire.arch,
            version: wire.version,
            resources: wire.resources.unwrap_or_default().into(),
            runtimes: wire
                .runtimes
                .iter()
                .filter_map(|name| Runtime::ALL.into_iter().find(|known| known.name() == name))
                .collect(),
            generic: wire
                .generic
                .into_iter()
                .map(|resource| (resource.name, resource.count))
                .collect(),
            gpus: super::gpu::read_gpus(wire.gpus),
            encrypts: wire.encrypts,
            // An unknown value counts as not reported.
            vip_backend: VipBackend::from_name(&wire.vip_backend),
            wireguard: [WireguardKind::Kernel, WireguardKind::Userspace]
                .into_iter()
                .find(|kind| kind.as_str() == wire.wireguard),
            repairs: wire.repairs,
            docker_port: field::port("", wire.docker_port).ok(),
            ipv6: wire.ipv6,
            // Invalid addresses are dropped.
            ipv6_addrs: wire
                .ipv6_addrs
                .iter()
                .filter_map(|addr| addr.parse().ok())
                .take(MAX_ADDRS)
                .collect(),
            ipv4_nets: wire
                .ipv4_nets
                .iter()
                .filter_map(|net| net.parse().ok())
                .take(MAX_ADDRS)
                .collect(),
            features: Features::from_wire(&wire.features),
            volumes: wire.volumes.into_iter().collect(),
            data: wire.data.map(Into::into).unwrap_or_default(),
            container_engine: wire.container_engine,
            external: connectivity::read_external(wire.external),
            peer_paths: connectivity::read_paths(wire.peer_paths),
            small_mtu_peers: wire
                .small_mtu_peers
                .iter()
                .filter_map(|node| node.parse().ok())
                .take(crate::object::MAX_PEER_PATHS)
                .collect(),
            disk_nearly_full: wire.disk_nearly_full,
            left_ports: wire
                .left_ports
                .into_iter()
                .filter_map(|packed| unpack_port(packed).ok())
                .take(MAX_LEFT_PORTS)
                .collect(),
            errors: wire
                .errors
                .iter()
                .map(|error| NodeError::new(error.task_id.parse().ok(), &error.reason))
                .take(NodeError::MAX)
                .collect(),
        }
    }
}

impl From<&NodeStatus> for wire::NodeStatus {
    fn from(status: &NodeStatus) -> Self {
        wire::NodeStatus {
            state: wire::NodeState::from(status.state).into(),
            away: status.away && !older_records::is_away(&status.message),
            message: status.message.clone(),
            since_ms: status.since.as_millis(),
            conditions: status
                .conditions
                .iter()
                .map(|(condition, since)| wire::NodeCondition {
                    name: condition.to_string(),
                    since_ms: since.as_millis(),
                })
                .collect(),
        }
    }
}

fn read_status(wire: wire::NodeStatus) -> Result<NodeStatus, ConvertError> {
    Ok(NodeStatus {
        state: field::enumeration::<wire::NodeState, NodeState>("state", wire.state)?,
        away: wire.away || older_records::is_away(&wire.message),
        message: wire.message,
        since: Timestamp::from_millis(wire.since_ms),
        // A later release may know more of them.
        conditions: wire
            .conditions
            .iter()
            .filter_map(|it| Some((it.name.parse().ok()?, Timestamp::from_millis(it.since_ms))))
            .collect(),
    })
}

try_from_wire!(NodeStatus => NodeStatus, read_status, "status");

impl From<&ManagerStatus> for wire::ManagerStatus {
    fn from(manager: &ManagerStatus) -> Self {
        wire::ManagerStatus { raft_id: manager.raft_id, addr: manager.addr.to_string() }
    }
}

fn read_manager(wire: wire::ManagerStatus) -> Result<ManagerStatus, ConvertError> {
    Ok(ManagerStatus { raft_id: wire.raft_id, addr: field::socket("addr", &wire.addr)? })
}

try_from_wire!(ManagerStatus => ManagerStatus, read_manager, "manager");

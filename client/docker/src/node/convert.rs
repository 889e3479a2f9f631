//! Converts nodes to Docker's format.

use crate::node::spec::NodeSpec;
use crate::object_meta::ObjectMeta;
use crate::object_version;
use crate::tls_info::TlsInfo;
use serde::Serialize;
use std::collections::BTreeMap;
use weft_client::terminal_text::one_line;
use weft_proto::wire;

/// A node in Docker's format.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct DockerNode {
    #[serde(rename = "ID")]
    pub(super) id: String,
    #[serde(flatten)]
    meta: ObjectMeta,
    /// The version that clients see.
    #[serde(skip)]
    pub(super) spec_version: u64,
    /// The version that managers compare, which also changes with the node's status.
    #[serde(skip)]
    pub(super) version: u64,
    pub(super) spec: NodeSpec,
    description: Description,
    status: Status,
    #[serde(skip_serializing_if = "Option::is_none")]
    manager_status: Option<ManagerStatus>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Description {
    hostname: String,
    platform: Platform,
    resources: Resources,
    engine: Engine,
    #[serde(rename = "TLSInfo")]
    tls_info: TlsInfo,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Platform {
    architecture: String,
    #[serde(rename = "OS")]
    os: String,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Resources {
    #[serde(rename = "NanoCPUs")]
    nano_cpus: u64,
    memory_bytes: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    generic_resources: Vec<GenericResource>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct GenericResource {
    discrete_resource_spec: Discrete,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Discrete {
    kind: String,
    value: u64,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Engine {
    engine_version: String,
    labels: BTreeMap<String, String>,
    plugins: Vec<Plugin>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Plugin {
    r#type: &'static str,
    name: &'static str,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Status {
    state: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    message: String,
    addr: String,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ManagerStatus {
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    leader: bool,
    reachability: &'static str,
    addr: String,
}

impl DockerNode {
    /// Returns its host name, which is also its name.
    pub(super) fn hostname(&self) -> &str {
        &self.description.hostname
    }
}

/// Converts all nodes of a response.
pub(super) fn nodes(
    response: wire::ListNodesResponse,
    ca: &wire::GetCaResponse,
) -> Vec<DockerNode> {
    let tls_info = TlsInfo::of(ca);
    let managers = response.members;
    response
        .nodes
        .into_iter()
        .map(|node| {
            let member = managers.iter().find(|member| member.node_id == node.id);
            let tls_info = TlsInfo::of_node(&node, ca, &tls_info);
            shown(node, member, tls_info)
        })
        .collect()
}

fn shown(node: wire::Node, member: Option<&wire::ManagerMember>, tls_info: TlsInfo) -> DockerNode {
    let description = node.description.unwrap_or_default();
    let resources = description.resources.unwrap_or_default();
    let generic = description.generic.into_iter().map(|generic| GenericResource {
        discrete_resource_spec: Discrete { kind: generic.name, value: generic.count },
    });
    let status = node.status.unwrap_or_default();
    let meta = object_version::of_spec(node.meta, node.spec_version);
    DockerNode {
        id: node.id,
        meta: Some(meta).into(),
        spec_version: meta.version,
        version: node.meta.unwrap_or_default().version,
        spec: NodeSpec::of(node.spec.unwrap_or_default()),
        description: Description {
            hostname: description.hostname,
            platform: Platform { architecture: description.arch, os: description.os },
            resources: Resources {
                nano_cpus: resources.nano_cpus,
                memory_bytes: resources.memory_bytes,
                generic_resources: generic.collect(),
            },
            engine: Engine {
                engine_version: description.version,
                labels: BTreeMap::new(),
                plugins: vec![
                    Plugin { r#type: "Network", name: "overlay" },
                    Plugin { r#type: "Volume", name: "local" },
                ],
            },
            tls_info,
        },
        status: Status {
            state: state(status.state()),
            message: one_line(&status.message),
            addr: node.data_addr,
        },
        manager_status: member.map(|member| ManagerStatus {
            leader: member.leader,
            reachability: if member.reachable { "reachable" } else { "unreachable" },
            addr: member.addr.clone(),
        }),
    }
}

/// Returns Docker's name for a node's state.
pub(crate) fn state(state: wire::NodeState) -> &'static str {
    match state {
        wire::NodeState::Ready => "ready",
        wire::NodeState::Down => "down",
        wire::NodeState::Unknown | wire::NodeState::Unspecified => "unknown",
    }
}

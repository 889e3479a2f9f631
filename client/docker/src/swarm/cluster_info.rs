//! Describes the cluster and its settings.

use crate::cluster::Cluster;
use crate::error::Result;
use crate::object_meta::ObjectMeta;
use crate::swarm::spec::SwarmSpec;
use crate::tls_info::TlsInfo;
use serde::Serialize;
use weft_proto::wire;

/// The cluster, as `/swarm` and `/info` show it.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ClusterInfo {
    #[serde(rename = "ID")]
    id: String,
    #[serde(flatten)]
    meta: ObjectMeta,
    spec: SwarmSpec,
    #[serde(rename = "TLSInfo")]
    tls_info: TlsInfo,
    root_rotation_in_progress: bool,
    default_addr_pool: Vec<String>,
    subnet_size: u32,
    data_path_port: u32,
}

impl ClusterInfo {
    /// Queries this node's manager.
    pub(crate) async fn fetch(cluster: &Cluster, read: Option<wire::ReadOptions>) -> Result<Self> {
        let request = wire::GetClusterRequest { read };
        let response = cluster.control().get_cluster(request).await?.into_inner();
        // This call needs a quorum. Without one, the root CA is omitted.
        let ca = cluster.control().get_ca(wire::GetCaRequest {}).await;
        let ca = match (ca, read) {
            (Ok(ca), _) => ca.into_inner(),
            (Err(_), Some(_)) => wire::GetCaResponse::default(),
            (Err(error), None) => return Err(error.into()),
        };
        Ok(Self::of(response, &ca))
    }

    fn of(response: wire::GetClusterResponse, ca: &wire::GetCaResponse) -> Self {
        let settings = response.settings.unwrap_or_default();
        ClusterInfo {
            id: response.id,
            meta: response.meta.into(),
            spec: SwarmSpec::of(settings.certificate_ttl_ms, response.autolock),
            tls_info: TlsInfo::of(ca),
            root_rotation_in_progress: ca.rotation.is_some(),
            default_addr_pool: settings.address_pools,
            subnet_size: settings.subnet_prefix,
            data_path_port: settings.data_ports.unwrap_or_default().vxlan,
        }
    }
}

//! Converts networks, whose format in Docker differs from that of all other cluster objects.

use crate::error::{ApiError, Result};
use crate::objects::units::{labels, wire_labels};
use crate::objects::unknown_fields::{self, Unknown, unsupported};
use crate::time::rfc3339;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use weft_proto::spec::{HOST_NETWORK, Labels, NetworkSpec};
use weft_proto::{defaults, wire};

pub(super) const OVERLAY: &str = "overlay";
pub(super) const SWARM: &str = "swarm";
const ENCRYPTED: &str = "encrypted";
/// Name under which the gateway address is reserved. Weft needs no gateway, and never assigns that
/// address.
const GATEWAY: &str = "gateway";
const MTU: &str = "com.docker.network.driver.mtu";
const VXLAN_IDS: &str = "com.docker.network.driver.overlay.vxlanid_list";

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Network {
    pub(super) name: String,
    id: String,
    created: String,
    scope: &'static str,
    driver: &'static str,
    #[serde(rename = "EnableIPv4")]
    enable_ipv4: bool,
    #[serde(rename = "EnableIPv6")]
    enable_ipv6: bool,
    #[serde(rename = "IPAM")]
    ipam: Ipam,
    internal: bool,
    attachable: bool,
    ingress: bool,
    config_from: BTreeMap<String, String>,
    config_only: bool,
    containers: BTreeMap<String, String>,
    options: Labels,
    pub(super) labels: Labels,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Ipam {
    driver: String,
    options: Labels,
    config: Vec<Pool>,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Pool {
    subnet: String,
    #[serde(rename = "IPRange", skip_serializing_if = "String::is_empty")]
    ip_range: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    gateway: String,
    /// Addresses by name.
    #[serde(skip_serializing_if = "Labels::is_empty")]
    auxiliary_addresses: Labels,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

impl Pool {
    fn parsed_subnet(&self) -> Option<IpNet> {
        self.subnet.parse().ok().map(|subnet: IpNet| subnet.trunc())
    }
}

impl From<wire::Network> for Network {
    fn from(network: wire::Network) -> Self {
        let written = NewNetwork::of(&network);
        let spec = network.spec.unwrap_or_default();
        let mut reserved: Labels =
            spec.reserved.into_iter().map(|owner| (owner.name, owner.addr)).collect();
        let first = Pool {
            subnet: network.subnet,
            ip_range: spec.ip_range,
            gateway: reserved.remove(GATEWAY).unwrap_or_default(),
            auxiliary_addresses: reserved,
            unknown: Unknown::default(),
        };
        // Clients expect the first IPv4 and IPv6 subnets in the first two places.
        let others = [network.subnet6].into_iter().chain(network.added_subnets);
        let others = others.map(|subnet| Pool { subnet, ..Pool::default() });
        let mut config = written.as_ref().map(|it| it.ipam.config.clone()).unwrap_or_default();
        for pool in [first].into_iter().chain(others) {
            if !config.iter().any(|written| written.parsed_subnet() == pool.parsed_subnet()) {
                config.push(pool);
            }
        }
        config.retain(|pool| !pool.subnet.is_empty());
        let options = written.map(|it| it.options).filter(|options| !options.is_empty());
        let has = |colon| config.iter().any(|pool| pool.subnet.contains(':') == colon);
        let encrypted = (ENCRYPTED.to_owned(), String::new());
        Network {
            name: spec.name,
            id: network.id,
            created: rfc3339(network.meta.unwrap_or_default().created_at_ms),
            scope: SWARM,
            driver: OVERLAY,
            enable_ipv4: has(false),
            enable_ipv6: has(true),
            ipam: Ipam { driver: "default".to_owned(), config, ..Ipam::default() },
            internal: spec.internal,
            attachable: spec.attachable,
            ingress: false,
            config_from: [("Network".to_owned(), String::new())].into(),
            config_only: false,
            containers: BTreeMap::new(),
            options: options
                .unwrap_or_else(|| spec.encrypted.then_some(encrypted).into_iter().collect()),
            labels: labels(&spec.labels),
        }
    }
}

impl Network {
    /// The host network of each node. The Docker CLI inspects it before it creates a service with
    /// `--network host`.
    pub(super) fn host() -> Self {
        let network = wire::Network {
            id: HOST_NETWORK.to_owned(),
            spec: Some(wire::NetworkSpec {
                name: HOST_NETWORK.to_owned(),
                ..wire::NetworkSpec::default()
            }),
            ..wire::Network::default()
        };
        Network { driver: HOST_NETWORK, ..network.into() }
    }
}

/// Request to create a network.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct NewNetwork {
    name: String,
    driver: String,
    scope: String,
    #[serde(rename = "EnableIPv4")]
    enable_ipv4: Option<bool>,
    #[serde(rename = "EnableIPv6")]
    enable_ipv6: Option<bool>,
    #[serde(rename = "IPAM")]
    ipam: Ipam,
    internal: bool,
    attachable: bool,
    ingress: bool,
    options: Labels,
    labels: Labels,
    /// Ignored: names are always unique here.
    #[serde(rename = "CheckDuplicate")]
    _check_duplicate: Option<Value>,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

impl NewNetwork {
    /// Returns the options and pools as a client wrote them, if they mean those of the network. Like
    /// the [JSON of a service](super::read_back), they are only that client's claim.
    fn of(network: &wire::Network) -> Option<NewNetwork> {
        let stored = network.spec.clone()?;
        let json = serde_json::from_str(&network.docker_json).ok()?;
        let written = NewNetwork { name: stored.name.clone(), ..unknown_fields::read(json).ok()? };
        let meaning = |spec: wire::NetworkSpec| {
            let spec = NetworkSpec::try_from(spec).ok()?;
            Some((spec.encrypted, spec.subnet, spec.subnet6, spec.ip_range, spec.reserved))
        };
        (meaning(written.read(&mut Vec::new()).ok()?)? == meaning(stored)?).then_some(written)
    }

    /// Converts the request. Ignored settings are added to `warnings`.
    pub(super) fn read(&self, warnings: &mut Vec<String>) -> Result<wire::NetworkSpec> {
        self.unknown.reject("Network")?;
        if self.ingress {
            return Err(ApiError::unsupported(
                "Weft does not support Ingress networks, since its routing mesh needs none: choose \
                 its addresses with \"weft cluster init --ingress-addr-pool\"",
            ));
        }
        if !matches!(self.driver.as_str(), "" | OVERLAY) {
            return Err(unsupported(&format!(
                "networks of driver {}, only {OVERLAY}",
                self.driver
            )));
        }
        if !matches!(self.scope.as_str(), "" | SWARM) {
            return Err(unsupported(&format!("networks of scope {}", self.scope)));
        }
        if self.enable_ipv4 == Some(false) {
            return Err(unsupported("networks without IPv4"));
        }
        let mut spec = wire::NetworkSpec {
            name: self.name.clone(),
            labels: wire_labels(&self.labels),
            internal: self.internal,
            attachable: self.attachable,
            encrypted: self.encrypted(warnings)?,
            ipv4_only: self.enable_ipv6 == Some(false),
            default_ipv6: self.enable_ipv6.is_none(),
            docker_json: json!({"IPAM": self.ipam, "Options": self.options}).to_string(),
            ..wire::NetworkSpec::default()
        };
        self.ipam.read(&mut spec)?;
        Ok(spec)
    }

    /// Docker only checks whether the option is present. Weft encrypts unless it is set to false.
    fn encrypted(&self, warnings: &mut Vec<String>) -> Result<bool> {
        let mut encrypted = defaults::NETWORK_ENCRYPTED;
        for (option, value) in &self.options {
            match (option.as_str(), value.as_str()) {
                (ENCRYPTED, "" | "true" | "1") => encrypted = true,
                (ENCRYPTED, "false" | "0") => encrypted = false,
                (ENCRYPTED, other) => {
                    let problem =
                        format!("invalid option encrypted {other:?}: expected true or false");
                    return Err(ApiError::invalid(problem));
                }
                (name, _) => {
                    let reason = match name {
                        MTU => "Weft detects the MTU automatically",
                        VXLAN_IDS => "Weft chooses the VXLAN ID",
                        _ => "overlay networks have no such option",
                    };
                    warnings.push(format!("option {name} is ignored: {reason}"));
                }
            }
        }
        Ok(encrypted)
    }
}

impl Ipam {
    fn read(&self, spec: &mut wire::NetworkSpec) -> Result<()> {
        self.unknown.reject("IPAM")?;
        if !matches!(self.driver.as_str(), "" | "default") {
            return Err(unsupported(&format!("IPAM.Driver {}", self.driver)));
        }
        if let Some(option) = self.options.keys().next() {
            return Err(unsupported(&format!("IPAM.Options {option}")));
        }
        for pool in &self.config {
            pool.unknown.reject("IPAM.Config")?;
            let is_v6 = pool.subnet.contains(':');
            let subnet = if is_v6 { &mut spec.subnet6 } else { &mut spec.subnet };
            if !subnet.is_empty() {
                return Err(unsupported("several subnets of one address family"));
            }
            subnet.clone_from(&pool.subnet);
            if is_v6 {
                // IPv6 addresses are derived from the IPv4 addresses.
                if !pool.ip_range.is_empty() || !pool.auxiliary_addresses.is_empty() {
                    return Err(unsupported("ranges and reserved addresses of IPv6"));
                }
                continue;
            }
            spec.ip_range.clone_from(&pool.ip_range);
            let gateway = (!pool.gateway.is_empty()).then_some((GATEWAY, &pool.gateway));
            let others = pool.auxiliary_addresses.iter().map(|(name, addr)| (name.as_str(), addr));
            spec.reserved = gateway
                .into_iter()
                .chain(others)
                .map(|(name, addr)| wire::ReservedAddress {
                    name: name.to_owned(),
                    addr: addr.clone(),
                })
                .collect();
        }
        Ok(())
    }
}

#[cfg(test)]
#[path = "network_tests.rs"]
mod tests;

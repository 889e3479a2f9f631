//! Converts published ports, which Weft stores in two lists: routing mesh ports and host-mode
//! ports.

use crate::error::{ApiError, Result};
use crate::objects::merge::merge_items;
use crate::objects::unknown_fields::Unknown;
use serde::{Deserialize, Serialize};
use weft_proto::wire;

const INGRESS: &str = "ingress";
const HOST: &str = "host";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct EndpointSpec {
    /// Traefik needs it.
    pub(crate) mode: String,
    pub(crate) ports: Vec<Port>,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Port {
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    protocol: String,
    target_port: u32,
    #[serde(skip_serializing_if = "is_zero")]
    published_port: u32,
    publish_mode: String,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

fn is_zero(port: &u32) -> bool {
    *port == 0
}

impl Port {
    /// Converts a routing mesh port.
    pub(crate) fn from_ingress(port: &wire::Port) -> Port {
        Port::of(port, INGRESS)
    }

    /// Converts a host-mode port.
    pub(crate) fn of_host(port: &wire::Port) -> Port {
        Port::of(port, HOST)
    }

    fn of(port: &wire::Port, mode: &str) -> Port {
        Port {
            name: String::new(),
            protocol: match port.protocol() {
                wire::Protocol::Unspecified | wire::Protocol::Tcp => "tcp",
                wire::Protocol::Udp => "udp",
                wire::Protocol::Sctp => "sctp",
            }
            .to_owned(),
            target_port: port.target,
            published_port: port.published,
            publish_mode: mode.to_owned(),
            unknown: Unknown::default(),
        }
    }

    fn protocol(&self) -> Result<wire::Protocol> {
        match self.protocol.to_ascii_lowercase().as_str() {
            "" | "tcp" => Ok(wire::Protocol::Tcp),
            "udp" => Ok(wire::Protocol::Udp),
            "sctp" => Ok(wire::Protocol::Sctp),
            other => Err(ApiError::invalid(format!(
                "invalid protocol {other:?} of port {}: expected tcp, udp or sctp",
                self.target_port
            ))),
        }
    }

    /// Converts a port that replaces `old`, preserving its address restriction.
    fn read(&self, old: Option<&wire::Port>) -> Result<wire::Port> {
        self.unknown.reject("Ports")?;
        Ok(wire::Port {
            protocol: self.protocol()?.into(),
            target: self.target_port,
            published: self.published_port,
            address: old.map(|old| old.address.clone()).unwrap_or_default(),
        })
    }
}

impl From<&wire::ServiceSpec> for EndpointSpec {
    fn from(spec: &wire::ServiceSpec) -> Self {
        let of_host = spec.task.iter().flat_map(|task| &task.host_ports);
        let ports = spec.ports.iter().map(Port::from_ingress);
        EndpointSpec {
            mode: match spec.endpoint_mode() {
                wire::EndpointMode::Unspecified | wire::EndpointMode::Vip => "vip",
                wire::EndpointMode::Dnsrr => "dnsrr",
            }
            .to_owned(),
            ports: ports.chain(of_host.map(Port::of_host)).collect(),
            unknown: Unknown::default(),
        }
    }
}

impl EndpointSpec {
    /// Returns the published ports with the order and the names of `written`, which means the same
    /// spec. `published` has one for each port of this spec.
    pub(crate) fn arrange(&self, published: &[Port], written: &EndpointSpec) -> Option<Vec<Port>> {
        let mut left: Vec<_> = self.ports.iter().zip(published).collect();
        let mut take = |port: &Port| {
            let nameless = Port { name: String::new(), ..port.clone() };
            let (_, published) = left.remove(left.iter().position(|(it, _)| **it == nameless)?);
            Some(Port { name: port.name.clone(), ..published.clone() })
        };
        written
            .ports
            .iter()
            .map(&mut take)
            .collect::<Option<_>>()
            .filter(|_| self.ports.len() == published.len())
    }

    /// Applies it to a stored spec.
    pub(super) fn apply_to(&self, spec: &mut wire::ServiceSpec) -> Result<()> {
        self.unknown.reject("EndpointSpec")?;
        let mode = match self.mode.as_str() {
            "" | "vip" => wire::EndpointMode::Vip,
            "dnsrr" => wire::EndpointMode::Dnsrr,
            other => {
                return Err(ApiError::invalid(format!(
                    "invalid EndpointSpec.Mode {other:?}: expected vip or dnsrr"
                )));
            }
        };
        spec.set_endpoint_mode(mode);
        let mut by_mode = [Vec::new(), Vec::new()];
        for port in &self.ports {
            let [ingress, host] = &mut by_mode;
            let port = Port {
                // Port names are informational, and not stored.
                name: String::new(),
                protocol: match port.protocol.as_str() {
                    "" => "tcp".to_owned(),
                    protocol => protocol.to_owned(),
                },
                ..port.clone()
            };
            match port.publish_mode.as_str() {
                "" | INGRESS => ingress.push(Port { publish_mode: INGRESS.to_owned(), ..port }),
                HOST => host.push(port),
                other => {
                    return Err(ApiError::invalid(format!(
                        "invalid PublishMode {other:?} of port {}: expected ingress or host",
                        port.target_port
                    )));
                }
            }
        }
        let [ingress, host] = by_mode;
        let is_similar = |sent: &Port, old: &wire::Port| {
            sent.target_port == old.target && sent.protocol().is_ok_and(|p| p == old.protocol())
        };
        spec.ports =
            merge_items(&ingress, &spec.ports, Port::from_ingress, is_similar, Port::read)?;
        let task = spec.task.get_or_insert_default();
        task.host_ports =
            merge_items(&host, &task.host_ports, Port::of_host, is_similar, Port::read)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loose_json;

    #[test]
    fn a_changed_port_keeps_its_address_restriction() {
        let port = |published, address: &str| wire::Port {
            protocol: wire::Protocol::Tcp.into(),
            target: 80,
            published,
            address: address.to_owned(),
        };
        let mut spec = wire::ServiceSpec {
            ports: vec![port(8080, "127.0.0.1/32")],
            ..wire::ServiceSpec::default()
        };
        let apply_to = |json: &str, spec: &mut wire::ServiceSpec| {
            loose_json::from_str::<EndpointSpec>(json).unwrap().apply_to(spec)
        };
        let both = r#"{"Ports":[{"TargetPort":80,"PublishedPort":9090},
            {"TargetPort":80,"PublishedPort":8080,"PublishMode":"ingress","Name":"web"}]}"#;
        apply_to(both, &mut spec).unwrap();
        assert_eq!(spec.ports, [port(9090, ""), port(8080, "127.0.0.1/32")]);
        spec.ports.remove(0);
        let moved = r#"{"Ports":[{"TargetPort":80,"PublishedPort":9090,"PublishMode":"ingress"}]}"#;
        apply_to(moved, &mut spec).unwrap();
        assert_eq!(spec.ports, [port(9090, "127.0.0.1/32")]);
        let host = r#"{"Ports":[{"TargetPort":80,"PublishedPort":1,"PublishMode":"host"}]}"#;
        apply_to(host, &mut spec).unwrap();
        assert!(spec.ports.is_empty());
        assert_eq!(spec.task.unwrap().host_ports, [port(1, "")]);
    }
}

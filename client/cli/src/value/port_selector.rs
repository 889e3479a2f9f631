//! Parses published ports to remove: `80`, `8080`, `8080:80`, `53/udp`,
//! `mode=host,published=8080,target=80`.

use crate::value::port;
use crate::value::port::{PortRange, PublishMode};
use std::str::FromStr;
use weft_proto::wire;

/// Selects the published ports for `--publish-rm`. A bare number is a target port, or a published
/// port if no target port matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PortSelector {
    /// The original argument.
    pub(crate) text: String,
    /// Fields that are 0 or empty match any port.
    ports: PortRange,
    mode: Option<PublishMode>,
}

impl FromStr for PortSelector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (ports, mode) = if text.contains('=') {
            let asked = port::options(text)?;
            (asked.ports, asked.mode)
        } else {
            (port::short(text)?, None)
        };
        if ports.first.target == 0 && ports.first.published == 0 {
            return Err(format!("missing port number: {}", port::EXPECTED_FORMAT));
        }
        Ok(PortSelector { text: text.to_owned(), ports, mode })
    }
}

impl PortSelector {
    /// Removes the selected ports from `spec`; returns false if there are none.
    pub(crate) fn remove(&self, spec: &mut wire::ServiceSpec) -> bool {
        self.ports.iter().filter(|port| self.remove_one(port, spec)).count() > 0
    }

    fn remove_one(&self, wanted: &wire::Port, spec: &mut wire::ServiceSpec) -> bool {
        if remove(spec, wanted, self.mode) {
            return true;
        }
        let number_alone = wanted.published == 0 && !self.text.contains('=');
        let published = wire::Port { published: wanted.target, target: 0, ..wanted.clone() };
        number_alone && remove(spec, &published, self.mode)
    }
}

fn remove(spec: &mut wire::ServiceSpec, wanted: &wire::Port, mode: Option<PublishMode>) -> bool {
    let matches = |port: &wire::Port| {
        port.protocol == wanted.protocol
            && (wanted.target == 0 || port.target == wanted.target)
            && (wanted.published == 0 || port.published == wanted.published)
            && (wanted.address.is_empty() || port.address == wanted.address)
    };
    let task = spec.task.get_or_insert_default();
    let (ports, hosts) = (&mut spec.ports, &mut task.host_ports);
    let before = ports.len() + hosts.len();
    ports.retain(|port| mode == Some(PublishMode::Host) || !matches(port));
    hosts.retain(|port| mode == Some(PublishMode::Mesh) || !matches(port));
    let removed = before > ports.len() + hosts.len();
    if removed && wanted.protocol() == wire::Protocol::Tcp {
        let left = |target: &u32| {
            ports
                .iter()
                .chain(hosts.iter())
                .any(|port| port.target == *target && port.protocol() == wire::Protocol::Tcp)
        };
        task.proxy_protocol.retain(left);
    }
    removed
}

#[cfg(test)]
mod tests {
    use super::*;

    fn left(gone: &str) -> Option<Vec<String>> {
        let mut spec = wire::ServiceSpec::default();
        for text in [
            "8101:8000",
            "8102:8000",
            "mode=host,published=8103,target=8000",
            "5353:53/udp",
            "8000:80",
        ] {
            port::parse(text).unwrap().put(&mut spec);
        }
        let removed = gone.parse::<PortSelector>().unwrap().remove(&mut spec);
        let task = spec.task.unwrap();
        let left = spec
            .ports
            .iter()
            .chain(&task.host_ports)
            .map(|port| port.published.to_string())
            .collect();
        removed.then_some(left)
    }

    #[test]
    fn one_of_several_ports_of_a_target_can_be_removed() {
        let some = |left: &[&str]| Some(left.iter().map(|text| (*text).to_owned()).collect());
        for (gone, rest) in [
            ("8101", some(&["8102", "5353", "8000", "8103"])),
            ("8102:8000", some(&["8101", "5353", "8000", "8103"])),
            ("published=8102", some(&["8101", "5353", "8000", "8103"])),
            ("mode=host,target=8000", some(&["8101", "8102", "5353", "8000"])),
            ("mode=ingress,target=8000", some(&["5353", "8000", "8103"])),
            // The target port takes precedence.
            ("8000", some(&["5353", "8000"])),
            ("53/udp", some(&["8101", "8102", "8000", "8103"])),
            ("8101-8102", some(&["5353", "8000", "8103"])),
            ("53", None),
            ("8101:80", None),
            ("mode=host,published=8101", None),
        ] {
            assert_eq!(left(gone), rest, "{gone}");
        }
        for text in ["", "0", "a", "mode=host", "8010-8000"] {
            text.parse::<PortSelector>().unwrap_err();
        }
    }

    #[test]
    fn the_proxy_protocol_stays_enabled_while_the_port_is_published() {
        let mut spec = wire::ServiceSpec::default();
        for text in ["published=80,target=8000,proxy-protocol=v2", "published=81,target=8000"] {
            port::parse(text).unwrap().put(&mut spec);
        }
        assert!("80".parse::<PortSelector>().unwrap().remove(&mut spec));
        assert_eq!(spec.task.clone().unwrap().proxy_protocol, [8000]);
        assert!("81".parse::<PortSelector>().unwrap().remove(&mut spec));
        assert!(spec.task.unwrap().proxy_protocol.is_empty());
    }
}

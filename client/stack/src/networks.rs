//! Reads the top-level `networks`.

use crate::field::Field;
use crate::labels;
use crate::object_name::named;
use crate::report::{Place, Report};
use crate::yaml::{Content, Node};
use ipnet::IpNet;
use std::collections::BTreeMap;
use std::net::IpAddr;
use weft_proto::object::Network as Existing;
use weft_proto::spec::HOST_NETWORK;
use weft_proto::{Name, defaults, wire};

/// The network of services that specify none.
pub(crate) const DEFAULT: &str = "default";

/// Declared networks, by their name in the file.
pub(crate) type Networks = BTreeMap<String, Network>;

/// A network of a stack.
#[derive(Clone, Debug, PartialEq)]
pub struct Network {
    /// Spec, with the name in the cluster.
    pub spec: wire::NetworkSpec,
    /// Whether the network is managed outside the stack.
    pub external: bool,
    /// Where it is declared.
    pub place: Place,
    /// Whether `ip_range` follows from the static addresses, and is not in the file.
    pub(crate) derived_range: bool,
}

impl Network {
    /// Reports whether this is the `host` network.
    pub(crate) fn is_host_network(&self) -> bool {
        self.external && self.spec.name == HOST_NETWORK
    }

    /// Lists the settings in which the file differs from the existing network. Networks are
    /// immutable.
    pub fn differences(&self, existing: &Existing) -> Vec<&'static str> {
        let old = wire::NetworkSpec::from(&existing.spec);
        let new = &self.spec;
        if self.external {
            // It is used as it is, but not without an isolation that the file asks for.
            return Vec::from_iter((new.internal && !old.internal).then_some("internal"));
        }
        let is_reserved =
            |wanted: &wire::ReservedAddress| old.reserved.iter().any(|it| it.addr == wanted.addr);
        let differs = [
            ("internal", old.internal != new.internal),
            ("attachable", old.attachable != new.attachable),
            ("encrypted", old.encrypted != new.encrypted),
            // A file that does not mention IPv6 fits either kind, as after an import from Swarm.
            ("enable_ipv6", !new.default_ipv6 && old.ipv4_only != new.ipv4_only),
            ("subnet", !new.subnet.is_empty() && old.subnet != new.subnet),
            (
                "ip_range",
                !self.derived_range && !new.ip_range.is_empty() && old.ip_range != new.ip_range,
            ),
            ("IPv6 subnet", !new.subnet6.is_empty() && old.subnet6 != new.subnet6),
            ("aux_addresses", !new.reserved.iter().all(is_reserved)),
        ];
        differs.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name).collect()
    }
}

/// Reads `networks` at the top level.
pub(crate) fn read(field: Field<'_>, stack: &str) -> Networks {
    let mut written: BTreeMap<String, String> = BTreeMap::new();
    let read = |entry: Field<'_>| {
        let network = network(entry, stack);
        // They would become one network, and no longer keep their services apart.
        let own = named(&mut entry.fields(), stack, entry.name).text;
        let name = &network.spec.name;
        if let Some(other) = written.insert(name.clone(), own.clone()).filter(|other| *other != own)
        {
            entry.reject(format!("networks {other} and {own} would both be {name}: rename one"));
        }
        (entry.name.to_owned(), network)
    };
    field.named_fields().into_iter().map(read).collect()
}

/// Returns the key of the network that a service with `network_mode: none` has to itself. Files
/// cannot use it, since Compose allows no space in keys.
pub(crate) fn isolated_key(service: &str) -> String {
    format!("none of {service}")
}

/// Declares an internal network for each service with `network_mode: none`. A task without any
/// network could still reach the Internet.
pub(crate) fn isolated(services: &[Field<'_>], stack: &str) -> Networks {
    let is_isolated = |service: &&Field<'_>| {
        service.node.get("network_mode").and_then(Node::text) == Some("none")
    };
    let declare = |service: &Field<'_>| {
        let empty = Node::new(service.node.place.clone(), Content::Null);
        let name = format!("{}-isolated", service.name);
        let mut network = network(Field::new(&name, &empty, service.report), stack);
        network.spec.internal = true;
        (isolated_key(service.name), network)
    };
    services.iter().filter(is_isolated).map(declare).collect()
}

/// The network that services without networks share.
pub(crate) fn default(services: &Node, stack: &str, report: &Report) -> Network {
    let empty = Node::new(services.place.clone(), Content::Null);
    network(Field::new(DEFAULT, &empty, report), stack)
}

fn network(entry: Field<'_>, stack: &str) -> Network {
    let mut fields = entry.fields();
    let name = named(&mut fields, stack, entry.name).fitted::<Name>();
    let ipv6 = fields.get("enable_ipv6").map(Field::flag);
    let mut spec = wire::NetworkSpec {
        name: name.text,
        encrypted: defaults::NETWORK_ENCRYPTED,
        internal: fields.get("internal").is_some_and(Field::flag),
        attachable: fields.get("attachable").is_some_and(Field::flag),
        ipv4_only: ipv6 == Some(false),
        default_ipv6: ipv6.is_none(),
        ..wire::NetworkSpec::default()
    };
    if let Some(field) = fields.get("enable_ipv4")
        && !field.flag()
    {
        field.reject("a network without IPv4 is not supported: remove enable_ipv4");
    }
    let labels = fields.get("labels").map(labels::read).unwrap_or_default();
    spec.labels = labels::of_stack(labels, stack);
    if let Some(field) = fields.get("driver") {
        driver(field, name.external);
    }
    if let Some(field) = fields.get("driver_opts") {
        options(field, &mut spec);
    }
    if let Some(field) = fields.get("ipam") {
        ipam(field, &mut spec);
    }
    fields.finish();
    if name.external && matches!(spec.name.as_str(), "none" | "bridge") {
        entry.reject(format!(
            "tasks cannot join the node-local network {}: publish ports with mode: host instead, \
             and remove this network",
            spec.name
        ));
    }
    Network { spec, external: name.external, place: entry.node.place.clone(), derived_range: false }
}

fn driver(field: Field<'_>, external: bool) {
    match field.text() {
        // A bridge cannot span nodes, so it becomes an overlay network.
        None | Some("overlay" | "bridge" | "default" | "") => {}
        Some(_) if external => {}
        Some(other) => field.reject(format!("unknown network driver {other:?}: expected overlay")),
    }
}

fn options(field: Field<'_>, spec: &mut wire::NetworkSpec) {
    for pair in field.pairs(&['=']) {
        let option = Field::new("encrypted", pair.node, field.report);
        match (pair.name, pair.value) {
            ("encrypted", None | Some("")) => spec.encrypted = true,
            ("encrypted", Some(_)) => spec.encrypted = option.flag(),
            // The cluster derives the MTU from the path between the nodes.
            ("com.docker.network.driver.mtu", _) => {
                option.hint("the MTU is chosen by the cluster, so this is ignored");
            }
            (name, value) => match isolation_instead(name, value.unwrap_or_default()) {
                Some(remedy) => option.reject(format!(
                    "option {name} would not protect an overlay network: remove it, and {remedy}"
                )),
                None => option.hint(format!("option {name} has no effect on overlay networks")),
            },
        }
    }
}

/// Returns what replaces an option with which Docker's bridges keep traffic out or in.
fn isolation_instead(option: &str, value: &str) -> Option<&'static str> {
    let is_off = ["false", "f", "0"].iter().any(|off| value.eq_ignore_ascii_case(off));
    let is_one_address = value.parse::<IpAddr>().is_ok_and(|address| !address.is_unspecified());
    match option.strip_prefix("com.docker.network.bridge.")? {
        "enable_icc" if is_off => Some("give each service a network of its own"),
        "enable_ip_masquerade" if is_off => Some("write internal: true"),
        "gateway_mode_ipv4" | "gateway_mode_ipv6" if value == "isolated" => {
            Some("write internal: true")
        }
        "host_binding_ipv4" if is_one_address => {
            Some("write the address before each port, as in 127.0.0.1:8080:80")
        }
        _ => None,
    }
}

fn ipam(field: Field<'_>, spec: &mut wire::NetworkSpec) {
    let mut fields = field.fields();
    if let Some(driver) = fields.get("driver")
        && !matches!(driver.text(), Some("default" | "overlay" | ""))
    {
        driver.reject("addresses are allocated by the cluster: remove the driver");
    }
    fields.skip(&["options"]);
    let configs = fields.get("config").map(Field::items).unwrap_or_default();
    fields.finish();
    for config in configs {
        let mut fields = config.fields();
        let subnet = |text: &str| text.parse::<IpNet>().map_err(|_| "expected e.g. 10.1.2.0/24");
        let net = fields.get("subnet").and_then(|field| field.parse(subnet));
        let place = match net {
            Some(IpNet::V6(_)) => &mut spec.subnet6,
            Some(IpNet::V4(_)) | None => &mut spec.subnet,
        };
        if !place.is_empty() {
            config.reject("a network has one subnet of each address family: remove one");
        }
        *place = net.map(|net| net.to_string()).unwrap_or_default();
        let range = fields.get("ip_range").and_then(|field| field.parse(subnet));
        if let Some(range @ IpNet::V4(_)) = range {
            spec.ip_range = range.to_string();
        }
        // Tasks need no gateway, since their node does the routing.
        fields.skip(&["gateway"]);
        let reserved = fields.get("aux_addresses").map(|field| field.pairs(&['=']));
        for pair in reserved.into_iter().flatten() {
            let addr = pair.value.unwrap_or_default();
            if addr.parse::<IpAddr>().is_err() {
                let text = format!("invalid address {addr:?}: expected e.g. 10.1.2.9");
                field.report.reject(&pair.node.place, text);
            }
            spec.reserved
                .push(wire::ReservedAddress { name: pair.name.to_owned(), addr: addr.to_owned() });
        }
        fields.finish();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::tree;

    fn read_one(yaml: &str) -> (Network, Vec<String>) {
        let report = Report::default();
        let tree = tree(&format!("back: {yaml}"));
        let networks = read(Field::new("networks", &tree, &report), "shop");
        let (mut networks, hints) = report.finish(networks).unwrap();
        (networks.remove("back").unwrap(), hints)
    }

    #[test]
    fn a_network_name_is_prefixed_with_the_stack_unless_set() {
        for (yaml, name, external) in [
            ("", "shop_back", false),
            ("{driver: overlay}", "shop_back", false),
            ("{name: front}", "front", false),
            ("{external: true}", "back", true),
            ("{external: true, name: front}", "front", true),
            ("{external: {name: front}}", "front", true),
            ("{external: false}", "shop_back", false),
        ] {
            let (network, hints) = read_one(yaml);
            assert_eq!(network.spec.name, name, "{yaml}");
            assert_eq!((network.external, hints.len()), (external, 0), "{yaml}");
        }
        let labels = read_one("{labels: [a=b]}").0.spec.labels;
        assert_eq!(
            labels,
            [labels::label("a", "b"), labels::label(weft_proto::spec::DOCKER_STACK_LABEL, "shop")]
        );
    }

    #[test]
    fn a_network_from_swarm_fits_a_file_that_does_not_mention_ipv6() {
        let mut existing = weft_proto::fixture::network(1);
        existing.spec = read_one("{enable_ipv6: false}").0.spec.try_into().unwrap();
        assert_eq!(read_one("{}").0.differences(&existing), [""; 0]);
        assert_eq!(read_one("{enable_ipv6: true}").0.differences(&existing), ["enable_ipv6"]);
    }

    #[test]
    fn every_setting_reaches_the_spec() {
        let (network, _) = read_one(
            "{internal: yes, attachable: true, enable_ipv6: false, driver_opts: {encrypted: 'false'}, \
             ipam: {driver: default, config: [{subnet: 10.9.0.0/24, gateway: 10.9.0.1, ip_range: \
             10.9.0.128/25, aux_addresses: {printer: 10.9.0.9}}, {subnet: 'fd00:9::/64'}]}}",
        );
        let spec = network.spec;
        assert!(spec.internal && spec.attachable && spec.ipv4_only && !spec.encrypted);
        assert_eq!((spec.subnet.as_str(), spec.subnet6.as_str()), ("10.9.0.0/24", "fd00:9::/64"));
        assert_eq!(spec.ip_range, "10.9.0.128/25");
        assert_eq!(spec.reserved[0].addr, "10.9.0.9");
        assert!(read_one("{driver_opts: {encrypted: ''}}").0.spec.encrypted);
        let harmless = "{driver_opts: {com.docker.network.bridge.enable_icc: 'true'}}";
        assert_eq!(read_one(harmless).1.len(), 1);
        assert_eq!(read_one("{driver: bridge}").1, [] as [&str; 0]);
    }

    #[test]
    fn unsupported_network_settings_are_rejected() {
        for (yaml, text) in [
            ("{driver: macvlan}", "unknown network driver"),
            ("{external: true, name: bridge}", "mode: host"),
            ("{ipam: {config: [{subnet: 10.9.0.0/24}, {subnet: 10.8.0.0/24}]}}", "one subnet"),
            ("{ipam: {config: [{subnet: ten}]}}", "expected e.g. 10.1.2.0/24"),
            ("{atachable: true}", "did you mean attachable?"),
            ("{driver_opts: {com.docker.network.bridge.enable_icc: 'false'}}", "would not protect"),
            (
                "{driver_opts: {com.docker.network.bridge.enable_ip_masquerade: 0}}",
                "internal: true",
            ),
            (
                "{driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}",
                "each port",
            ),
            ("overlay", "expected a map"),
        ] {
            let report = Report::default();
            let tree = tree(&format!("back: {yaml}"));
            read(Field::new("networks", &tree, &report), "shop");
            let error = report.finish(()).unwrap_err().to_string();
            assert!(error.contains(text), "{yaml}: {error}");
        }
    }
}

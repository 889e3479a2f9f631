//! Names what a file means under Compose and cannot mean in a cluster, in the deployment that first
//! has it. Each hint has one whole cure.

use crate::command::stack::deploy::mistakes::hosts;
use crate::fetch::Deployed;
use std::collections::BTreeSet;
use std::path::Path;
use weft_proto::object::TaskPort;
use weft_proto::wire;
use weft_stack::{Service, Stack, mounts_docker_socket};

/// The cure for everything that needs one particular node.
const PIN: &str = "deploy: {placement: {constraints: [node.hostname == NODE]}}";

/// Devices that every node has.
const VIRTUAL_DEVICES: [&str; 4] = ["/dev/net/tun", "/dev/fuse", "/dev/kmsg", "/dev/urandom"];

/// Directories of the node itself, whose users do not share them with each other.
const SYSTEM_DIRS: [&str; 8] =
    ["/dev", "/etc", "/lib", "/proc", "/run", "/sys", "/usr", "/var/run"];

/// Returns at most one hint for each kind of difference.
pub(crate) fn hints(deployed: &Deployed, stack: &Stack) -> Vec<String> {
    let file = File { deployed, stack };
    let hints = [
        file.replicas(),
        file.traefik_provider(),
        file.socket(),
        file.devices(),
        file.shared_directories(),
        file.host_network(),
        file.relay(),
        file.tunnel_lookups(),
    ];
    hints.into_iter().flatten().collect()
}

struct File<'a> {
    deployed: &'a Deployed,
    stack: &'a Stack,
}

impl File<'_> {
    /// Checks whether a service `differs`, and did not in its last deployment.
    fn is_new(&self, service: &Service, differs: impl Fn(&wire::ServiceSpec) -> bool) -> bool {
        let old = self.deployed.service(&self.stack.name, &service.spec.name);
        differs(&service.spec) && !old.is_some_and(|(old, _)| differs(&(&old.spec).into()))
    }

    fn newly(&self, differs: impl Fn(&wire::ServiceSpec) -> bool) -> Vec<&Service> {
        self.stack.services.iter().filter(|it| self.is_new(it, &differs)).collect()
    }

    /// Like [`File::newly`], for those that may run on any node. A global service, or one with
    /// constraints, was written for a cluster.
    fn unplaced(&self, differs: impl Fn(&wire::ServiceSpec) -> bool) -> Vec<&Service> {
        let mut found = self.newly(differs);
        found.retain(|service| !self.is_placed(service));
        found
    }

    fn is_placed(&self, service: &Service) -> bool {
        let is_placed = |it: &Service| {
            it.spec.global.is_some()
                || it.spec.global_job.is_some()
                || it.spec.task.iter().any(|task| !task.constraints.is_empty())
        };
        let group = |it: &&Service| namespace(it) == namespace(service);
        self.stack.services.iter().filter(group).any(is_placed)
    }

    fn replicas(&self) -> Option<String> {
        // This is about how services find each other.
        if self.stack.services.len() < 2 {
            return None;
        }
        let found = self.newly(hides_replicas);
        Some(format!(
            "{}: a service's name resolves to one virtual IP, not to each replica as under Compose: \
             to list the replicas, resolve tasks.{}; for sticky sessions, use a route with the \
             label weft.http.sticky",
            names(&found),
            found.first()?.name
        ))
    }

    /// Returns the stack's own Traefik if it reads the labels of containers, and the services that
    /// have such labels.
    fn with_traefik(&self) -> Vec<&Service> {
        let services = || self.stack.services.iter();
        let is_proxy = |it: &Service| it.runs_traefik() && mounts_docker_socket(&it.spec);
        let is_routed = |it: &Service| !it.container_route_labels().is_empty();
        let applies = services().any(is_proxy) && services().any(is_routed);
        services().filter(|it| applies && (is_proxy(it) || is_routed(it))).collect()
    }

    fn traefik_provider(&self) -> Option<String> {
        let all = self.with_traefik();
        let is_new = all.iter().any(|it| self.is_new(it, |_| true) && !self.is_placed(it));
        is_new.then(|| {
            format!(
                "{}: Traefik's Docker provider finds only the containers of its own node: put them \
                 all on one node, each with {PIN}; or remove Traefik, and Weft's router serves \
                 their labels",
                names(&all)
            )
        })
    }

    fn socket(&self) -> Option<String> {
        let mut found = self.unplaced(mounts_docker_socket);
        found.retain(|it| !self.with_traefik().contains(it));
        found.first()?;
        Some(format!(
            "{}: Docker's socket lists only the containers of one node, with Swarm's names and \
             labels: to see all nodes, run it with deploy: {{mode: global}}, or use the program's \
             Swarm mode on a manager",
            names(&found)
        ))
    }

    fn devices(&self) -> Option<String> {
        let found = self.unplaced(|spec| hardware(spec).is_some());
        Some(format!(
            "{}: may start on any node, whether or not that has the device {}: choose the node with \
             {PIN}",
            names(&found),
            hardware(&found.first()?.spec)?
        ))
    }

    /// Lists the absolute directories of the node that a service keeps its own files in.
    fn directories<'s>(&'s self, service: &'s Service) -> impl Iterator<Item = &'s Path> {
        let is_relative = |path: &Path| {
            self.stack.binds.iter().any(|it| it.path == path && it.relative.is_some())
        };
        let is_system = |path: &Path| {
            path.parent().is_none() || SYSTEM_DIRS.iter().any(|dir| path.starts_with(dir))
        };
        let mounts = service.spec.task.iter().flat_map(|task| &task.mounts);
        let binds = mounts.filter(|mount| mount.kind() == wire::mount::Kind::Bind);
        binds.map(|it| Path::new(&it.source)).filter(move |it| !is_relative(it) && !is_system(it))
    }

    fn shared_directories(&self) -> Option<String> {
        let binds = || {
            let all = self.stack.services.iter();
            all.flat_map(|service| self.directories(service).map(move |path| (service, path)))
        };
        let mut found = Vec::new();
        let mut directories = BTreeSet::new();
        for (one, outer) in binds() {
            for (other, inner) in binds().filter(|(_, inner)| inner.starts_with(outer)) {
                let is_new =
                    |it: &Service, path| self.is_new(it, |spec| mount_at(spec, path).is_some());
                let writes =
                    |it: &Service, path| mount_at(&it.spec, path).is_some_and(|it| !it.read_only);
                if namespace(one) != namespace(other)
                    && !(self.is_placed(one) && self.is_placed(other))
                    && (is_new(one, outer) || is_new(other, inner))
                    && (writes(one, outer) || writes(other, inner))
                {
                    found.extend([one.name.as_str(), other.name.as_str()]);
                    directories.insert(outer.to_string_lossy());
                }
            }
        }
        let all = self.stack.services.iter().filter(|it| found.contains(&it.name.as_str()));
        directories.first()?;
        Some(format!(
            "{}: each node has its own {}, so they share files only on one node: mount a named \
             volume instead, which keeps them together, or give each {PIN}",
            names(&Vec::from_iter(all)),
            Vec::from_iter(directories).join(" and ")
        ))
    }

    fn host_network(&self) -> Option<String> {
        let found = self.unplaced(|spec| options(spec).is_some_and(|it| it.host_network));
        found.first()?;
        Some(format!(
            "{}: on the host network, a service has the ports and the localhost of whichever node it \
             starts on: choose the node with {PIN}",
            names(&found)
        ))
    }

    fn relay(&self) -> Option<String> {
        let found = self.newly(publishes_udp_range);
        found.first()?;
        Some(format!(
            "{}: a relay for calls or games, as a range of UDP ports suggests, must send from the one \
             address that it announces, but a task has several: replace its ports with network_mode: \
             host, and choose the node with {PIN}",
            names(&found)
        ))
    }

    fn tunnel_lookups(&self) -> Option<String> {
        let found = self.newly(|spec| {
            options(spec).is_some_and(|it| {
                let sets_routes =
                    it.privileged || it.cap_add.iter().any(|it| it.ends_with("NET_ADMIN"));
                it.shares_network && sets_routes && it.dns.iter().all(|dns| dns.servers.is_empty())
            })
        });
        found.first()?;
        Some(format!(
            "{}: on a node whose resolver listens on loopback, as systemd-resolved does, lookups of \
             public names go around a tunnel: name a server with dns: ADDRESS, unless the program \
             rewrites resolv.conf itself",
            names(&found)
        ))
    }
}

fn names(services: &[&Service]) -> String {
    Vec::from_iter(services.iter().map(|it| it.name.as_str())).join(", ")
}

fn options(spec: &wire::ServiceSpec) -> Option<&wire::ContainerOptions> {
    spec.task.as_ref()?.options.as_ref()
}

/// Returns the service that has its network namespace. All with the same one run on one node.
fn namespace(service: &Service) -> &str {
    let owner = service.options().and_then(|options| options.network_owner.as_ref());
    owner.map_or(&service.spec.name, |owner| &owner.service)
}

/// Checks for replicas that are reached only by the name of their service.
fn hides_replicas(spec: &wire::ServiceSpec) -> bool {
    let labels = spec.labels.iter().map(|it| (it.key.clone(), it.value.clone())).collect();
    spec.replicated.is_some_and(|mode| mode.replicas > 1)
        && spec.endpoint_mode() != wire::EndpointMode::Dnsrr
        && spec.ports.is_empty()
        && hosts(&labels).is_empty()
}

fn mount_at<'a>(spec: &'a wire::ServiceSpec, source: &Path) -> Option<&'a wire::Mount> {
    spec.task.iter().flat_map(|task| &task.mounts).find(|it| Path::new(&it.source) == source)
}

/// Returns a device that only some nodes may have. The scheduler knows those with a CDI name.
fn hardware(spec: &wire::ServiceSpec) -> Option<&str> {
    let mut devices = options(spec)?.devices.iter().map(|device| device.source.as_str());
    devices.find(|path| path.starts_with('/') && !VIRTUAL_DEVICES.contains(path))
}

fn publishes_udp_range(spec: &wire::ServiceSpec) -> bool {
    let all = spec.ports.iter().chain(spec.task.iter().flat_map(|task| &task.host_ports));
    let udp: BTreeSet<u32> =
        all.filter(|port| port.protocol() == wire::Protocol::Udp).map(|port| port.target).collect();
    let begins_range =
        |first: &u32| (*first..).take(TaskPort::MIN_RANGE).all(|it| udp.contains(&it));
    udp.iter().any(begins_range)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::stack::diff_tests::stack;

    const SOCKET: &str = "volumes: ['/var/run/docker.sock:/var/run/docker.sock']";
    const PINNED: &str = "deploy: {placement: {constraints: [node.hostname == one]}}";

    fn hints_of(services: &str) -> Vec<String> {
        hints(&Deployed::default(), &stack(&format!("services: {{{services}}}")))
    }

    #[test]
    fn only_replicas_that_others_reach_by_name_get_a_hint() {
        let chat = "chat: {image: a, deploy: {replicas: 2}}";
        let found = hints_of(&format!(
            "{chat}, web: {{image: a, ports: ['80:80'], deploy: {{replicas: 2}}}}"
        ));
        assert!(found.len() == 1 && found[0].starts_with("chat: "), "{found:?}");
        assert_eq!(hints_of(chat), [] as [&str; 0]);
    }

    #[test]
    fn what_needs_one_node_has_one_hint_that_its_cure_ends() {
        for (services, start) in [
            (format!("logs: {{image: a, {SOCKET}, @}}"), "logs: Docker's socket"),
            ("radio: {image: a, devices: [/dev/ttyUSB0], @}".to_owned(), "radio: may start"),
            ("dns: {image: a, network_mode: host, @}".to_owned(), "dns: on the host network"),
            (
                "php: {image: a, volumes: ['/srv/site:/s'], @}, \
                 web: {image: a, volumes: ['/srv/site/public:/p:ro'], @}"
                    .to_owned(),
                "php, web: each node has its own /srv/site,",
            ),
            (
                format!(
                    "proxy: {{image: traefik, {SOCKET}, @}}, red: {{image: a, labels: [traefik.enable=true], @}}"
                ),
                "proxy, red: Traefik's Docker provider",
            ),
        ] {
            let found = hints_of(&services.replace('@', ""));
            assert!(found.len() == 1 && found[0].starts_with(start), "{found:?}");
            assert_eq!(hints_of(&services.replace('@', PINNED)), [] as [&str; 0], "{start}");
        }
    }

    #[test]
    fn a_range_of_udp_ports_and_a_tunnel_without_dns_get_a_hint() {
        let relay = hints_of("turn: {image: a, ports: ['49160-49200:49160-49200/udp']}");
        assert!(relay[0].starts_with("turn: a relay"), "{relay:?}");
        let tunnel = "vpn: {image: a, cap_add: [NET_ADMIN], @}, app: {image: a, network_mode: 'service:vpn'}";
        assert!(hints_of(&tunnel.replace('@', ""))[0].contains("around a tunnel"));
        assert_eq!(hints_of(&tunnel.replace('@', "dns: 10.8.0.1")), [] as [&str; 0]);
    }

    #[test]
    fn what_works_on_any_node_gets_none() {
        for services in [
            "vpn: {image: a, devices: [/dev/net/tun], ports: ['53:53/udp', '67-68:67-68/udp']}",
            "a: {image: a, volumes: ['/etc/localtime:/t']}, b: {image: a, volumes: ['/etc/localtime:/t']}",
            "a: {image: a, volumes: ['/srv/x:/x:ro']}, b: {image: a, volumes: ['/srv/x:/x:ro']}",
            "a: {image: a, volumes: ['/srv/x:/x']}, \
             b: {image: a, volumes: ['/srv/x:/x'], network_mode: 'service:a'}",
        ] {
            assert_eq!(hints_of(services), [] as [&str; 0], "{services}");
        }
    }
}

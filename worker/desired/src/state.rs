//! Defines the desired state of this node: plain data, assigned by managers, applied by the
//! reconciler.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::sync::watch;
use weft_proto::assignment::{
    Assignment, AssignmentKey, Assignments, EndpointRecord, HttpRouterRecord, HttpServiceRecord,
    NetworkRecord, NodeAddressesRecord, PeerRecord, PublishedRecord, SecretOrConfigRecord,
    ServiceRecord,
};
use weft_proto::login::{Login, LoginOwner, logins_for};
use weft_proto::object::Task;
use weft_proto::spec::{FileRef, Image, Protocol, SecretOrConfigKind};
use weft_proto::{NetworkId, NodeId, SecretOrConfigId, ServiceId, Shared, TaskId};

/// The desired state of this node: the part of the cluster's state that its tasks need, at one
/// revision. Every update clones it, and several loops compare it with the last one, so the parts that
/// grow with the cluster are shared.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Desired {
    /// The revision of the cluster's state.
    pub revision: u64,
    /// Tasks assigned to this node, including terminated ones that the cluster still retains.
    pub tasks: BTreeMap<TaskId, Task>,
    /// Attachments of this node's standalone containers: tasks that only have networks.
    pub attachments: BTreeMap<TaskId, Task>,
    /// Networks of these tasks.
    pub networks: BTreeMap<NetworkId, NetworkRecord>,
    /// All tasks on these networks, on any node.
    pub endpoints: Shared<BTreeMap<(NetworkId, TaskId), Shared<EndpointRecord>>>,
    /// Services on these networks.
    pub services: Shared<BTreeMap<(NetworkId, ServiceId), ServiceRecord>>,
    /// Published ports of the routing mesh.
    pub published: Shared<BTreeMap<(Protocol, u16), PublishedRecord>>,
    /// Nodes of the routing mesh, including this one.
    pub peers: Shared<BTreeMap<NodeId, PeerRecord>>,
    /// The addresses of all nodes, by block, if only some are ingress nodes.
    pub node_addresses: BTreeMap<u16, Arc<NodeAddressesRecord>>,
    /// Secrets and configs of these tasks, by version.
    pub secrets_and_configs: BTreeMap<(SecretOrConfigId, u64), SecretOrConfigRecord>,
    /// Settings of this node's HTTP router; `None`: it has none.
    pub http_router: Option<HttpRouterRecord>,
    /// Services with HTTP routes, if this node routes requests.
    pub http_services: BTreeMap<ServiceId, Arc<HttpServiceRecord>>,
    /// Addresses of the managers.
    pub managers: Vec<SocketAddr>,
    /// Proves to managers that the cluster had this revision.
    pub receipt: Vec<u8>,
}

/// Lets the rest of the daemon read the desired state of whichever worker is running.
#[derive(Clone, Debug, Default)]
pub struct DesiredView(watch::Sender<Option<watch::Receiver<Arc<Desired>>>>);

impl DesiredView {
    /// Returns the desired state; `None` while no worker runs.
    pub fn current(&self) -> Option<Arc<Desired>> {
        self.0.borrow().as_ref().map(|desired| desired.borrow().clone())
    }

    /// Shows a worker's state. `None` lets go of it, and so of its secrets.
    pub fn show(&self, desired: Option<watch::Receiver<Arc<Desired>>>) {
        self.0.send_replace(desired);
    }
}

impl Desired {
    /// Lists the tasks behind published ports and routes, with their ingress addresses.
    pub fn mesh_backends(&self) -> impl Iterator<Item = (TaskId, Ipv4Addr)> {
        let published = self.published.values().flat_map(|port| &port.backends);
        let routed = self.http_services.values().flat_map(|service| &service.backends);
        published.map(|to| (to.task, to.addr)).chain(routed.map(|to| (to.task, to.addr)))
    }

    /// Applies a snapshot or delta from a manager, and returns the new state.
    #[must_use]
    pub fn after(&self, step: Assignments) -> Desired {
        let mut next = if step.snapshot { Desired::default() } else { self.clone() };
        next.apply(step);
        next
    }

    /// Returns true if this is an empty delta that does not even advance the revision.
    pub fn is_unchanged_by(&self, step: &Assignments) -> bool {
        !step.snapshot
            && step.upserts.is_empty()
            && step.removals.is_empty()
            && (step.revision, &step.managers) == (self.revision, &self.managers)
    }

    /// Applies a delta in place.
    pub fn apply(&mut self, delta: Assignments) {
        self.revision = delta.revision;
        self.managers = delta.managers;
        if !delta.receipt.is_empty() {
            self.receipt = delta.receipt;
        }
        for key in delta.removals {
            self.remove(key);
        }
        for assignment in delta.upserts {
            self.insert(assignment);
        }
    }

    /// Compares everything but the revision: most changes in a cluster do not concern a given node.
    pub fn is_like(&self, other: &Desired) -> bool {
        let Desired {
            revision: _,
            receipt: _,
            tasks,
            attachments,
            networks,
            endpoints,
            services,
            published,
            peers,
            node_addresses,
            secrets_and_configs,
            http_router,
            http_services,
            managers,
        } = self;
        *tasks == other.tasks
            && *attachments == other.attachments
            && *networks == other.networks
            && *endpoints == other.endpoints
            && *services == other.services
            && *published == other.published
            && *peers == other.peers
            && *node_addresses == other.node_addresses
            && *secrets_and_configs == other.secrets_and_configs
            && *http_router == other.http_router
            && *http_services == other.http_services
            && *managers == other.managers
    }

    /// Compares what networks, load balancing and DNS depend on: everything but the revision, the
    /// managers' IP addresses, the contents of secrets and configs, and the status of tasks.
    pub fn has_same_networks(&self, other: &Desired) -> bool {
        let same = |(one, other): (&Task, &Task)| {
            // Host-mode ports are open only while their task runs.
            let status = if one.spec.host_ports.is_empty() { &one.status } else { &other.status };
            let other = Task { meta: one.meta, status: status.clone(), ..other.clone() };
            *one == other
        };
        self.tasks.keys().eq(other.tasks.keys())
            && self
                .tasks
                .values()
                .zip(other.tasks.values())
                .filter(|(one, other)| one != other)
                .all(same)
            && self.attachments == other.attachments
            && self.networks == other.networks
            && self.endpoints == other.endpoints
            && self.services == other.services
            && self.published == other.published
            && self.peers == other.peers
            && self.node_addresses == other.node_addresses
            && self.control_ports() == other.control_ports()
            && self.http_ports() == other.http_ports()
            && self.http_slices() == other.http_slices()
    }

    fn control_ports(&self) -> BTreeSet<u16> {
        self.managers.iter().map(SocketAddr::port).collect()
    }

    /// Returns the address blocks (one per node) that contain backends of HTTP routes.
    fn http_slices(&self) -> BTreeSet<[u8; 3]> {
        let backends = self.http_services.values().flat_map(|service| &service.backends);
        let slice = |[a, b, c, _]: [u8; 4]| [a, b, c];
        backends.map(|to| slice(to.addr.octets())).collect()
    }

    /// Converts the state into a snapshot message.
    pub fn to_snapshot(&self) -> Assignments {
        Assignments { snapshot: true, ..self.delta_since(&Desired::default()) }
    }

    /// Computes the delta that leads from `earlier` to this state.
    pub fn delta_since(&self, earlier: &Desired) -> Assignments {
        let mut delta = Assignments {
            revision: self.revision,
            snapshot: false,
            upserts: Vec::new(),
            removals: Vec::new(),
            managers: self.managers.clone(),
            receipt: self.receipt.clone(),
        };
        let task = |task| Assignment::Task(Box::new(task));
        compare(&mut delta, &earlier.tasks, &self.tasks, task);
        compare(&mut delta, &earlier.attachments, &self.attachments, task);
        let network = Assignment::Network;
        compare(&mut delta, &earlier.networks, &self.networks, network);
        let endpoint = |one: Shared<_>| Assignment::Endpoint(EndpointRecord::clone(&one));
        compare(&mut delta, &earlier.endpoints, &self.endpoints, endpoint);
        let service = Assignment::Service;
        compare(&mut delta, &earlier.services, &self.services, service);
        let published = Assignment::Published;
        compare(&mut delta, &earlier.published, &self.published, published);
        compare(&mut delta, &earlier.peers, &self.peers, Assignment::Peer);
        let block = |block| Assignment::NodeAddresses(Arc::unwrap_or_clone(block));
        compare(&mut delta, &earlier.node_addresses, &self.node_addresses, block);
        compare(
            &mut delta,
            &earlier.secrets_and_configs,
            &self.secrets_and_configs,
            Assignment::SecretOrConfig,
        );
        self.compare_http(earlier, &mut delta);
        delta
    }

    /// Adds what changed in HTTP routing since `earlier` to `delta`, without the secrets.
    pub fn compare_http(&self, earlier: &Desired, delta: &mut Assignments) {
        let router = |state: &Desired| state.http_router.iter().map(|r| ((), r.clone())).collect();
        let (before, now) = (router(earlier), router(self));
        compare(delta, &before, &now, Assignment::HttpRouter);
        let (before, now) = (&earlier.http_services, &self.http_services);
        let service = |service| Assignment::HttpService(Arc::unwrap_or_clone(service));
        compare(delta, before, now, service);
    }

    /// Checks whether only some nodes serve published ports, so that not all may be peers.
    pub fn has_ingress_nodes(&self) -> bool {
        !self.node_addresses.is_empty()
    }

    /// Returns the number of nodes in the cluster.
    pub fn count_nodes(&self) -> usize {
        let listed: usize = self.node_addresses.values().map(|block| block.data_addrs.len()).sum();
        listed.max(self.peers.len())
    }

    /// Returns the ports of HTTP and HTTPS if this node has to serve routes there.
    pub fn http_ports(&self) -> Option<[u16; 2]> {
        let router = self.http_router.as_ref()?;
        let needed = self.http_services.values().any(|service| !service.stopped);
        needed.then_some([router.port, router.tls_port])
    }

    /// Returns the data of a secret or config, if a manager has sent it.
    pub fn secret_or_config(&self, file: &FileRef) -> Option<&SecretOrConfigRecord> {
        self.secrets_and_configs.get(&(file.secret_or_config, file.version))
    }

    /// Returns the logins that a service may pull an image with, in the order in which to try them.
    pub fn registry_logins(&self, service: ServiceId, image: &Image) -> Vec<Login> {
        let mut logins = logins_for(Some(service), &image.reference, |name| {
            self.secrets_and_configs
                .values()
                .filter(|record| record.kind == SecretOrConfigKind::Secret && record.name == *name)
                .max_by_key(|record| record.version)
                .map(|record| &record.data)
        });
        // The node may have the cluster's logins for other tasks.
        logins.retain(|login| !image.confined || login.owner == LoginOwner::Service);
        logins
    }

    /// Lists the container-side ports of a task that are published, or that HTTP routes lead to.
    pub fn targets(&self, task: &Task) -> BTreeSet<(Protocol, u16)> {
        let published = self
            .published
            .values()
            .filter(|port| port.service_name == task.service_name)
            .filter_map(|port| Some((port.protocol, port.target?)));
        let own = task.spec.host_ports.iter().map(|port| (port.protocol, port.target));
        let routed = self
            .http_services
            .get(&task.service)
            .into_iter()
            .flat_map(|service| routed_ports(service))
            .map(|port| (Protocol::Tcp, port));
        published.chain(own).chain(routed).collect()
    }

    fn insert(&mut self, assignment: Assignment) {
        match assignment {
            Assignment::Task(task) if task.standalone.is_some() => {
                self.attachments.insert(task.id, *task);
            }
            Assignment::Task(task) => _ = self.tasks.insert(task.id, *task),
            Assignment::Network(network) => _ = self.networks.insert(network.id, network),
            Assignment::Endpoint(endpoint) => {
                self.endpoints.insert((endpoint.network, endpoint.task), endpoint.into());
            }
            Assignment::Service(service) => {
                self.services.insert((service.network, service.service), service);
            }
            Assignment::Published(port) => {
                self.published.insert((port.protocol, port.port), port);
            }
            Assignment::Peer(peer) => _ = self.peers.insert(peer.node, peer),
            Assignment::NodeAddresses(record) => {
                self.node_addresses.insert(record.block, Arc::new(record));
            }
            Assignment::SecretOrConfig(record) => {
                self.secrets_and_configs.insert((record.id, record.version), record);
            }
            Assignment::HttpRouter(router) => self.http_router = Some(router),
            Assignment::HttpService(service) => {
                self.http_services.insert(service.service, Arc::new(service));
            }
            // Keys are not stored here, because this state is saved to disk. See `keys`.
            Assignment::Tunnel(_) | Assignment::Epochs(_) => {}
        }
    }

    fn remove(&mut self, key: AssignmentKey) {
        match key {
            AssignmentKey::Task(id) => {
                self.tasks.remove(&id);
                self.attachments.remove(&id);
            }
            AssignmentKey::Network(id) => _ = self.networks.remove(&id),
            AssignmentKey::Endpoint(network, task) => _ = self.endpoints.remove(&(network, task)),
            AssignmentKey::Service(network, id) => _ = self.services.remove(&(network, id)),
            AssignmentKey::Published(protocol, port) => {
                self.published.remove(&(protocol, port));
            }
            AssignmentKey::Peer(node) => _ = self.peers.remove(&node),
            AssignmentKey::NodeAddresses(block) => _ = self.node_addresses.remove(&block),
            AssignmentKey::SecretOrConfig(id, version) => {
                _ = self.secrets_and_configs.remove(&(id, version))
            }
            AssignmentKey::HttpRouter => self.http_router = None,
            AssignmentKey::HttpService(id) => _ = self.http_services.remove(&id),
            AssignmentKey::Tunnel(_) | AssignmentKey::Epochs => {}
        }
    }
}

/// Lists the ports of a service's tasks that its HTTP routes lead to, or that the forward
/// authentication of any route calls.
fn routed_ports(service: &HttpServiceRecord) -> Vec<u16> {
    let context = weft_routes::Context::decode(&service.ports, &service.context);
    let routed = weft_routes::ports(&weft_routes::read(&service.labels, &context));
    routed.into_iter().chain(service.called_ports.iter().copied()).collect()
}

/// Adds what changed between two maps to `delta`.
pub fn compare<K: Ord, V: Clone + PartialEq>(
    delta: &mut Assignments,
    earlier: &BTreeMap<K, V>,
    now: &BTreeMap<K, V>,
    assignment: impl Fn(V) -> Assignment,
) {
    let changed = now
        .iter()
        .filter(|(key, value)| earlier.get(key) != Some(value))
        .map(|(_, value)| assignment(value.clone()));
    delta.upserts.extend(changed);
    let gone = earlier
        .iter()
        .filter(|(key, _)| !now.contains_key(key))
        .map(|(_, value)| assignment(value.clone()).key());
    delta.removals.extend(gone);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{desired, routed, status, task};
    use weft_proto::spec::{HostPort, TaskSpec};
    use weft_proto::task_state::{DesiredState, TaskState};

    fn network(n: u32) -> Assignment {
        Assignment::Network(NetworkRecord {
            id: NetworkId::from_entropy(n.into()),
            name: format!("net{n}").parse().unwrap(),
            vni: n.try_into().unwrap(),
            subnet: "10.0.1.0/24".parse().unwrap(),
            added_subnets: Vec::new(),
            subnet6: None,
            internal: false,
            encrypted: false,
        })
    }

    fn step(revision: u64, snapshot: bool, upserts: Vec<Assignment>) -> Assignments {
        Assignments {
            revision,
            snapshot,
            upserts,
            removals: Vec::new(),
            receipt: Vec::new(),
            managers: Vec::new(),
        }
    }

    #[test]
    fn a_task_never_gets_the_login_of_another_service_on_its_node() {
        let (own, other) = (ServiceId::from_entropy(1), ServiceId::from_entropy(2));
        let record = |n: u8, name| {
            Assignment::SecretOrConfig(SecretOrConfigRecord {
                kind: SecretOrConfigKind::Secret,
                id: SecretOrConfigId::from_entropy(n.into()),
                version: 1,
                name,
                template: false,
                data: weft_proto::object::Data::new(vec![n]),
            })
        };
        let of_service = weft_proto::login::service_secret(own, &"r.example/app".parse().unwrap());
        let records = vec![record(1, "registry.r.example".parse().unwrap()), record(2, of_service)];
        let desired = Desired::default().after(step(1, true, records));
        let logins = |service, confined| -> Vec<u8> {
            let image = Image { confined, ..Image::of("r.example/app:1".parse().unwrap()) };
            let logins = desired.registry_logins(service, &image);
            logins.iter().map(|login| login.data.bytes()[0]).collect()
        };
        assert_eq!((logins(own, false), logins(other, false)), (vec![2, 1], vec![1]));
        assert_eq!((logins(own, true), logins(other, true)), (vec![2], vec![]));
    }

    #[test]
    fn deltas_accumulate_and_a_snapshot_replaces_everything() {
        let one = Desired::default().after(step(1, true, vec![network(1)]));
        let two = one.after(step(2, false, vec![network(2)]));
        assert_eq!((two.revision, two.networks.len()), (2, 2));
        let removal = Assignments {
            removals: vec![AssignmentKey::Network(NetworkId::from_entropy(1))],
            ..step(3, false, vec![])
        };
        assert_eq!(two.after(removal).networks.len(), 1);
        assert_eq!(two.after(step(4, true, vec![])).networks.len(), 0);
    }

    #[test]
    fn a_snapshot_round_trips() {
        let desired = Desired::default().after(step(1, true, vec![network(1), network(2)]));
        assert_eq!(Desired::default().after(desired.to_snapshot()), desired);
    }
    #[test]
    fn the_delta_between_two_states_leads_from_one_to_the_other() {
        let one = Desired::default().after(step(1, true, vec![network(1), network(2)]));
        let mut two = Desired::default().after(step(2, true, vec![network(2), network(3)]));
        two.managers = vec!["192.0.2.1:2377".parse().unwrap()];
        let delta = two.delta_since(&one);
        assert_eq!(delta.upserts, [network(3)]);
        assert_eq!(delta.removals, [network(1).key()]);
        assert_eq!(one.after(delta), two);
    }

    #[test]
    fn a_task_is_ready_when_it_listens_where_routes_lead() {
        let mut state = routed(1, "a.test");
        assert_eq!(state.targets(&task(1)), [(Protocol::Tcp, 8000)].into());
        for service in state.http_services.values_mut() {
            Arc::make_mut(service).called_ports = vec![9091];
        }
        assert_eq!(state.targets(&task(1)), [(Protocol::Tcp, 8000), (Protocol::Tcp, 9091)].into());
        state.http_services.clear();
        assert_eq!(state.targets(&task(1)), [].into());
    }

    #[test]
    fn the_first_and_the_last_route_change_what_tasks_may_reach() {
        let (without, with) = (desired(1, [task(1)]), routed(2, "a.test"));
        let ports = (without.http_ports(), with.http_ports());
        assert_eq!(ports, (None, Some([80, 443])));
        assert!(!with.has_same_networks(&without));
        assert!(with.has_same_networks(&routed(3, "b.test")));
    }

    #[test]
    fn a_task_status_change_affects_networks_only_with_host_ports() {
        let same = |change: fn(&mut Task), ports: Vec<HostPort>| {
            let mut before = task(1);
            before.spec = TaskSpec { host_ports: ports, ..TaskSpec::of(["true"]) }.into();
            let mut after = before.clone();
            after.meta.version += 1;
            change(&mut after);
            let [before, after] = [before, after].map(|task| desired(1, [task]));
            after.has_same_networks(&before)
        };
        let port = HostPort { protocol: Protocol::Tcp, published: 80, target: 80, address: None };
        let runs = |task: &mut Task| task.status = status(TaskState::Running);
        assert!(same(runs, vec![]));
        assert!(!same(runs, vec![port]));
        assert!(!same(|task| task.desired = DesiredState::Shutdown, vec![]));
        assert!(!desired(1, [task(1)]).has_same_networks(&desired(1, [task(2)])));
    }

    #[test]
    fn routes_of_stopped_services_need_no_router() {
        let mut state = crate::fixture::routed(1, "a.test");
        assert!(state.http_ports().is_some());
        for service in state.http_services.values_mut() {
            Arc::make_mut(service).stopped = true;
        }
        assert_eq!(state.http_ports(), None);
    }
}

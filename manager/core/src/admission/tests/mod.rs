//! Tests what the users of stack `shop` may write.

mod fields;
mod kinds;
mod labels;
mod node_access;
mod operators;
mod shared_network;

use crate::admission::refusal::Refusal;
use crate::caller::Scope;
use crate::fixture::{name, stack_user, volume_of};
use crate::store::State;
use crate::{admission, fixture};
use weft_proto::VolumeId;
use weft_proto::object::{Object, Service};
use weft_proto::spec::{
    HostPort, Image, Labels, Mount, MountSource, NetworkRef, Port, Protocol, STACK_LABEL,
    ServiceSpec, TaskSpec, VolumeSource, VolumeSpec,
};

fn labels(stack: &str) -> Labels {
    [(STACK_LABEL.to_owned(), stack.to_owned())].into()
}

fn image(reference: &str) -> Image {
    Image::of(reference.parse().unwrap())
}

/// Service `STACK_svc<n>`, with an image.
fn service(n: u8, stack: &str, change: impl FnOnce(&mut ServiceSpec)) -> Service {
    let mut service = fixture::service(n, 2);
    service.spec.name = name(&format!("{stack}_svc{n}"));
    service.spec.labels = labels(stack);
    service.spec.task = TaskSpec::of_image(image("nginx")).into();
    change(&mut service.spec);
    service
}

fn volume(n: u128, name: &str, labels: Labels) -> Object {
    let spec = VolumeSpec { name: name.to_owned(), labels, ..VolumeSpec::default() };
    let id = VolumeId::from_entropy(n);
    volume_of(id, spec).into()
}

fn mount(spec: &mut ServiceSpec, source: MountSource) {
    spec.task.mounts.push(Mount { target: "/data".to_owned(), read_only: false, source });
}

fn mount_volume(spec: &mut ServiceSpec, name: &str, change: impl FnOnce(&mut VolumeSource)) {
    let mut volume = VolumeSource { name: Some(name.to_owned()), ..VolumeSource::default() };
    change(&mut volume);
    mount(spec, MountSource::Volume(volume));
}

fn attach(spec: &mut ServiceSpec, network: u128, aliases: &[&str]) {
    let aliases = aliases.iter().map(|alias| fixture::dns_name(alias)).collect();
    spec.task.networks.push(NetworkRef {
        id: fixture::network_id(network),
        aliases,
        address: None,
    });
}

fn route(spec: &mut ServiceSpec, host: &str) {
    spec.labels.insert("weft.http.host".to_owned(), host.to_owned());
    spec.labels.insert("weft.http.port".to_owned(), "80".to_owned());
}

fn publish(spec: &mut ServiceSpec, port: u16, address: Option<&str>) {
    let address = address.map(|address| address.parse().unwrap());
    spec.ports.push(Port { protocol: Protocol::Tcp, target: 80, published: Some(port), address });
}

fn publish_on_host(spec: &mut ServiceSpec, published: u16) {
    let port = HostPort { protocol: Protocol::Tcp, target: 80, published, address: None };
    spec.task.host_ports.push(port);
}

/// A cluster with a user of `shop`, and a stack `shop_eu` that has network 2, secret 2, a volume and
/// routes, and that is also on network 1 of `shop`.
fn world(allow: &[&str], more: Vec<Object>) -> State {
    let mut node = fixture::node(1);
    node.description.volumes = ["shop_old", "shop_us_data"].map(str::to_owned).into();
    node.description.ipv4_nets = vec!["192.168.7.5/24".parse().unwrap()];
    let mut objects: Vec<Object> = vec![fixture::cluster().into(), node.into()];
    for (n, stack) in [(1, "shop"), (2, "shop_eu")] {
        let (mut network, mut secret) = (fixture::network(n), fixture::secret(n, 1));
        (network.spec.labels, secret.spec.labels) = (labels(stack), labels(stack));
        objects.extend([network.into(), secret.into()]);
    }
    let theirs = service(9, "shop_eu", |spec| {
        route(spec, "api.example.com,*.eu.test");
        attach(spec, 1, &[]);
        attach(spec, 2, &["db"]);
        publish_on_host(spec, 9100);
    });
    objects.extend([theirs.into(), volume(1, "shop_eu_data", labels("shop_eu"))]);
    objects.push(stack_user(1, "shop", allow).into());
    objects.extend(more);
    fixture::state(objects)
}

fn bob() -> Scope {
    Scope::stack(name("shop"))
}

/// Has the user of `shop` create a service.
fn create(state: &State, change: impl FnOnce(&mut ServiceSpec)) -> Result<ServiceSpec, Refusal> {
    let Service { id, spec, .. } = service(1, "shop", change);
    admission::create(state, &bob(), id, spec, None).map(admission::Admitted::into_spec)
}

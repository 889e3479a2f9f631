//! Reads the attachments of this node out of its desired state. Pure.

use weft_desired::Desired;
use weft_proto::TaskId;
use weft_proto::attachment::{Attachment, AttachmentSpec, Interface, StandaloneContainer};
use weft_proto::object::Task;
use weft_worker_network::{derived_ipv6, mac_of};

/// Derives the ID of the attachment of one run of a container, so that a restarted daemon finds it
/// without a record of its own. A container's ID is random.
pub(super) fn task_id(container: &StandaloneContainer, pid: u32) -> TaskId {
    let digits = container.id.get(..32).unwrap_or_default();
    let bits = u128::from_str_radix(digits, 16).unwrap_or_default();
    TaskId::from_entropy(bits ^ u128::from(pid))
}

/// Returns the request that an attachment fulfills; `None` if it has ended.
pub(super) fn spec_of(desired: &Desired, task: &Task) -> Option<AttachmentSpec> {
    let networks = task.spec.networks.iter().map(|reference| {
        let name = desired.networks.get(&reference.id)?.name.clone();
        Some((name, reference.aliases.iter().cloned().collect()))
    });
    Some(AttachmentSpec {
        container: task.standalone.as_deref().filter(|_| task.is_wanted())?.clone(),
        hostname: task.spec.hostname.as_ref().and_then(|name| name.as_str().parse().ok()),
        networks: networks.collect::<Option<_>>()?,
    })
}

/// Describes an attachment with its addresses.
pub(super) fn attachment(desired: &Desired, task: &Task) -> Option<Attachment> {
    let interfaces = task.addresses.iter().filter_map(|(id, ip)| {
        let network = desired.networks.get(id)?;
        let ip6 = derived_ipv6(desired, network, task.node?, *ip).map(Into::into);
        let addresses = [*ip].into_iter().chain(ip6).map(|ip| network.subnets().with_prefix(ip));
        let interface = Interface {
            network: *id,
            addresses: addresses.flatten().collect(),
            mac: mac_of(*ip).to_string(),
        };
        Some((network.name.clone(), interface))
    });
    Some(Attachment {
        task: task.id,
        container: task.standalone.as_deref()?.clone(),
        interfaces: interfaces.collect(),
    })
}

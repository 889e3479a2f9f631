//! Allocates VXLAN network identifiers (VNI) and node numbers.

use crate::allocator::AllocateError;
use crate::store::{Claim, State};
use std::collections::BTreeMap;
use weft_proto::addr::{IngressSlice, NodeNumber, Vni};
use weft_proto::time::Timestamp;

/// Returns the lowest free VXLAN identifier.
pub fn choose_vni(state: &State) -> Result<Vni, AllocateError> {
    std::iter::successors(Some(Vni::FIRST), |vni| vni.next())
        .find(|vni| state.holder(&Claim::Vni(*vni)).is_none())
        .ok_or(AllocateError::Vnis)
}

/// Returns the lowest free node number that has a slice of the ingress pool. Numbers of removed
/// nodes come last, the longest removed first, since their tasks may still use them.
pub fn choose_node_number(state: &State) -> Result<NodeNumber, AllocateError> {
    let pool = state.cluster().ok_or(AllocateError::NoCluster)?.settings.ingress_pool;
    let rests: BTreeMap<NodeNumber, Timestamp> =
        state.removed_nodes().map(|node| (node.number, node.at)).collect();
    (1..=u16::MAX)
        .filter_map(|number| NodeNumber::try_from(number).ok())
        .take_while(|number| IngressSlice::of(pool, *number).is_some())
        .filter(|number| state.holder(&Claim::NodeNumber(*number)).is_none())
        .min_by_key(|number| rests.get(number).copied())
        .ok_or(AllocateError::Nodes {
            pool,
            room: (1u32 << 24u8.saturating_sub(pool.prefix_len())).saturating_sub(1),
        })
}

//! Validates the requests by which a client stores the [packs](weft_proto::packs) of a large tree. Pure.
//!
//! Unlike a layer, a pack may be named by anybody: it is useless without its key, and only who has the salt
//! of its stack can compute its digest.

use crate::error::ApiError;
use std::collections::BTreeSet;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::convert::ConvertError;
use weft_proto::object::{Blob, Cluster};
use weft_proto::packs::{MAX_PACK_BYTES, MAX_PACKS, Salt};
use weft_proto::protocol::NotFinalized;
use weft_proto::spec::Digest;
use weft_proto::{ImageId, wire};

/// Returns the salt of a stack. It needs no record, and is the same before the first deployment has
/// succeeded and in a restored cluster, so what was sent once is not sent again.
pub fn salt(state: &State, scope: &Scope, stack: &str) -> Result<Salt, ApiError> {
    let stack = super::stack(scope, stack)?.ok_or(ApiError::Incomplete("stack"))?;
    Ok(Salt::of_stack(&upgraded(state)?.root_key, &stack))
}

/// The packs of one tree.
#[derive(Clone, Debug)]
pub struct Offer {
    /// Under which the managers pin them.
    pub id: ImageId,
    /// Each of them once.
    pub packs: Vec<Blob>,
}

impl Offer {
    /// Validates a request.
    pub fn read(state: &State, request: wire::PutPacksRequest) -> Result<Self, ApiError> {
        upgraded(state)?;
        let packs: Result<BTreeSet<Blob>, ConvertError> =
            request.packs.into_iter().map(Blob::try_from).collect();
        let packs = Vec::from_iter(packs.map_err(ApiError::Field)?);
        if packs.len() > MAX_PACKS || packs.iter().any(|pack| pack.size > MAX_PACK_BYTES) {
            let problem = format!("expected up to {MAX_PACKS} of up to {MAX_PACK_BYTES} bytes");
            return Err(ApiError::Field(ConvertError::at("packs", problem)));
        }
        let digests: String = packs.iter().map(|pack| pack.digest.hex()).collect();
        Ok(Offer { id: ImageId::of_digest(&Digest::of(digests.as_bytes())), packs })
    }
}

/// A manager of the previous release would delete packs as garbage, and its nodes cannot read them.
fn upgraded(state: &State) -> Result<&Cluster, ApiError> {
    let Some(cluster) = state.cluster().filter(|_| state.is_finalized()) else {
        let action = "deploy a file or directory that is too large for a secret".to_owned();
        return Err(NotFinalized { action }.into());
    };
    Ok(cluster)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{oldest_cluster, state};

    #[test]
    fn no_packs_are_taken_while_a_node_may_run_the_previous_release() {
        let state = state(vec![oldest_cluster().into()]);
        assert!(matches!(salt(&state, &Scope::Root, "shop"), Err(ApiError::NotFinalized(_))));
        let offer = Offer::read(&state, wire::PutPacksRequest::default());
        assert!(matches!(offer, Err(ApiError::NotFinalized(_))));
    }
}

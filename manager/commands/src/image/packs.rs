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
use weft_proto::packs::{MAX_PACK_BYTES, MAX_PACKS, PackList, Salt};
use weft_proto::protocol::NotFinalized;
use weft_proto::spec::{Digest, is_only_of_stack};
use weft_proto::{ImageId, wire};

/// Returns the salt of a stack: the one that its trees have, since a rotation of the CA must not change them.
/// The first one is derived, so that what an interrupted deployment has sent is not sent again.
pub fn salt(state: &State, scope: &Scope, stack: &str) -> Result<Salt, ApiError> {
    let stack = super::stack(scope, stack)?.ok_or(ApiError::Incomplete("stack"))?;
    let cluster = upgraded(state)?;
    let in_use = state
        .secret_records()
        .filter(|secret| is_only_of_stack(&secret.spec.labels, stack.as_str()))
        .flat_map(|secret| secret.versions.values())
        .find_map(|version| PackList::decode(version.data.bytes()));
    Ok(in_use.map_or_else(|| Salt::of_stack(&cluster.root_key, &stack), |list| list.salt))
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
    use weft_core::fixture::{cluster, oldest_cluster, secret, state};
    use weft_proto::object::Data;
    use weft_proto::spec::STACK_LABEL;

    #[test]
    fn a_new_root_key_does_not_change_the_salt_of_a_stack_that_has_trees() {
        let salt_of = |state: &State, stack: &str| salt(state, &Scope::Root, stack).unwrap();
        let first = salt_of(&state(vec![cluster().into()]), "shop");
        let mut site = secret(1, 1);
        site.spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
        let list = PackList { salt: first, ..PackList::default() };
        site.versions.get_mut(&1).unwrap().data = Data::new(list.encode());
        let rotated = Cluster { root_key: "another key".into(), ..cluster() };
        let after = state(vec![rotated.into(), site.into()]);
        assert_eq!(salt_of(&after, "shop"), first);
        assert_ne!(salt_of(&after, "blog"), first);
    }

    #[test]
    fn no_packs_are_taken_while_a_node_may_run_the_previous_release() {
        let state = state(vec![oldest_cluster().into()]);
        assert!(matches!(salt(&state, &Scope::Root, "shop"), Err(ApiError::NotFinalized(_))));
        let offer = Offer::read(&state, wire::PutPacksRequest::default());
        assert!(matches!(offer, Err(ApiError::NotFinalized(_))));
    }
}

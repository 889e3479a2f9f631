//! Finds volumes whose tasks do not see each other's files.

use crate::problems::Problem;
use crate::problems::problem::{object, stack};
use crate::store::State;
use crate::volumes::split_volumes;
use weft_proto::object::abbreviate_names;
use weft_proto::problem::ObjectKind;

pub(super) fn problems(state: &State) -> impl Iterator<Item = Problem> {
    split_volumes(state).into_iter().filter_map(|(name, hosts)| {
        let volume = state.volume_named(&name)?;
        let title = format!("Volume {name} has other files on several nodes");
        let problem = Problem::new("split-volume", object(ObjectKind::Volume, volume.id, &name), &title)
            .warning()
            .because([format!("Its tasks have separate copies on {}.", abbreviate_names(hosts))])
            .remedy(
                &format!(
                    "Copy the files that you need to one node, and choose that copy with \"weft volume \
                     use {name} NODE\". If they are meant to be apart, say so with max_replicas_per_node, \
                     or with constraints that keep the services apart."
                ),
                &format!("weft volume inspect {name}"),
            )
            .of_stacks(stack(&volume.spec.labels));
        Some(problem)
    })
}

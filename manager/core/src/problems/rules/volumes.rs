//! Finds volumes whose services do not see each other's files.

use crate::problems::Problem;
use crate::problems::problem::{object, stack};
use crate::store::State;
use crate::volumes::split_volumes;
use weft_proto::object::abbreviate_names;
use weft_proto::problem::ObjectKind;

pub(super) fn problems(state: &State) -> impl Iterator<Item = Problem> {
    split_volumes(state).into_iter().filter_map(|(name, hosts)| {
        let volume = state.volume_named(&name)?;
        let title = format!("The services that mount volume {name} do not share its files");
        let problem = Problem::new("split-volume", object(ObjectKind::Volume, volume.id, &name), &title)
            .warning()
            .because([format!("They use separate copies on {}.", abbreviate_names(hosts))])
            .remedy(
                "Copy the files that you need to one node, and choose that copy with \"weft volume \
                 use\". If they are meant to be apart, say so with constraints or a placement preference.",
                &format!("weft volume inspect {name}"),
            )
            .of_stacks(stack(&volume.spec.labels));
        Some(problem)
    })
}

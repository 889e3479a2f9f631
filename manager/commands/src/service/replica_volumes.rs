//! Refuses replicas that would each get other files under the name of one volume. Pure.

use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use weft_core::store::State;
use weft_core::volumes::scattered_volumes;
use weft_proto::object::Service;
use weft_proto::spec::IGNORE_DATA_LABEL;

/// Checks a service that is written to `before`. `after` has the services that are written with it, which
/// may keep its replicas together. Replicas that are apart already stay so, but get no further ones.
pub fn check(before: &State, after: &State, new: &Service) -> Result<(), ApiError> {
    let mut scattered = scattered_volumes(after, new);
    if let Some(old) = before.service(new.id)
        && !scattered.is_empty()
        && new.spec.mode.slots() <= old.spec.mode.slots()
    {
        let known = scattered_volumes(before, old);
        scattered.retain(|volume| !known.contains(volume));
    }
    if scattered.is_empty() {
        return Ok(());
    }
    let volumes: Vec<String> = scattered.iter().map(|volume| volume.describe()).collect();
    let message = format!(
        "the replicas of {} would get other files on each node in {}. To give each replica its own, \
         as a database needs, put {{{{.Task.Slot}}}} into the volume's name, or set \
         max_replicas_per_node (--replicas-max-per-node) to 1. To share the files, as for uploads but \
         never for a database, keep the replicas on one node with a constraint such as \
         node.hostname==NODE. If the files are no data, mount them read-only, or list their path in \
         the container label {IGNORE_DATA_LABEL}",
        new.spec.name,
        volumes.join(" and ")
    );
    Err(ErrorKind::FailedPrecondition.with(message).into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::num::NonZero;
    use weft_core::fixture::{cluster, node, service, state, volume_mount};
    use weft_proto::object::Object;
    use weft_proto::spec::Mode;

    fn site(replicas: u32) -> Service {
        let mut site = service(1, replicas);
        site.spec.task.mounts = vec![volume_mount("up", "/www/up")];
        site
    }

    fn refusal(nodes: u16, existing: &[Service], new: &Service) -> Option<String> {
        let mut objects: Vec<Object> = vec![cluster().into()];
        objects.extend((1..=nodes).map(|number| node(number).into()));
        objects.extend(existing.iter().cloned().map(Object::from));
        let state = state(objects);
        check(&state, &state, new).err().map(|error| error.message())
    }

    #[test]
    fn replicas_that_could_write_one_volume_on_several_nodes_are_refused() {
        let message = refusal(2, &[], &site(3)).unwrap();
        for part in ["volume up", "node.hostname==", "{{.Task.Slot}}", "max_replicas_per_node"] {
            assert!(message.contains(part), "{message}");
        }
        assert_eq!(refusal(2, &[], &site(1)), None);
        assert_eq!(refusal(1, &[], &site(3)), None);
    }

    #[test]
    fn each_answer_that_the_refusal_names_is_accepted() {
        let answers: [fn(&mut Service); 5] = [
            |it| it.spec.task.constraints = vec!["node.hostname==n1".parse().unwrap()],
            |it| it.spec.task.mounts = vec![volume_mount("up-{{.Task.Slot}}", "/www/up")],
            |it| it.spec.task.max_per_node = NonZero::new(1),
            |it| it.spec.task.mounts[0].read_only = true,
            |it| {
                let labels = &mut it.spec.task.options.labels;
                labels.insert(IGNORE_DATA_LABEL.to_owned(), "/www/up".to_owned());
            },
        ];
        for answer in answers {
            let mut site = site(3);
            answer(&mut site);
            assert_eq!(refusal(3, &[], &site), None);
        }
    }

    #[test]
    fn another_service_with_the_volume_keeps_them_together_unless_they_must_spread() {
        let mut worker = service(2, 1);
        worker.spec.task.mounts = site(1).spec.task.mounts.clone();
        let mut reader = site(3);
        reader.spec.task.mounts[0].read_only = true;
        assert_eq!(refusal(3, std::slice::from_ref(&worker), &site(3)), None);
        assert_eq!(refusal(3, std::slice::from_ref(&worker), &reader), None);
        reader.spec.task.options.host_network = true;
        assert!(refusal(3, &[worker], &reader).is_some());
    }

    #[test]
    fn replicas_that_are_apart_already_can_be_updated_but_get_no_more() {
        let mut updated = site(3);
        updated.spec.task.force_update = 1;
        assert_eq!(refusal(3, &[site(3)], &updated), None);
        updated.spec.mode = Mode::Replicated { replicas: 4 };
        assert!(refusal(3, &[site(3)], &updated).is_some());
        assert!(refusal(3, &[site(1)], &site(2)).is_some());
    }
}

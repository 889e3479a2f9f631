//! Decides whose a volume, network, secret or config is, from what stacks have declared.
//!
//! Every release, and `docker stack deploy` too, gives the label `com.docker.stack.namespace` to what
//! a file declares and to the mounts of such volumes, and to nothing external. So that label is the
//! record of ownership. The label `weft.stack` only grants access: a volume gets it from its first
//! task, and users of one stack must give it to all that they create.

use std::collections::{BTreeMap, BTreeSet};
use weft_proto::object::{Service, Task, Volume};
use weft_proto::spec::{
    BIND_PATH_LABEL, DOCKER_STACK_LABEL, Labels, RUN_LABEL, STACK_LABEL, is_only_of_stack, stack_of,
};

/// Checks whether a stack's file has declared the object with these labels.
pub fn is_owned_by(labels: &Labels, stack: &str) -> bool {
    labels.get(DOCKER_STACK_LABEL).is_some_and(|owner| owner == stack)
}

/// Returns the labels that record whether an object goes with its stack. The same users have access
/// either way, so the labels of an object without a stack, or with two, stay as they are.
pub fn with_ownership(labels: &Labels, owned: bool) -> Labels {
    let mut changed = labels.clone();
    if let Some(stack) = stack_of(labels).filter(|stack| is_only_of_stack(labels, stack)) {
        changed.remove(DOCKER_STACK_LABEL);
        let key = if owned { DOCKER_STACK_LABEL } else { STACK_LABEL };
        changed.insert(key.to_owned(), stack.to_owned());
    }
    changed
}

/// Tells a user of a volume that a command has left behind.
pub fn describe_unused(volume: &str) -> String {
    format!(
        "volume {volume} is no longer used, and keeps its data: to use it, mount it again, in a \
         stack with \"name: {volume}\"; or remove it with \"weft volume rm {volume}\""
    )
}

/// Returns the stack that a volume's record names as its owner.
pub fn recorded_owner(volume: &Volume) -> Option<&str> {
    let labels = &volume.spec.labels;
    // An anonymous volume was made for one of the stack's services.
    if volume.slot.is_some() {
        return stack_of(labels);
    }
    labels.get(DOCKER_STACK_LABEL).map(String::as_str)
}

/// What the mounts of the deployed services say about volumes. They are newer than the records if
/// an earlier release or Docker's client has deployed them, or after a rollback.
#[derive(Debug, Default)]
pub struct Declarations<'a> {
    /// The stacks that declare each volume as their own.
    own: BTreeMap<String, BTreeSet<&'a str>>,
    /// The stacks that only use each volume.
    external: BTreeMap<String, BTreeSet<&'a str>>,
}

impl<'a> Declarations<'a> {
    /// Reads the mounts of services.
    pub fn of(services: impl IntoIterator<Item = &'a Service>) -> Self {
        let mut all = Self::default();
        for service in services {
            let spec = &service.spec;
            // A service that comes from no file declares nothing.
            let Some(stack) = spec.labels.get(DOCKER_STACK_LABEL) else { continue };
            if spec.task.mounts.is_empty() || spec.labels.contains_key(RUN_LABEL) {
                continue;
            }
            for task in Task::all_planned(service.id, spec) {
                all.add(stack, &task);
            }
        }
        all
    }

    fn add(&mut self, stack: &'a str, task: &Task) {
        for (name, mount) in task.volumes(None) {
            // No file names these, so their records are all there is.
            if mount.name.is_none() || mount.labels.contains_key(BIND_PATH_LABEL) {
                continue;
            }
            let is_own = is_owned_by(&mount.labels, stack);
            let list = if is_own { &mut self.own } else { &mut self.external };
            list.entry(name).or_default().insert(stack);
        }
    }

    /// Returns the stack that a volume goes with. Where the evidence conflicts, it is nobody's.
    pub fn owner(&self, volume: &'a Volume) -> Option<&'a str> {
        let name = &volume.spec.name;
        let owner = recorded_owner(volume).or_else(|| self.only_claimant(name))?;
        if self.is_external(name, owner) { None } else { Some(owner) }
    }

    /// Checks whether a stack mounts a volume without declaring it as its own.
    pub fn is_external(&self, volume: &str, stack: &str) -> bool {
        self.external.get(volume).is_some_and(|stacks| stacks.contains(stack))
    }

    fn only_claimant(&self, volume: &str) -> Option<&'a str> {
        let stacks = self.own.get(volume)?;
        if stacks.len() == 1 { stacks.first().copied() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::spec::{Mount, MountSource, VolumeSource};
    use weft_proto::{VolumeId, fixture, wire};

    fn volume(label: &str, stack: &str) -> Volume {
        let labels = vec![wire::Label { key: label.to_owned(), value: stack.to_owned() }];
        let spec = wire::VolumeSpec { name: "db".to_owned(), labels, ..Default::default() };
        let id = VolumeId::FIRST.to_string();
        wire::Volume { id, spec: Some(spec), ..Default::default() }.try_into().unwrap()
    }

    fn service(stack: &str, external: bool) -> Service {
        let mut service = fixture::service(1, 1);
        service.spec.labels.insert(DOCKER_STACK_LABEL.to_owned(), stack.to_owned());
        let labels = if external { Labels::new() } else { service.spec.labels.clone() };
        let source = VolumeSource { name: Some("db".to_owned()), labels, ..Default::default() };
        let source = MountSource::Volume(source);
        service.spec.task.mounts = vec![Mount { target: "/d".into(), read_only: false, source }];
        service
    }

    #[test]
    fn a_change_of_ownership_gives_no_user_access_and_takes_none() {
        let label = |key: &str, stack: &str| (key.to_owned(), stack.to_owned());
        let declared = Labels::from([label(DOCKER_STACK_LABEL, "shop")]);
        let released = with_ownership(&declared, false);
        assert!(!is_owned_by(&released, "shop") && is_only_of_stack(&released, "shop"));
        assert!(is_owned_by(&with_ownership(&released, true), "shop"));
        let two = Labels::from([label(DOCKER_STACK_LABEL, "shop"), label(STACK_LABEL, "blog")]);
        assert_eq!(with_ownership(&two, false), two);
        assert_eq!(with_ownership(&Labels::new(), true), Labels::new());
    }

    #[test]
    fn the_stack_that_has_mounted_a_volume_first_does_not_own_it() {
        let used = volume(STACK_LABEL, "shop");
        assert_eq!(Declarations::of([]).owner(&used), None);
        assert_eq!(Declarations::of(&[service("shop", true)]).owner(&used), None);
    }

    #[test]
    fn a_declaration_is_proof_unless_another_contradicts_it() {
        let used = volume(STACK_LABEL, "blog");
        let one = [service("shop", false), service("blog", true)];
        assert_eq!(Declarations::of(&one).owner(&used), Some("shop"));
        let two = [service("shop", false), service("blog", false)];
        assert_eq!(Declarations::of(&two).owner(&used), None);
    }

    #[test]
    fn a_volume_stays_with_its_owner_until_that_calls_it_external() {
        let owned = volume(DOCKER_STACK_LABEL, "shop");
        assert_eq!(Declarations::of(&[service("blog", false)]).owner(&owned), Some("shop"));
        assert_eq!(Declarations::of(&[service("shop", true)]).owner(&owned), None);
    }
}

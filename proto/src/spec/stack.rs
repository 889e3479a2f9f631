//! Finds an object's stack from its labels, either Weft's or Docker's.

use crate::label::KnownLabel;
use crate::spec::Labels;

/// Label with the name of an object's stack.
pub const STACK_LABEL: &str = KnownLabel::Stack.key();
/// Docker's equivalent of [`STACK_LABEL`].
pub const DOCKER_STACK_LABEL: &str = KnownLabel::DockerStack.key();
/// Label with the `container_name` of a service in its stack file, by which routes may call it.
pub const CONTAINER_NAME_LABEL: &str = KnownLabel::ContainerName.key();

/// Name of the stack that an object belongs to; `None` if it has neither label.
pub fn stack_of(labels: &Labels) -> Option<&str> {
    labels.get(STACK_LABEL).or_else(|| labels.get(DOCKER_STACK_LABEL)).map(String::as_str)
}

/// Checks whether an object belongs only to `stack`: neither label may name another one. Used to
/// authorize users who are restricted to a stack.
pub fn is_only_of_stack(labels: &Labels, stack: &str) -> bool {
    let given = [STACK_LABEL, DOCKER_STACK_LABEL].map(|key| labels.get(key));
    let same = given.iter().flatten().all(|name| *name == stack);
    same && given.iter().any(Option::is_some)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(weft: Option<&str>, docker: Option<&str>) -> Labels {
        [(STACK_LABEL, weft), (DOCKER_STACK_LABEL, docker)]
            .into_iter()
            .filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned())))
            .collect()
    }

    #[test]
    fn either_label_names_the_stack() {
        for (weft, docker, stack) in [
            (None, None, None),
            (Some("shop"), None, Some("shop")),
            (None, Some("shop"), Some("shop")),
            (Some("shop"), Some("other"), Some("shop")),
        ] {
            assert_eq!(stack_of(&labels(weft, docker)), stack);
        }
    }

    #[test]
    fn an_object_of_two_stacks_belongs_to_neither_alone() {
        for (weft, docker, only) in [
            (None, None, false),
            (Some("shop"), None, true),
            (None, Some("shop"), true),
            (Some("shop"), Some("shop"), true),
            (Some("shop"), Some("other"), false),
            (Some("other"), Some("shop"), false),
            (None, Some("shop2"), false),
        ] {
            let labels = labels(weft, docker);
            assert_eq!(is_only_of_stack(&labels, "shop"), only, "{labels:?}");
        }
    }
}

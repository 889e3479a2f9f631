//! Defines the label by which a task starts after a reboot although its node reaches no manager.

use crate::label::KnownLabel;
use crate::spec::{Constraint, SecretOrConfigKind, ServiceSpec, TaskSpec};

const LABEL: &str = KnownLabel::StartWithoutManager.key();

/// Reasons why a service cannot have the label.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages are the documentation")]
pub enum OfflineStartError {
    #[error(
        "{LABEL} has no effect as a label of the service: use --container-label, and in a Compose \
         file put it under labels instead of deploy.labels"
    )]
    OfService,
    #[error("invalid value {0:?} of the label {LABEL}: expected true or false")]
    Value(String),
    #[error("{LABEL} is not supported for jobs: only the managers count their runs")]
    Job,
    #[error(
        "{LABEL} needs a service whose tasks cannot move, or they could run twice: add a constraint \
         like node.hostname==NODE, or use mode global"
    )]
    Movable,
    #[error(
        "{LABEL} is not supported with the secret {0}: nodes keep no secrets on disk, so only a \
         manager can send it; use a file on the node, or remove the label"
    )]
    Secret(String),
}

impl TaskSpec {
    /// Checks whether a node may start the task on the word of its saved assignments.
    pub fn starts_without_manager(&self) -> bool {
        self.options.labels.get(LABEL).is_some_and(|value| value == "true")
    }
}

pub(super) fn check(spec: &ServiceSpec) -> Result<(), OfflineStartError> {
    if spec.labels.contains_key(LABEL) {
        return Err(OfflineStartError::OfService);
    }
    match spec.task.options.labels.get(LABEL).map(String::as_str) {
        None | Some("false") => return Ok(()),
        Some("true") => {}
        Some(other) => return Err(OfflineStartError::Value(other.chars().take(80).collect())),
    }
    if spec.mode.is_job() {
        return Err(OfflineStartError::Job);
    }
    if !spec.mode.is_global() && !spec.task.constraints.iter().any(names_one_node) {
        return Err(OfflineStartError::Movable);
    }
    let secret = spec.task.files.iter().find(|file| file.kind == SecretOrConfigKind::Secret);
    secret.map_or(Ok(()), |file| Err(OfflineStartError::Secret(file.name.to_string())))
}

fn names_one_node(constraint: &Constraint) -> bool {
    constraint.equal
        && constraint.values.len() == 1
        && matches!(constraint.key.as_str(), "node.id" | "node.hostname")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Mode;

    #[test]
    fn only_a_service_whose_tasks_cannot_move_may_have_the_label() {
        let checked = |constraint: &str, mode: Option<Mode>| {
            let mut spec = crate::fixture::service(1, 1).spec;
            spec.task.options.labels.insert(LABEL.to_owned(), "true".to_owned());
            spec.task.constraints = vec![constraint.parse().unwrap()];
            spec.mode = mode.unwrap_or(spec.mode);
            check(&spec)
        };
        assert_eq!(checked("node.hostname==n2", None), Ok(()));
        assert_eq!(checked("node.labels.site==a", Some(Mode::Global)), Ok(()));
        for constraint in ["node.labels.site==a", "node.hostname!=n2", "node.hostname in (a, b)"] {
            assert_eq!(checked(constraint, None), Err(OfflineStartError::Movable));
        }
    }
}

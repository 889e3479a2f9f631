//! Changes the labels of secrets and configs, alone or with their data. Tasks do not see them, so nothing is
//! rolled out for them.

use crate::error::ApiError;
use crate::lookup::check_stack;
use crate::secret_or_config::{Updated, noun};
use crate::{lookup, size_limit};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::command::Change;
use weft_proto::object::{Object, SecretOrConfig};
use weft_proto::spec::{Labels, SecretOrConfigKind};

/// Replaces the labels. Identical labels produce no change.
pub fn relabel(
    state: &State,
    scope: &Scope,
    kind: SecretOrConfigKind,
    target: &str,
    labels: &Labels,
) -> Result<Decision<SecretOrConfig>, ApiError> {
    let old = lookup::secret_or_config(state, scope, kind, target)?;
    check_stack(scope, noun(kind), labels)?;
    size_limit::changed_labels(noun(kind), old.spec.name.as_str(), &old.spec.labels, labels)?;
    let mut object = SecretOrConfig::clone(&old);
    object.spec.labels.clone_from(labels);
    let changes = if object == *old { Vec::new() } else { vec![Change::update(object.clone())] };
    Ok(Decision { changes, outcome: object })
}

/// Adds new labels to a change of the data.
pub fn with_labels(
    scope: &Scope,
    kind: SecretOrConfigKind,
    mut done: Decision<Updated>,
    labels: &Labels,
) -> Result<Decision<Updated>, ApiError> {
    check_stack(scope, noun(kind), labels)?;
    let object = &mut done.outcome.secret_or_config;
    if object.spec.labels == *labels {
        return Ok(done);
    }
    size_limit::changed_labels(noun(kind), object.spec.name.as_str(), &object.spec.labels, labels)?;
    object.spec.labels.clone_from(labels);
    let written = done.changes.iter_mut().find_map(|change| match change {
        Change::Put { object: Object::SecretOrConfig(written), .. } => Some(written),
        Change::Put { .. }
        | Change::Delete { .. }
        | Change::Guard { .. }
        | Change::UpdateRelease(_) => None,
    });
    match written {
        Some(written) => written.spec.labels.clone_from(labels),
        None => done.changes.push(Change::update(object.clone())),
    }
    Ok(done)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::*;

    #[test]
    fn labels_are_replaced_and_data_stays() {
        let old = secret(1, 2);
        let state = state(vec![old.clone().into()]);
        let change = |target: &str, labels: &Labels| {
            let kind = SecretOrConfigKind::Secret;
            relabel(&state, &Scope::Root, kind, target, labels)
        };
        let name = old.spec.name.as_str();
        let labels = Labels::from([("stage".to_owned(), "test".to_owned())]);
        let changed = change(name, &labels).unwrap();
        assert_eq!(changed.outcome.spec.labels, labels);
        assert_eq!(changed.outcome.versions, old.versions);
        assert_eq!(changed.changes.len(), 1);
        assert!(change(name, &old.spec.labels).unwrap().changes.is_empty());
        assert!(change("nobody", &labels).is_err());
    }
}

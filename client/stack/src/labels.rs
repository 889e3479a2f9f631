//! Reads labels, which are a map or a list.

use crate::field::Field;
use weft_proto::label::KnownLabel;
use weft_proto::spec::{DOCKER_STACK_LABEL, KeptLabel, STACK_LABEL};
use weft_proto::wire;

/// Reads a map or a list of `KEY=VALUE` entries.
pub(crate) fn read(field: Field<'_>) -> Vec<wire::Label> {
    field
        .pairs(&['='])
        .into_iter()
        .map(|pair| label(pair.name, pair.value.unwrap_or_default()))
        .collect()
}

/// Rejects the kept labels of a service whose values cannot be read.
pub(crate) fn check_kept(field: Field<'_>) {
    for pair in field.pairs(&['=']) {
        if let Some(kept) = KeptLabel::with_key(pair.name)
            && let Err(error) = kept.read(pair.value.unwrap_or_default())
        {
            field.report.reject(&pair.node.place, error.to_string());
        }
    }
}

/// Rejects the labels of a scheduled job that only its containers have. It would run at once, or
/// without its time limit.
pub(crate) fn check_misplaced(field: Field<'_>, spec: &wire::ServiceSpec) {
    let Some(options) = spec.task.as_ref().and_then(|task| task.options.as_ref()) else {
        return;
    };
    for key in [KnownLabel::Schedule.key(), KnownLabel::RunTimeout.key()] {
        let is_set = options.labels.iter().any(|label| label.key == key && !label.value.is_empty());
        if is_set && spec.labels.iter().all(|label| label.key != key) {
            field.reject(format!(
                "{key} has no effect as a label of the containers: move it to deploy.labels"
            ));
        }
    }
}

pub(crate) fn label(key: &str, value: &str) -> wire::Label {
    wire::Label { key: key.to_owned(), value: value.to_owned() }
}

/// Adds the stack's name to an object's labels. Both stack labels are overridden, so that a file
/// cannot move the object to another stack.
pub(crate) fn of_stack(mut labels: Vec<wire::Label>, stack: &str) -> Vec<wire::Label> {
    labels.retain(|label| label.key != DOCKER_STACK_LABEL && label.key != STACK_LABEL);
    labels.push(label(DOCKER_STACK_LABEL, stack));
    labels
}

#[cfg(test)]
mod tests {
    use crate::fixture::service;

    #[test]
    fn a_schedule_or_time_limit_that_only_the_containers_have_is_rejected() {
        for label in ["weft.schedule=@daily", "weft.run-timeout=30m"] {
            let keys = |own: &str| {
                format!("labels: [{label}]\ndeploy: {{mode: replicated-job, labels: [{own}]}}")
            };
            let error = service(&keys("a=b")).unwrap_err();
            assert!(error.contains("move it to deploy.labels"), "{error}");
            service(&keys(label)).unwrap();
        }
    }

    #[test]
    fn an_unreadable_kept_label_is_rejected_at_its_place() {
        let keys =
            |value| format!("deploy:\n  labels:\n    - a=b\n    - weft.routes-from-labels={value}");
        let error = service(&keys("no")).unwrap_err();
        assert!(error.starts_with("1.yml:7:") && error.contains("false or true"), "{error}");
        for value in ["true", "false", ""] {
            service(&keys(value)).unwrap();
        }
    }
}

//! Finds the services of a stack, and compares them with those of a release.

use std::borrow::Cow;
use std::collections::BTreeMap;
pub(super) use weft_core::releases::{restarted_like, same_content, scaled_like};
use weft_core::store::{Claim, State};
use weft_proto::Name;
use weft_proto::label::KnownLabel;
use weft_proto::object::{ObjectKey, ReleaseStep, Service};
use weft_proto::spec::{KeptLabel, RUN_LABEL, ServiceSpec, is_only_of_stack, stack_of};

/// Checks whether a spec is part of a stack's releases. The jobs of `weft run` are not.
pub(super) fn is_member(spec: &ServiceSpec, stack: &str) -> bool {
    is_only_of_stack(&spec.labels, stack) && !spec.labels.contains_key(RUN_LABEL)
}

/// Returns the services of a stack, by name.
pub fn of_stack<'a>(state: &'a State, stack: &Name) -> Vec<&'a Service> {
    let all = state.services().map(|service| &**service);
    let mut services: Vec<_> = all.filter(|it| is_member(&it.spec, stack.as_str())).collect();
    services.sort_by_key(|service| &service.spec.name);
    services
}

/// Returns the services of all stacks.
pub(super) fn by_stack(state: &State) -> BTreeMap<&str, Vec<&Service>> {
    let mut stacks: BTreeMap<&str, Vec<&Service>> = BTreeMap::new();
    for service in state.services() {
        if let Some(stack) =
            stack_of(&service.spec.labels).filter(|it| is_member(&service.spec, it))
        {
            stacks.entry(stack).or_default().push(service);
        }
    }
    stacks
}

/// Returns the stack's service of this name.
pub(super) fn named<'a>(state: &'a State, stack: &Name, name: &Name) -> Option<&'a Service> {
    let ObjectKey::Service(id) = state.holder(&Claim::ServiceName(name.folded()))? else {
        return None;
    };
    state.service(id).map(|it| &**it).filter(|it| is_member(&it.spec, stack.as_str()))
}

/// Gives `spec` those [kept labels](KeptLabel) of `other` that it lacks. Unlike admission, this leaves
/// an empty value in place, so that the spec still asks to remove the label.
pub(super) fn add_kept_labels(spec: &mut ServiceSpec, other: &ServiceSpec) {
    for key in KeptLabel::ALL.map(KeptLabel::key) {
        if let Some(value) = other.labels.get(key) {
            spec.labels.entry(key.to_owned()).or_insert_with(|| value.clone());
        }
    }
}

/// Returns the spec of a step with the kept labels that it would give its service now.
pub(super) fn with_current_labels(state: &State, stack: &Name, step: &ReleaseStep) -> ServiceSpec {
    let mut spec = step.spec.clone();
    spec.keep_labels_of(named(state, stack, &spec.name).map(|service| &service.spec));
    spec
}

/// Checks whether a step is to change its service.
pub(super) fn changes_spec(step: &ReleaseStep) -> bool {
    let wanted = |before| step.content().map(|spec| restarted_like(spec, before));
    step.before.as_ref().is_none_or(|before| wanted(before).as_ref() != Some(before))
}

/// Returns the spec that a step has given its service.
pub(super) fn written_spec(step: &ReleaseStep) -> Cow<'_, ServiceSpec> {
    if step.staged { Cow::Owned(without_claims(&step.spec)) } else { Cow::Borrowed(&step.spec) }
}

/// Returns a spec without its published ports and routes.
pub(super) fn without_claims(spec: &ServiceSpec) -> ServiceSpec {
    let mut spec = ServiceSpec { ports: Vec::new(), ..spec.clone() };
    spec.labels.retain(|key, _| !KnownLabel::ROUTES.iter().any(|label| label.matches(key)));
    spec
}

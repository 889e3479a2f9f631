//! Collects the warnings about a service that was written.

use crate::http_routes::dependents;
use crate::service::dns_conflicts::DnsConflicts;
use crate::service::{data_check, dns_conflicts, image_volumes, quorum_hints, update_order};
use crate::volume::earlier_data;
use crate::{http_routes, port_validation, service};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::volumes;
use weft_proto::object::Service;
use weft_proto::spec::Prefer;

/// Returns warnings about what the change of a service does to its data, and to the routes of others.
pub fn effects(
    before: Option<&State>,
    after: Option<&State>,
    scope: &Scope,
    service: &Service,
) -> Vec<String> {
    let mut all = dependents::warnings(before, after, scope, Some(service.id));
    if let Some((before, after)) = before.zip(after) {
        all.extend(data_check::warnings(before, after, service));
        all.extend(earlier_data::warnings(before, after, scope, service));
        all.extend(volumes::bypasses(after, service).pop_first().map(|it| it.text));
    }
    all
}

/// Returns warnings about a release that writes these services.
pub(crate) fn release_warnings(
    before: &State,
    after: &State,
    scope: &Scope,
    written: &[&Service],
) -> Vec<String> {
    let mut all = dependents::warnings(Some(before), Some(after), scope, None);
    all.extend(of_written(before, after, scope, &mut DnsConflicts::of(after), written));
    all
}

/// Returns those of them that concern the written services themselves. `dns` is for `after`.
pub(crate) fn of_written(
    before: &State,
    after: &State,
    scope: &Scope,
    dns: &mut DnsConflicts<'_>,
    written: &[&Service],
) -> Vec<String> {
    let mut all = Vec::new();
    for service in written {
        all.extend(of_service(after, scope, dns, service));
        all.extend(data_check::warnings(before, after, service));
    }
    all.extend(image_volumes::warnings_of_all(before, written));
    let created = written.iter().filter(|it| before.service(it.id).is_none());
    all.extend(quorum_hints::hints(&Vec::from_iter(created.map(|it| &it.spec))));
    all.extend(earlier_data::of_all(before, after, scope, written.iter().copied()));
    all
}

/// Returns warnings about the last change of a service.
pub fn warnings(state: &State, scope: &Scope, service: &Service) -> Vec<String> {
    of_service(state, scope, &mut DnsConflicts::of(state), service)
}

fn of_service(
    state: &State,
    scope: &Scope,
    dns: &mut DnsConflicts<'_>,
    service: &Service,
) -> Vec<String> {
    let mut warnings = Vec::new();
    if dns_conflicts::may_have_changed(service) {
        warnings.extend(dns.warnings(scope, service));
    }
    if http_routes::may_have_changed(service) {
        warnings.extend(http_routes::warnings(state, scope, service));
    }
    warnings.extend(service::withheld_ports_warning(service));
    warnings.extend(volumes::hostnames::inherited_warning(state, service));
    warnings.extend(update_order::warning(state, service));
    warnings.extend(port_validation::warning(&service.spec));
    warnings.extend(crate::volume::unrestored(state, scope, service));
    // The users of a stack may not probe the labels of all nodes.
    warnings.extend(unknown_zone_label(state, service).filter(|_| scope.only().is_none()));
    warnings
}

/// Warns if a service prefers tasks by a label that no node has, which is probably a typo.
fn unknown_zone_label(state: &State, service: &Service) -> Option<String> {
    let Prefer::Label(key) = &service.spec.prefer else {
        return None;
    };
    state.nodes().all(|node| !node.spec.labels.contains_key(key)).then(|| {
        format!(
            "no node has the label {key}, so each node prefers only its own tasks: add it with \
             \"weft node update --label-add {key}=VALUE NODE\""
        )
    })
}

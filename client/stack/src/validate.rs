//! Validates specs as managers will, so that errors are reported with their location in the file.

use crate::Stack;
use crate::networks::Network;
use crate::report::{Place, Report};
use crate::secrets_and_configs::File;
use crate::service::Service;
use crate::volumes::Volume;
use weft_deploy::invalid_field;
use weft_proto::convert::{ConvertError, TooLarge};
use weft_proto::spec::{SecretOrConfigKind, ServiceSpec};
use weft_proto::{NetworkId, SecretOrConfigId, wire};

/// Rejects a service whose spec managers would reject.
pub(crate) fn check(service: &Service, report: &Report) {
    if let Err(error) = TooLarge::check_unsent(&service.spec) {
        report.reject(&service.place, error.to_string());
    } else if let Err(error) = read(service) {
        let error = invalid_field::by_key(&error);
        report.reject(&service.place, format!("service {}: {error}", service.name));
    }
}

/// Rejects the networks, volumes, secrets and configs whose labels managers would reject.
pub(crate) fn check_labels(stack: &Stack, report: &Report) {
    let check = |place: &Place, kind, name: &str, lists: &[&[wire::Label]]| {
        let size = lists.iter().copied().flatten().map(|it| it.key.len() + it.value.len()).sum();
        if let Err(error) = TooLarge::check_labels(kind, name, size) {
            report.reject(place, error.to_string());
        }
    };
    for Network { place, spec, .. } in stack.networks.iter().filter(|it| !it.external) {
        check(place, "network", &spec.name, &[&spec.labels]);
    }
    for Volume { place, spec, .. } in &stack.volumes {
        check(place, "volume", &spec.name, &[&spec.labels, &spec.options]);
    }
    for File { place, spec, kind, .. } in &stack.files {
        let kind = if *kind == SecretOrConfigKind::Secret { "secret" } else { "config" };
        check(place, kind, &spec.name, &[&spec.labels]);
    }
}

/// Converts the spec, with placeholder IDs in place of names.
pub(crate) fn read(service: &Service) -> Result<ServiceSpec, ConvertError> {
    let mut spec = service.spec.clone();
    let task = spec.task.get_or_insert_default();
    for (number, network) in (1..).zip(&mut task.networks) {
        network.network_id = NetworkId::from_entropy(number).to_string();
    }
    for (number, file) in (1..).zip(&mut task.files) {
        file.material_id = SecretOrConfigId::from_entropy(number).to_string();
        file.version = 1;
    }
    spec.try_into()
}

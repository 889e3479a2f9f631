//! Validates specs as managers will, so that errors are reported with their location in the file.

use crate::report::Report;
use crate::service::Service;
use weft_deploy::invalid_field;
use weft_proto::convert::ConvertError;
use weft_proto::spec::ServiceSpec;
use weft_proto::{NetworkId, SecretOrConfigId};

/// Rejects a service whose spec managers would reject.
pub(crate) fn check(service: &Service, report: &Report) {
    if let Err(error) = read(service) {
        let error = invalid_field::by_key(&error);
        report.reject(&service.place, format!("service {}: {error}", service.name));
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

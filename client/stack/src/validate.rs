//! Validates specs as managers will, so that errors are reported with their location in the file.

use crate::report::Report;
use crate::service::Service;
use weft_proto::convert::ConvertError;
use weft_proto::spec::ServiceSpec;
use weft_proto::{NetworkId, SecretOrConfigId};

/// Rejects a service whose spec managers would reject.
pub(crate) fn check(service: &Service, report: &Report) {
    if let Err(error) = read(service) {
        report.reject(&service.place, format!("service {}: {error}", service.name));
    }
}

impl Service {
    /// Returns why any cluster would refuse to create it. A deployment leaves that to the managers,
    /// which tolerate some settings in a service that already has them.
    pub fn infeasibility(&self) -> Option<String> {
        let error = read(self).ok()?.check_feasible(None).err()?;
        Some(format!("{}: service {}: {error}", self.place, self.name))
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

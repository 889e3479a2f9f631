//! Creates services, and updates those that are still stopped.

use crate::error::{ApiError, Result};
use crate::objects::import::data::ServiceData;
use crate::objects::import::ids::Ids;
use crate::objects::import::notes::STOP_CONSTRAINT;
use crate::objects::import::swarm::Service;
use crate::objects::import::{Import, Outcome};
use crate::objects::spec::{Mode, ServiceSpec};
use crate::objects::unknown_fields;
use serde_json::Value;
use std::collections::BTreeSet;
use weft_proto::defaults::{JOB_RESTART, SECRETS_DIR};
use weft_proto::object::{STANDBY_LABEL, WITHHOLD_PORTS_LABEL};
use weft_proto::{spec, wire};

const KIND: &str = "service";

impl Import<'_> {
    pub(super) async fn services(&mut self) -> Result<()> {
        let request = wire::ListServicesRequest::default();
        let here: Vec<wire::Service> = self
            .cluster
            .control()
            .list_services(request)
            .await?
            .into_inner()
            .services
            .into_iter()
            .filter_map(|listing| listing.service)
            .collect();
        let swarm = self.swarm;
        for service in &swarm.services {
            let name = service.name();
            let same = |here: &&wire::Service| {
                let spec = here.spec.as_ref();
                spec.is_some_and(|spec| spec.name.eq_ignore_ascii_case(name))
            };
            let here = here.iter().find(same);
            if let Err(error) = self.service(service, here).await {
                self.reject(KIND, name, error)?;
            }
        }
        Ok(())
    }

    async fn service(&mut self, service: &Service, here: Option<&wire::Service>) -> Result<()> {
        let name = service.name();
        let stored = here.and_then(|here| here.spec.as_ref());
        let mut warnings = Vec::new();
        let spec = translate(service, &self.ids, stored, &mut warnings)?;
        let task = spec.task.clone().unwrap_or_default();
        if let Some(missing) = self.missing(&task).await {
            self.record(KIND, name, missing.0, missing.1);
            return Ok(());
        }
        let wanted = read(&spec)?;
        let data = self.find_data(service, &wanted);
        if let Some(here) = here {
            self.update_if_stopped(here, spec, wanted).await?;
            if here.stopped {
                self.choose_data(&data, Some(here)).await?;
            }
            return Ok(());
        }
        if let Some(why) = data.unreachable().filter(|_| !self.options.without_data) {
            let details = format!("{why}: join it first, or import with --without-data");
            self.record(KIND, name, Outcome::Waits, details);
            return Ok(());
        }
        self.volumes(&task).await?;
        self.create_service(spec, &data, warnings).await
    }

    /// Creates a service. It has no tasks before the copies of its data are chosen.
    async fn create_service(
        &mut self,
        spec: wire::ServiceSpec,
        data: &ServiceData,
        mut warnings: Vec<String>,
    ) -> Result<()> {
        let name = spec.name.clone();
        // A job has already run in Swarm, and would run again.
        let mut stopped =
            self.options.stopped || Mode::from(&spec).is_job() || !data.cautions.is_empty();
        let mut control = self.cluster.control();
        if !self.options.dry_run {
            // Its ports are as open as they have been in Swarm.
            let request =
                wire::CreateServiceRequest { spec: Some(spec), force: true, ..Default::default() };
            let created = if stopped || data.has_copies() {
                control.create_stopped_service(request).await?
            } else {
                control.create_service(request).await?
            };
            warnings.extend(created.into_inner().warnings);
        }
        stopped |= !self.choose_data(data, None).await?;
        if stopped {
            warnings.splice(0..0, data.cautions.iter().cloned());
            warnings.insert(0, format!("stopped: weft service start {name}"));
        } else if data.has_copies() && !self.options.dry_run {
            let request =
                wire::StartServiceRequest { target: name.clone(), request_id: String::new() };
            control.start_service(request).await?;
        }
        self.record(KIND, &name, Outcome::Created, warnings.join("; "));
        Ok(())
    }

    /// Updates a stopped service. A running one has been migrated, and no longer follows Swarm.
    async fn update_if_stopped(
        &mut self,
        here: &wire::Service,
        spec: wire::ServiceSpec,
        mut wanted: spec::ServiceSpec,
    ) -> Result<()> {
        let old = read(&here.spec.clone().unwrap_or_default())?;
        wanted.keep_network_order_of(&old);
        let wanted = wanted.written_like(&old);
        let name = old.name.to_string();
        if wanted == old {
            self.record(KIND, &name, Outcome::Same, String::new());
            return Ok(());
        }
        let shown = |spec: &spec::ServiceSpec| {
            serde_json::to_value(ServiceSpec::from(&wire::ServiceSpec::from(spec)))
        };
        let mut fields = BTreeSet::new();
        if let (Ok(old), Ok(new)) = (shown(&old), shown(&wanted)) {
            differing_fields(&old, &new, &mut fields);
        }
        let fields = fields.into_iter().collect::<Vec<_>>().join(", ");
        if !here.stopped {
            let details = format!("it is running here, and differs from Swarm in {fields}");
            self.record(KIND, &name, Outcome::Kept, details);
            return Ok(());
        }
        if !self.options.dry_run {
            let request = wire::UpdateServiceRequest {
                target: here.id.clone(),
                version: here.meta.map_or(0, |meta| meta.version),
                spec: Some(spec),
                ..wire::UpdateServiceRequest::default()
            };
            self.cluster.control().update_service(request).await?;
        }
        self.record(KIND, &name, Outcome::Updated, fields);
        Ok(())
    }

    /// Reports what a task uses that does not exist in this cluster.
    async fn missing(&self, task: &wire::TaskSpec) -> Option<(Outcome, String)> {
        for network in &task.networks {
            let id = &network.network_id;
            if self.ids.has(id) {
                continue;
            }
            let listed = self.swarm.networks.iter().find(|known| known["Id"] == **id);
            if let Some(name) = listed.and_then(|known| known["Name"].as_str()) {
                return Some((Outcome::Refused, format!("network {name} is missing")));
            }
            let name = self.swarm.network_name(id).await;
            let why = format!(
                "it is on the node-local network {name}, which services cannot attach to here: \
                 publish its ports with mode=host, or use the network host"
            );
            return Some((Outcome::Refused, why));
        }
        let missing = |file: &&wire::FileReference| !self.ids.has(&file.material_id);
        let missing: Vec<&str> =
            task.files.iter().filter(missing).map(|file| file.name.as_str()).collect();
        let why = format!("create first: {}", missing.join(", "));
        (!missing.is_empty()).then_some((Outcome::Waits, why))
    }
}

/// Translates the spec of a Swarm service. `stored` is its current spec in this cluster.
fn translate(
    service: &Service,
    ids: &Ids,
    stored: Option<&wire::ServiceSpec>,
    warnings: &mut Vec<String>,
) -> Result<wire::ServiceSpec> {
    let mut shown = service.spec.clone();
    ids.replace(&mut shown);
    // It was added to stop a global service in Swarm, as part of the migration.
    if let Some(Value::Array(list)) = shown.pointer_mut("/TaskTemplate/Placement/Constraints") {
        list.retain(|constraint| *constraint != STOP_CONSTRAINT);
    }
    let mut sent: ServiceSpec = unknown_fields::read(shown)?;
    // Keep the port numbers that Swarm assigned: load balancers are configured with them.
    if service.endpoint.ports.len() == sent.endpoint_spec.ports.len() {
        sent.endpoint_spec.ports.clone_from(&service.endpoint.ports);
    }
    let new = wire::ServiceSpec::default();
    let old = stored.unwrap_or(&new);
    let image = &mut sent.task_template.container_spec.image;
    let known = ServiceSpec::from(old).task_template.container_spec.image;
    // Keep the digest that this cluster's managers resolved.
    if known.split('@').next() == Some(image.as_str()) {
        *image = known;
    }
    let mut spec = sent.apply_to(old, warnings)?;
    let restarts = old.task.as_ref().map_or(0, |task| task.force_update);
    spec.task.get_or_insert_default().force_update = restarts;
    let standby =
        |label: &&wire::Label| [WITHHOLD_PORTS_LABEL, STANDBY_LABEL].contains(&label.key.as_str());
    if !spec.labels.iter().any(|label| standby(&label)) {
        spec.labels.extend(old.labels.iter().find(standby).cloned());
    }
    // It was scaled to zero in Swarm as part of the migration.
    if let (Some(new), Some(old)) = (&mut spec.replicated, old.replicated)
        && new.replicas == 0
    {
        *new = old;
    }
    Ok(spec)
}

/// Validates a spec as managers do.
fn read(spec: &wire::ServiceSpec) -> Result<spec::ServiceSpec> {
    let mut spec = spec.clone();
    if Mode::from(&spec).is_job() {
        let default = wire::RestartPolicy::from(&JOB_RESTART);
        let restart = spec.task.get_or_insert_default().restart.get_or_insert(default);
        if restart.condition() == wire::RestartCondition::Unspecified {
            restart.condition = default.condition;
        }
    }
    for file in &mut spec.task.get_or_insert_default().files {
        // Managers fill in the latest version and the default directory.
        file.version = file.version.max(1);
        if !file.target.starts_with('/') {
            let dir = match file.kind() {
                wire::MaterialKind::Secret => SECRETS_DIR,
                wire::MaterialKind::Config | wire::MaterialKind::Unspecified => "",
            };
            file.target = format!("{dir}/{}", file.target);
        }
    }
    spec::ServiceSpec::try_from(spec).map_err(|error| ApiError::invalid(error.to_string()))
}

/// Collects the names of the fields that differ. `Labels` counts as one field.
fn differing_fields(old: &Value, new: &Value, fields: &mut BTreeSet<String>) {
    let (Some(old), Some(new)) = (old.as_object(), new.as_object()) else {
        return;
    };
    for key in old.keys().chain(new.keys()) {
        match (old.get(key), new.get(key)) {
            (one, other) if one == other => {}
            (Some(one @ Value::Object(_)), Some(other @ Value::Object(_))) if key != "Labels" => {
                differing_fields(one, other, fields);
            }
            _ => {
                fields.insert(key.clone());
            }
        }
    }
}

//! Returns a service's spec as its Docker client wrote it, since Terraform and Ansible compare the two.
//!
//! Managers store the JSON beside the spec, without reading it. Anybody who may write the service can
//! store any JSON, and the spec changes without it. So it is converted whenever it is read, and shown
//! only as far as it means what runs.

mod swarm_format;
#[cfg(test)]
mod tests;

use crate::objects::spec::{Mode, ServiceSpec, network_id};
use crate::objects::unknown_fields;
use serde_json::{Value, json};
use weft_proto::spec::{self, KeptLabel, SecretOrConfigKind};
use weft_proto::wire;

/// The places that `insertDefaults` fills if they are absent.
const DEFAULTS: [(&str, &str); 10] = [
    ("/TaskTemplate/ContainerSpec", "StopGracePeriod"),
    ("/TaskTemplate/ContainerSpec", "DNSConfig"),
    ("/TaskTemplate", "Resources"),
    ("/TaskTemplate", "RestartPolicy"),
    ("/TaskTemplate/RestartPolicy", "Delay"),
    ("/TaskTemplate", "Placement"),
    ("", "UpdateConfig"),
    ("/UpdateConfig", "Monitor"),
    ("", "RollbackConfig"),
    ("/RollbackConfig", "Monitor"),
];

/// Returns the JSON to store for a request, which was converted to `spec`.
pub(super) fn of_request(body: &Value, spec: &wire::ServiceSpec, known: &[wire::Network]) -> Value {
    let mut json = swarm_format::service_spec(&unknown_fields::without_nulls(body.clone()));
    json["Name"] = json!(spec.name);
    json["Mode"] = json!(Mode::from(spec));
    // A name without a value would unset a variable of the image, which Weft does not do.
    if let Some(Value::Array(env)) = json.pointer_mut("/TaskTemplate/ContainerSpec/Env") {
        env.retain(|entry| entry.as_str().is_some_and(|entry| entry.contains('=')));
    }
    for path in ["/Networks", "/TaskTemplate/Networks"] {
        for attachment in json.pointer_mut(path).and_then(Value::as_array_mut).into_iter().flatten()
        {
            if let Some(id) = attachment["Target"].as_str().and_then(|it| network_id(known, it)) {
                attachment["Target"] = json!(id);
            }
        }
    }
    json
}

/// A stored spec, to compare JSON with.
pub(super) struct Stored<'a> {
    wire: &'a wire::ServiceSpec,
    pub(super) spec: spec::ServiceSpec,
}

impl<'a> Stored<'a> {
    /// `None` if this release cannot read it.
    pub(super) fn new(wire: &'a wire::ServiceSpec) -> Option<Self> {
        Some(Stored { wire, spec: wire.clone().try_into().ok()? })
    }

    /// Returns the spec that a client would get by sending this one, if images and files stay the same.
    pub(super) fn meaning(&self, sent: &ServiceSpec) -> Option<spec::ServiceSpec> {
        let mut applied = sent.apply_to(self.wire, &mut Vec::new()).ok()?;
        keep_digest(&mut applied, self.wire);
        keep_files(&mut applied, self.wire);
        applied.complete().ok()?;
        let mut meant = spec::ServiceSpec::try_from(applied).ok()?;
        meant.keep_network_order_of(&self.spec);
        Some(meant.written_like(&self.spec))
    }

    /// As [`Stored::meaning`], but with the platforms that the JSON claims, even if they were ignored.
    fn claim(&self, json: &Value) -> Option<spec::ServiceSpec> {
        let sent: ServiceSpec = unknown_fields::read(json.clone()).ok()?;
        let mut claimed = self.meaning(&sent)?;
        if let Some(platforms) = sent.ignored_platforms(self.wire)
            && let Some(image) = &mut claimed.task.image
        {
            image.processors = platforms;
        }
        Some(claimed)
    }

    fn is_meant_by(&self, json: &Value) -> bool {
        self.claim(json).is_some_and(|claimed| claimed == self.spec)
    }

    /// Corrects the values of the JSON that have changed since it was written.
    fn corrected(&self, mut json: Value) -> Option<Value> {
        let claimed = wire::ServiceSpec::from(&self.claim(&json)?);
        correct(&mut json, &normalized(&claimed), &normalized(self.wire));
        Some(json).filter(|json| self.is_meant_by(json))
    }
}

/// Returns a spec in Docker's format with all of its values, as Weft spells them.
fn normalized(spec: &wire::ServiceSpec) -> Value {
    json!(ServiceSpec::from(spec))
}

/// Returns a spec that no Docker client is known to have written. Its kept labels are left out, since
/// the cluster may have added them, and Terraform would take them for drift.
pub(super) fn unwritten(spec: &wire::ServiceSpec) -> Value {
    let mut shown = ServiceSpec::from(spec);
    shown.labels.retain(|key, _| KeptLabel::with_key(key).is_none());
    json!(shown)
}

/// Returns a spec as a client wrote it: as in `own`, or as in `other`, which a rollback may have made
/// current. `None` if neither can be made to mean it.
pub(super) fn as_written(spec: &wire::ServiceSpec, own: &str, other: &str) -> Option<Value> {
    let parse = |text| Some(swarm_format::service_spec(&serde_json::from_str(text).ok()?));
    let stored = Stored::new(spec)?;
    let is_meant = |json: &Value| stored.is_meant_by(json);
    match parse(own) {
        Some(own) if is_meant(&own) => Some(own),
        own => parse(other).filter(is_meant).or_else(|| stored.corrected(own?)),
    }
}

/// Replaces the parts of `written` whose `claimed` value is not the `actual` one.
fn correct(written: &mut Value, claimed: &Value, actual: &Value) {
    let (Some(fields), Some(claimed), Some(actual)) =
        (written.as_object_mut(), claimed.as_object(), actual.as_object())
    else {
        return written.clone_from(actual);
    };
    for name in claimed.keys().filter(|name| !actual.contains_key(*name)) {
        fields.remove(name);
    }
    for (name, value) in actual.iter().filter(|(name, value)| claimed.get(*name) != Some(value)) {
        let claimed = claimed.get(name).unwrap_or(&Value::Null);
        correct(fields.entry(name).or_insert(Value::Null), claimed, value);
    }
}

/// Adds the defaults that Swarm mode adds on request, with the values that apply here.
pub(super) fn insert_defaults(written: &mut Value, spec: &wire::ServiceSpec) {
    let mut actual = swarm_format::service_spec(&normalized(spec));
    // These would have been written, if they had any value.
    for name in ["Resources", "Placement"] {
        actual["TaskTemplate"][name] = json!({});
    }
    if let Some(restart) = actual["TaskTemplate"]["RestartPolicy"].as_object_mut() {
        restart.remove("Window");
    }
    // Only a delay of zero that the client has sent is returned.
    for name in ["UpdateConfig", "RollbackConfig"] {
        if let Some(Value::Object(config)) = actual.get_mut(name) {
            config.retain(|field, value| field != "Delay" || *value != 0);
        }
    }
    for (parent, name) in DEFAULTS {
        let value = actual.pointer(parent).and_then(|parent| parent.get(name));
        if let (Some(Value::Object(fields)), Some(value)) = (written.pointer_mut(parent), value) {
            fields.entry(name).or_insert_with(|| value.clone());
        }
    }
}

/// Copies the resolved digest and architectures if the image reference is unchanged.
pub(super) fn keep_digest(spec: &mut wire::ServiceSpec, stored: &wire::ServiceSpec) {
    let image = spec.task.as_mut().and_then(|task| task.image.as_mut());
    let known = stored.task.as_ref().and_then(|task| task.image.as_ref());
    if let (Some(image), Some(known)) = (image, known)
        && image.digest.is_empty()
        && image.reference == known.reference
    {
        image.digest.clone_from(&known.digest);
        image.processors.clone_from(&known.processors);
    }
}

/// Resolves the secrets and configs that the stored spec has too, as a manager would.
fn keep_files(spec: &mut wire::ServiceSpec, stored: &wire::ServiceSpec) {
    let files = spec.task.iter_mut().flat_map(|task| &mut task.files);
    for file in files.filter(|file| !file.variable) {
        let is_same = |known: &&wire::FileReference| {
            !known.variable
                && known.kind == file.kind
                && known.name == file.name
                && [&known.material_id, &known.name].contains(&&file.material_id)
        };
        if let Some(known) = stored.task.iter().flat_map(|task| &task.files).find(is_same) {
            file.material_id.clone_from(&known.material_id);
            (file.version, file.tree) = (known.version, known.tree);
        }
        if let Ok(kind) = SecretOrConfigKind::try_from(file.kind()) {
            let target = if file.target.is_empty() { &file.name } else { &file.target };
            file.target = kind.absolute_path(target);
        }
    }
}

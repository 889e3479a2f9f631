//! Converts limits and reservations.

use crate::error::{ApiError, Result};
use crate::objects::merge::merge_value;
use crate::objects::units::{count, positive, signed};
use crate::objects::unknown_fields::Unknown;
use serde::{Deserialize, Serialize};
use weft_proto::wire;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct ResourceRequirements {
    limits: Limits,
    reservations: Reservations,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Limits {
    #[serde(rename = "NanoCPUs")]
    nano_cpus: i64,
    memory_bytes: i64,
    pids: i64,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Reservations {
    #[serde(rename = "NanoCPUs")]
    nano_cpus: i64,
    memory_bytes: i64,
    generic_resources: Vec<GenericResource>,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct GenericResource {
    discrete_resource_spec: DiscreteResource,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct DiscreteResource {
    kind: String,
    value: i64,
}

impl From<&wire::TaskSpec> for ResourceRequirements {
    fn from(spec: &wire::TaskSpec) -> Self {
        let limits = spec.limits.unwrap_or_default();
        let reserved = spec.reservations.unwrap_or_default();
        ResourceRequirements {
            limits: Limits {
                nano_cpus: signed(limits.nano_cpus),
                memory_bytes: signed(limits.memory_bytes),
                pids: spec.options.as_ref().map_or(0, |o| o.pids_limit).into(),
                unknown: Unknown::default(),
            },
            reservations: Reservations {
                nano_cpus: signed(reserved.nano_cpus),
                memory_bytes: signed(reserved.memory_bytes),
                generic_resources: spec.reserved_generic.iter().map(Into::into).collect(),
                unknown: Unknown::default(),
            },
            unknown: Unknown::default(),
        }
    }
}

impl From<&wire::GenericResource> for GenericResource {
    fn from(resource: &wire::GenericResource) -> Self {
        GenericResource {
            discrete_resource_spec: DiscreteResource {
                kind: resource.name.clone(),
                value: signed(resource.count),
            },
            unknown: Unknown::default(),
        }
    }
}

impl GenericResource {
    fn read(&self) -> Result<wire::GenericResource> {
        self.unknown.reject("GenericResources")?;
        Ok(wire::GenericResource {
            name: self.discrete_resource_spec.kind.clone(),
            count: positive("GenericResources", self.discrete_resource_spec.value)?,
        })
    }
}

impl ResourceRequirements {
    /// Applies them to a stored spec.
    pub(super) fn apply_to(&self, spec: &mut wire::TaskSpec) -> Result<()> {
        self.unknown.reject("Resources")?;
        self.limits.unknown.reject("Resources.Limits")?;
        self.reservations.unknown.reject("Resources.Reservations")?;
        let shown = ResourceRequirements::from(&*spec);
        let (limits, reserved) = (&self.limits, &self.reservations);
        let both = |field: &str, sent: (i64, i64), shown: (i64, i64), stored: wire::Resources| {
            Ok::<_, ApiError>(wire::Resources {
                nano_cpus: merge_value(&sent.0, &shown.0, &stored.nano_cpus, |cpus| {
                    positive(&format!("{field}.NanoCPUs"), *cpus)
                })?,
                memory_bytes: merge_value(&sent.1, &shown.1, &stored.memory_bytes, |bytes| {
                    positive(&format!("{field}.MemoryBytes"), *bytes)
                })?,
            })
        };
        spec.limits = Some(both(
            "Limits",
            (limits.nano_cpus, limits.memory_bytes),
            (shown.limits.nano_cpus, shown.limits.memory_bytes),
            spec.limits.unwrap_or_default(),
        )?);
        spec.reservations = Some(both(
            "Reservations",
            (reserved.nano_cpus, reserved.memory_bytes),
            (shown.reservations.nano_cpus, shown.reservations.memory_bytes),
            spec.reservations.unwrap_or_default(),
        )?);
        spec.reserved_generic = merge_value(
            &reserved.generic_resources,
            &shown.reservations.generic_resources,
            &spec.reserved_generic,
            |sent| sent.iter().map(GenericResource::read).collect(),
        )?;
        if limits.pids != shown.limits.pids {
            let pids = count("Limits.Pids", positive("Limits.Pids", limits.pids)?)?;
            spec.options.get_or_insert_default().pids_limit = pids;
        }
        Ok(())
    }
}

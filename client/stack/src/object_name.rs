//! Derives the cluster-wide name of a service, network, volume, secret or config.

use crate::field::{Field, Fields};
use crate::yaml::Content;
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;
use weft_proto::Name;

/// Characters that a shortened name keeps: with `-` and 8 digits it has 63, as a DNS label may.
const KEPT: usize = 54;

/// Name of an object in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ObjectName {
    pub(crate) text: String,
    /// Whether the object is managed outside the stack.
    pub(crate) external: bool,
}

impl ObjectName {
    /// Makes it a valid `T`, if it is a name that Compose takes.
    pub(crate) fn fitted<T: FromStr>(self) -> ObjectName {
        ObjectName { text: fit::<T>(self.text), ..self }
    }
}

/// Compose allows names of any length, with dots, and with `-` or `_` at their end. Dots become
/// `-`. If that is not enough, the name is shortened and ends in a hash of the whole.
fn fit<T: FromStr>(name: String) -> String {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if name.parse::<T>().is_ok() || !name.chars().all(allowed) {
        return name;
    }
    let dashed = name.replace('.', "-");
    if dashed.parse::<T>().is_ok() {
        return dashed;
    }
    let start: String = dashed.chars().take(KEPT).collect();
    format!("{start}-{:08x}", stable_hash(&name))
}

/// FNV-1a. Names and ports are derived from it, so it must never change.
pub(crate) fn stable_hash(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

/// Returns the name that a service has in the cluster.
pub(crate) fn of_service(stack: &str, key: &str) -> String {
    fit::<Name>(format!("{stack}_{key}"))
}

/// Returns the names of all services in the cluster, and rejects services that would share one.
pub(crate) fn of_services(stack: &str, services: &[Field<'_>]) -> BTreeSet<String> {
    let mut taken = BTreeMap::new();
    let mut names = BTreeSet::new();
    for service in services {
        let (key, name) = (service.name, of_service(stack, service.name));
        if let Some(other) = taken.insert(name.to_ascii_lowercase(), key) {
            service.reject(format!("services {other} and {key} would both be {name}: rename one"));
        } else if name != format!("{stack}_{key}") {
            service.hint(format!("service {key} is named {name} in the cluster"));
        }
        names.insert(name);
    }
    names
}

/// Reads `name` and `external` of the object declared as `key`.
pub(crate) fn named(fields: &mut Fields<'_>, stack: &str, key: &str) -> ObjectName {
    let name = fields.get("name").and_then(Field::text);
    let external = fields.get("external");
    let is_map = |field: &Field<'_>| matches!(field.node.content, Content::Map(_));
    // The legacy form: `external: {name: x}`.
    let old = external.filter(is_map).map(|field| {
        let mut fields = field.fields();
        let name = fields.get("name").and_then(Field::text);
        fields.finish();
        name
    });
    let external = match old {
        Some(_) => true,
        None => external.is_some_and(Field::flag),
    };
    let name = name.or(old.flatten()).filter(|name| !name.is_empty());
    let text = match name {
        Some(name) => name.to_owned(),
        None if external => key.to_owned(),
        None => format!("{stack}_{key}"),
    };
    ObjectName { text, external }
}

//! Reads the cluster-wide name of a network, volume, secret or config.

use crate::field::{Field, Fields};
use crate::yaml::Content;

/// Name of an object in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ObjectName {
    pub(crate) text: String,
    /// Whether the object is managed outside the stack.
    pub(crate) external: bool,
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

//! Expands a task's templates. Its node sets its host name, and other tasks on its networks resolve
//! that name.

use crate::id::NodeId;
use crate::object::Task;
use crate::template::{Field, Template, TemplateContext};

/// Longest host name in Linux, in bytes (`__NEW_UTS_LEN`).
pub const HOSTNAME_MAX: usize = 64;

impl Task {
    /// Returns the task's host name on this node: the spec's with placeholders expanded, or else
    /// the task's name. A name that is too long for Linux is replaced by the short ID.
    pub fn hostname(&self, node: NodeId, node_hostname: &str) -> String {
        if let Some(hostname) = &self.spec.hostname {
            return self.expand(hostname.as_str(), node, node_hostname);
        }
        let name = self.name();
        if name.len() <= HOSTNAME_MAX { name } else { self.id.short().to_owned() }
    }

    /// Expands a template of the task's spec. An invalid template is returned unchanged, because
    /// older releases accepted any string.
    pub fn expand(&self, text: &str, node: NodeId, node_hostname: &str) -> String {
        if !text.contains("{{") {
            return text.to_owned();
        }
        let Ok(template) = Template::parse(text, TemplateContext::Spec) else {
            return text.to_owned();
        };
        template
            .expand(|field| {
                self.placeholder(field, node, node_hostname).map(String::into_bytes).ok_or(())
            })
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok())
            .unwrap_or_else(|| text.to_owned())
    }

    /// Returns the value of a placeholder that needs no secret, config or environment variable.
    pub fn placeholder(&self, field: &Field, node: NodeId, node_hostname: &str) -> Option<String> {
        Some(match field {
            Field::ServiceId => self.service.to_string(),
            Field::ServiceName => self.service_name.to_string(),
            Field::ServiceLabel(key) => {
                self.spec.template_labels.get(key).cloned().unwrap_or_default()
            }
            Field::NodeId => node.to_string(),
            Field::NodeHostname => node_hostname.to_owned(),
            Field::TaskId => self.id.to_string(),
            Field::TaskName => self.name(),
            Field::TaskSlot => self.slot.to_string(),
            Field::Secret(_) | Field::Config(_) | Field::Env(_) => return None,
        })
    }
}

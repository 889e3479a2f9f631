//! Expands a task's templates. Its node sets its host name, and other tasks on its networks resolve
//! that name.

use crate::id::NodeId;
use crate::object::Task;
use crate::template::{ExpandError, Field, Template, TemplateContext};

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
    /// older releases accepted any string. So is one that fails; see [`Task::check_templates`].
    pub fn expand(&self, text: &str, node: NodeId, node_hostname: &str) -> String {
        self.try_expand(text, node, node_hostname).unwrap_or_else(|_| text.to_owned())
    }

    /// Checks that the templates of its spec can be expanded on a node.
    ///
    /// # Errors
    /// Names the first one that fails, and the reason.
    pub fn check_templates(&self, node: NodeId, node_hostname: &str) -> Result<(), String> {
        self.spec.templates().into_iter().try_for_each(|(place, text)| {
            let expanded = self.try_expand(text, node, node_hostname);
            expanded.map(drop).map_err(|error| format!("{place}: {error}"))
        })
    }

    fn try_expand(&self, text: &str, node: NodeId, hostname: &str) -> Result<String, ExpandError> {
        if !text.contains("{{") {
            return Ok(text.to_owned());
        }
        let Ok(template) = Template::parse(text, TemplateContext::Spec) else {
            return Ok(text.to_owned());
        };
        let value = |field: &Field| self.placeholder(field, node, hostname).map(String::into_bytes);
        let bytes = template.expand(&self.label_fields(), value)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Lists the service's labels that its templates can read.
    pub fn label_fields(&self) -> Vec<Field> {
        self.spec.template_labels.keys().cloned().map(Field::ServiceLabel).collect()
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
            Field::NodeOs => "linux".to_owned(),
            // Only what the node itself expands can have it.
            Field::NodeArchitecture => std::env::consts::ARCH.to_owned(),
            Field::TaskId => self.id.to_string(),
            Field::TaskName => self.name(),
            Field::TaskSlot => self.slot.to_string(),
            Field::ServiceLabels | Field::Secret(_) | Field::Config(_) | Field::Env(_) => {
                return None;
            }
        })
    }
}

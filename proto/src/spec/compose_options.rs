//! Finds the templates and links of a spec, and what of it needs
//! [`Feature::ComposeOptions`](crate::object::Feature::ComposeOptions).

use crate::label::KnownLabel;
use crate::spec::{Labels, MountSource, ServiceSpec, TaskSpec};
use crate::template::{Template, TemplateContext};
use std::collections::BTreeSet;
use std::fmt;

/// Prefix of the container labels `weft.link.ALIAS=NAME`. For these tasks alone, the alias resolves
/// like the name.
pub const LINK_LABEL_PREFIX: &str = KnownLabel::Links.key();

/// The setting that has a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TemplatePlace<'a> {
    /// The environment variable with this name.
    Variable(&'a str),
    /// The host name.
    Hostname,
    /// The source, a label or an option of the mount at this path.
    Mount(&'a str),
    /// The container label with this key.
    Label(&'a str),
}

impl fmt::Display for TemplatePlace<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Variable(name) => write!(f, "environment variable {name}"),
            Self::Hostname => f.write_str("host name"),
            Self::Mount(target) => write!(f, "mount at {target}"),
            Self::Label(key) => write!(f, "container label {key}"),
        }
    }
}

impl TaskSpec {
    /// Lists the texts that are expanded for each task and have braces.
    pub fn templates(&self) -> Vec<(TemplatePlace<'_>, &str)> {
        let mut all = Vec::new();
        let variables = self.env.iter().filter_map(|entry| entry.split_once('='));
        all.extend(variables.map(|(name, value)| (TemplatePlace::Variable(name), value)));
        all.extend(self.hostname.iter().map(|name| (TemplatePlace::Hostname, name.as_str())));
        for mount in &self.mounts {
            let place = TemplatePlace::Mount(&mount.target);
            if let MountSource::Bind(bind) = &mount.source {
                all.push((place, bind.path.as_str()));
            }
            if let MountSource::Volume(volume) = &mount.source {
                let values = volume.labels.values().chain(volume.driver_options.values());
                all.extend(volume.name.iter().chain(values).map(|text| (place, text.as_str())));
            }
        }
        let labels = self.options.labels.iter();
        all.extend(labels.map(|(key, value)| (TemplatePlace::Label(key), value.as_str())));
        all.retain(|(_, text)| text.contains("{{"));
        all
    }

    /// Lists its links: each alias with the name that it stands for.
    pub fn links(&self) -> impl Iterator<Item = (&str, &str)> {
        let labels = self.options.labels.iter();
        labels.filter_map(|(key, name)| Some((key.strip_prefix(LINK_LABEL_PREFIX)?, name.as_str())))
    }

    /// Returns the container labels of `old`, with the links of this spec.
    pub(super) fn relinked(&self, old: &Labels) -> Labels {
        let kept = old.iter().filter(|(key, _)| !key.starts_with(LINK_LABEL_PREFIX));
        let links =
            self.options.labels.iter().filter(|(key, _)| key.starts_with(LINK_LABEL_PREFIX));
        kept.chain(links).map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Describes a setting that older releases would reject or ignore.
    pub fn compose_option(&self) -> Option<String> {
        if self.options.host_pid || self.options.host_ipc {
            return Some("the PID or IPC namespace of the node".to_owned());
        }
        let ports = self.host_ports.iter().map(|port| (port.published, port.protocol));
        let mut templates = self.templates().into_iter();
        let program = templates.find(|(_, text)| Template::is_program(text, TemplateContext::Spec));
        program.map(|(place, _)| format!("the template in the {place}")).or_else(|| repeated(ports))
    }
}

impl ServiceSpec {
    /// Describes a setting that older releases would reject or ignore.
    pub fn compose_option(&self) -> Option<String> {
        let ports = self.ports.iter().filter_map(|port| Some((port.published?, port.protocol)));
        repeated(ports).or_else(|| self.task.compose_option())
    }
}

fn repeated<P: Copy + Ord>(mut ports: impl Iterator<Item = (u16, P)>) -> Option<String> {
    let mut seen = BTreeSet::new();
    let (port, _) = ports.find(|port| !seen.insert(*port))?;
    Some(format!("port {port} on several addresses"))
}

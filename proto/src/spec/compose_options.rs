//! Finds the templates and links of a spec.

use crate::label::KnownLabel;
use crate::spec::{Labels, MountSource, TaskSpec};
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
}

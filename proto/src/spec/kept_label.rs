//! Defines the labels that a service keeps when an update or a rollback omits them. Stored data or a
//! hidden site depends on them, so a client that sends a whole spec must not lose one by accident.

use crate::label::KnownLabel;
use crate::spec::{Labels, ServiceSpec};
use crate::wire;

/// A label that only an empty value removes. Each turns one default off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeptLabel {
    /// Tasks without a host name are called like the task: `shop_web.1`, and not `shop-web-1`.
    DefaultHostname,
    /// A deployment infers no restart policy, so the service is restarted after any exit.
    DefaultRestart,
    /// Traefik's labels define routes without `traefik.enable`. That label itself cannot be kept: whoever
    /// removes it from a file means to hide the site.
    DefaultTraefikEnable,
    /// A deployment does not turn the route labels of its containers into routes.
    RoutesFromLabels,
    /// A deployment sends a mounted build context with its ignored files.
    SendIgnoredFiles,
}

/// A value of such a label that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid value {value:?} of the label {}: expected {}, or an empty value to remove the label",
    label.key(), label.values().join(" or ")
)]
pub struct KeptLabelError {
    label: KeptLabel,
    value: String,
}

impl KeptLabel {
    /// All of them.
    pub const ALL: [Self; 5] = [
        Self::DefaultHostname,
        Self::DefaultRestart,
        Self::DefaultTraefikEnable,
        Self::RoutesFromLabels,
        Self::SendIgnoredFiles,
    ];

    /// Returns its key.
    pub const fn key(self) -> &'static str {
        match self {
            Self::DefaultHostname => KnownLabel::DefaultHostname.key(),
            Self::DefaultRestart => KnownLabel::DefaultRestart.key(),
            Self::DefaultTraefikEnable => KnownLabel::DefaultTraefikEnable.key(),
            Self::RoutesFromLabels => KnownLabel::RoutesFromLabels.key(),
            Self::SendIgnoredFiles => KnownLabel::SendIgnoredFiles.key(),
        }
    }

    /// Finds the one with this key.
    pub fn with_key(key: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|label| label.key() == key)
    }

    /// Lists its values, first the one with which it has its effect.
    const fn values(self) -> &'static [&'static str] {
        match self {
            Self::DefaultHostname => &["{{.Task.Name}}"],
            Self::DefaultRestart => &["any"],
            Self::DefaultTraefikEnable => &["true"],
            Self::RoutesFromLabels => &["false", "true"],
            Self::SendIgnoredFiles => &["true", "false"],
        }
    }

    /// Returns the value with which it has its effect.
    pub const fn value(self) -> &'static str {
        self.values()[0]
    }

    /// Checks whether it has its effect with this value.
    ///
    /// # Errors
    /// The value is neither one of its values nor empty.
    pub fn read(self, value: &str) -> Result<bool, KeptLabelError> {
        if value.is_empty() || self.values().contains(&value) {
            return Ok(value == self.value());
        }
        Err(KeptLabelError { label: self, value: value.chars().take(80).collect() })
    }

    /// Checks whether it has its effect among these labels. A value that cannot be read publishes no
    /// site, and sends no file.
    pub fn applies(self, labels: &Labels) -> bool {
        let value = labels.get(self.key());
        value.is_some_and(|value| self.read(value).unwrap_or(self == Self::RoutesFromLabels))
    }
}

impl ServiceSpec {
    /// Checks the values of its [kept labels](KeptLabel).
    ///
    /// # Errors
    /// The first that cannot be read.
    pub fn check_kept_labels(&self) -> Result<(), KeptLabelError> {
        for label in KeptLabel::ALL {
            self.labels.get(label.key()).map(|value| label.read(value)).transpose()?;
        }
        Ok(())
    }

    /// Takes over the [kept labels](KeptLabel) of the `current` spec that it omits, and removes those
    /// with an empty value.
    pub fn keep_labels_of(&mut self, current: Option<&ServiceSpec>) {
        for key in KeptLabel::ALL.map(KeptLabel::key) {
            let value = self.labels.remove(key).or_else(|| current?.labels.get(key).cloned());
            if let Some(value) = value.filter(|value| !value.is_empty()) {
                self.labels.insert(key.to_owned(), value);
            }
        }
    }
}

impl wire::ServiceSpec {
    /// Takes over the [kept labels](KeptLabel) among the `stored` ones that it omits, so that a client can
    /// compare it with the stored spec. An empty value stays as long as it has a label to remove.
    pub fn keep_labels_of(&mut self, stored: &Labels) {
        for key in KeptLabel::ALL.map(KeptLabel::key) {
            let Some(value) = stored.get(key) else {
                self.labels.retain(|label| label.key != key || !label.value.is_empty());
                continue;
            };
            if self.labels.iter().all(|label| label.key != key) {
                self.labels.push(wire::Label { key: key.to_owned(), value: value.clone() });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    fn spec(labels: &[(&str, &str)]) -> ServiceSpec {
        let labels = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        ServiceSpec { labels: labels.collect(), ..fixture::service(1, 1).spec }
    }

    #[test]
    fn an_omitted_label_is_kept_and_an_empty_one_is_removed() {
        let current = spec(&[
            ("weft.default-hostname", "{{.Task.Name}}"),
            ("weft.default-restart", "any"),
            ("weft.routes-from-labels", "false"),
            ("team", "blue"),
        ]);
        let mut next = spec(&[("weft.default-restart", ""), ("weft.routes-from-labels", "true")]);
        next.keep_labels_of(Some(&current));
        let expected =
            [("weft.default-hostname", "{{.Task.Name}}"), ("weft.routes-from-labels", "true")];
        assert_eq!(next.labels, spec(&expected).labels);
    }

    #[test]
    fn an_unreadable_value_is_refused_and_exposes_nothing() {
        let spec = spec(&[("weft.routes-from-labels", "no"), ("weft.send-ignored-files", "yes")]);
        assert!(spec.check_kept_labels().unwrap_err().to_string().contains("false or true"));
        assert!(KeptLabel::RoutesFromLabels.applies(&spec.labels));
        assert!(!KeptLabel::SendIgnoredFiles.applies(&spec.labels));
    }
}

//! Converts placement constraints and preferences.

use crate::error::Result;
use crate::objects::units::count;
use crate::objects::unknown_fields::{Unknown, unsupported};
use serde::{Deserialize, Serialize};
use weft_proto::spec::{SpreadPreference, image_architecture};
use weft_proto::wire;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Placement {
    constraints: Vec<String>,
    preferences: Vec<Preference>,
    #[serde(skip_serializing_if = "is_zero")]
    max_replicas: u64,
    /// The platforms of the image, according to the client or else to its registry.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    platforms: Vec<Platform>,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Preference {
    spread: Spread,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Spread {
    spread_descriptor: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Platform {
    #[serde(rename = "Architecture")]
    architecture: String,
    #[serde(rename = "OS")]
    os: String,
}

const LINUX: &str = "linux";

impl From<&wire::TaskSpec> for Placement {
    fn from(spec: &wire::TaskSpec) -> Self {
        let preferences = spec.preferences.iter().map(|preference| Preference {
            spread: Spread { spread_descriptor: preference.key.clone() },
            unknown: Unknown::default(),
        });
        Placement {
            constraints: spec.constraints.clone(),
            preferences: preferences.collect(),
            max_replicas: spec.max_per_node.into(),
            platforms: spec
                .image
                .iter()
                .flat_map(|image| &image.processors)
                .map(|processor| Platform { architecture: processor.clone(), os: LINUX.to_owned() })
                .collect(),
            unknown: Unknown::default(),
        }
    }
}

impl Placement {
    /// Applies it to a stored spec.
    pub(super) fn apply_to(
        &self,
        spec: &mut wire::TaskSpec,
        warnings: &mut Vec<String>,
    ) -> Result<()> {
        self.unknown.reject("Placement")?;
        spec.constraints.clone_from(&self.constraints);
        spec.preferences.clear();
        for preference in &self.preferences {
            preference.unknown.reject("Placement.Preferences")?;
            match preference.spread.key() {
                Some(key) => spec.preferences.push(wire::SpreadPreference { key }),
                None => warnings.push(format!(
                    "placement preference {:?} is ignored: expected a key such as node.labels.zone",
                    preference.spread.spread_descriptor
                )),
            }
        }
        spec.max_per_node = count("Placement.MaxReplicas", self.max_replicas)?;
        if !self.platforms.is_empty() && !self.platforms.iter().any(Platform::is_linux) {
            return Err(unsupported("Placement.Platforms without linux"));
        }
        if let (Some(image), Some(processors)) = (&mut spec.image, self.processors()) {
            image.processors = processors;
        }
        Ok(())
    }

    /// Returns the architectures that tasks are limited to. An empty name stands for any, and is
    /// also what Docker's CLI sends for `arm` among others.
    fn processors(&self) -> Option<Vec<String>> {
        let names: Vec<String> = self
            .platforms
            .iter()
            .filter(|platform| platform.is_linux())
            .map(|platform| image_architecture(&platform.architecture).to_owned())
            .collect();
        names.iter().any(|name| !name.is_empty()).then_some(names)
    }

    /// Returns the architectures, if the `stored` spec allows nodes that they rule out. They are stored
    /// with the image, and change only with it.
    pub(super) fn ignored_platforms(&self, stored: &wire::TaskSpec) -> Option<Vec<String>> {
        let wanted = self.processors().filter(|names| !names.contains(&String::new()))?;
        let kept = stored.image.as_ref().map_or(&[][..], |image| &image.processors);
        (kept.is_empty() || kept.iter().any(|name| !wanted.contains(name))).then_some(wanted)
    }
}

impl Spread {
    /// Returns the key; `None` if nodes have no such attribute, which Swarm mode ignores too. The
    /// manual of Terraform's provider has the strategy in it.
    fn key(&self) -> Option<String> {
        let text = &self.spread_descriptor;
        let parsed = text.parse::<SpreadPreference>().or_else(|_| format!("spread={text}").parse());
        parsed.ok().map(|preference| preference.key)
    }
}

impl Platform {
    fn is_linux(&self) -> bool {
        self.os.is_empty() || self.os.eq_ignore_ascii_case(LINUX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loose_json;

    #[test]
    fn platforms_are_the_architectures_of_the_image() {
        let sent = r#"{"Platforms":[{"Architecture":"x86_64","OS":"linux"},
            {"Architecture":"amd64","OS":"windows"}]}"#;
        let sent: Placement = loose_json::from_str(sent).unwrap();
        let mut spec =
            wire::TaskSpec { image: Some(wire::Image::default()), ..wire::TaskSpec::default() };
        sent.apply_to(&mut spec, &mut Vec::new()).unwrap();
        assert_eq!(spec.image.as_ref().unwrap().processors, ["amd64"]);
        let shown = serde_json::to_value(Placement::from(&spec)).unwrap();
        assert_eq!(shown["Platforms"][0]["Architecture"], "amd64");
        Placement::default().apply_to(&mut spec, &mut Vec::new()).unwrap();
        assert_eq!(spec.image.unwrap().processors, ["amd64"], "not said");
    }

    #[test]
    fn platforms_that_have_no_effect_are_reported() {
        let sent = |platform: &str| -> Placement {
            loose_json::from_str(&format!(r#"{{"Platforms":[{platform}]}}"#)).unwrap()
        };
        let stored = |names: &[&str]| {
            let processors = names.iter().map(|name| (*name).to_owned()).collect();
            let image = Some(wire::Image { processors, ..wire::Image::default() });
            wire::TaskSpec { image, ..wire::TaskSpec::default() }
        };
        let arm = sent(r#"{"Architecture":"aarch64"}"#);
        assert_eq!(arm.ignored_platforms(&stored(&["arm64"])), None);
        for wider in [stored(&[]), stored(&["amd64", "arm64"]), wire::TaskSpec::default()] {
            assert_eq!(arm.ignored_platforms(&wider).unwrap(), ["arm64"]);
        }
        let (any, mut spec) = (sent(r#"{"OS":"linux"}"#), stored(&[]));
        any.apply_to(&mut spec, &mut Vec::new()).unwrap();
        assert_eq!((any.ignored_platforms(&spec), &spec), (None, &stored(&[])));
        let error = sent(r#"{"OS":"windows"}"#).apply_to(&mut spec, &mut Vec::new()).unwrap_err();
        assert!(error.message.contains("without linux"), "{error}");
    }
}

//! Converts placement constraints and preferences.

use crate::error::Result;
use crate::objects::units::count;
use crate::objects::unknown_fields::Unknown;
use serde::{Deserialize, Serialize};
use weft_proto::spec::image_architecture;
use weft_proto::wire;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Placement {
    constraints: Vec<String>,
    preferences: Vec<Preference>,
    #[serde(skip_serializing_if = "is_zero")]
    max_replicas: u64,
    /// The platforms of the image, according to its registry.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    platforms: Vec<Platform>,
    #[serde(flatten)]
    unknown: Unknown,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Preference {
    spread: Spread,
    #[serde(flatten)]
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
    pub(super) fn apply_to(&self, spec: &mut wire::TaskSpec) -> Result<()> {
        self.unknown.reject("Placement")?;
        spec.constraints.clone_from(&self.constraints);
        let preferences = self.preferences.iter().map(|preference| {
            preference.unknown.reject("Placement.Preferences")?;
            let key = preference.spread.spread_descriptor.clone();
            Ok(wire::SpreadPreference { key })
        });
        spec.preferences = preferences.collect::<Result<_>>()?;
        spec.max_per_node = count("Placement.MaxReplicas", self.max_replicas)?;
        let processors: Vec<_> = self
            .platforms
            .iter()
            .filter(|p| p.os == LINUX)
            .map(|platform| image_architecture(&platform.architecture).to_owned())
            .collect();
        if let (Some(image), false) = (&mut spec.image, processors.is_empty()) {
            image.processors = processors;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn platforms_are_the_architectures_of_the_image() {
        let sent = r#"{"Platforms":[{"Architecture":"x86_64","OS":"linux"},
            {"Architecture":"amd64","OS":"windows"}]}"#;
        let sent: Placement = serde_json::from_str(sent).unwrap();
        let mut spec =
            wire::TaskSpec { image: Some(wire::Image::default()), ..wire::TaskSpec::default() };
        sent.apply_to(&mut spec).unwrap();
        assert_eq!(spec.image.as_ref().unwrap().processors, ["amd64"]);
        let shown = serde_json::to_value(Placement::from(&spec)).unwrap();
        assert_eq!(shown["Platforms"][0]["Architecture"], "amd64");
        Placement::default().apply_to(&mut spec).unwrap();
        assert_eq!(spec.image.unwrap().processors, ["amd64"], "not said");
    }
}

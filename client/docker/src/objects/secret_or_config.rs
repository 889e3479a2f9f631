//! Converts secrets and configs.

use crate::error::{ApiError, Result};
use crate::object_meta::ObjectMeta;
use crate::objects::units::{labels, wire_labels};
use crate::objects::unknown_fields::{Unknown, unsupported};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use weft_proto::object::Data;
use weft_proto::spec::Labels;
use weft_proto::wire;

/// The template language, which Weft uses too.
const GOLANG: &str = "golang";

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct SecretOrConfig {
    #[serde(rename = "ID")]
    pub(super) id: String,
    #[serde(flatten)]
    meta: ObjectMeta,
    pub(super) spec: Spec,
}

/// `data` is base64. For a secret it appears only in requests.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Spec {
    pub(super) name: String,
    pub(super) labels: Labels,
    #[serde(skip_serializing_if = "String::is_empty")]
    data: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    templating: Option<Driver>,
    /// External secret store.
    #[serde(skip_serializing)]
    driver: Option<Driver>,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Driver {
    name: String,
    #[serde(skip_serializing_if = "Labels::is_empty")]
    options: Labels,
}

/// Omits the data.
impl std::fmt::Debug for Spec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Spec")
            .field("name", &self.name)
            .field("labels", &self.labels)
            .finish_non_exhaustive()
    }
}

impl SecretOrConfig {
    /// Converts to Docker's format.
    pub(super) fn show(object: wire::Material) -> SecretOrConfig {
        let stored = object.spec.unwrap_or_default();
        let current = object.versions.last();
        let templating =
            stored.template.then(|| Driver { name: GOLANG.to_owned(), options: Labels::new() });
        let spec = Spec {
            name: stored.name,
            labels: labels(&stored.labels),
            data: current.map_or(String::new(), |version| STANDARD.encode(&version.data)),
            templating,
            ..Spec::default()
        };
        SecretOrConfig { id: object.id, meta: object.meta.into(), spec }
    }
}

impl Spec {
    /// Converts the spec of a new secret or config.
    pub(super) fn read(&self) -> Result<wire::MaterialSpec> {
        self.unknown.reject("Spec")?;
        if let Some(driver) = self.driver.as_ref().filter(|driver| !driver.name.is_empty()) {
            return Err(unsupported(&format!("secrets of driver {}", driver.name)));
        }
        Ok(wire::MaterialSpec {
            name: self.name.clone(),
            labels: wire_labels(&self.labels),
            template: self.is_template()?,
        })
    }

    fn is_template(&self) -> Result<bool> {
        match self.templating.as_ref().map(|driver| driver.name.as_str()) {
            None | Some("") => Ok(false),
            Some(GOLANG) => Ok(true),
            Some(other) => Err(unsupported(&format!("templates of driver {other}"))),
        }
    }

    /// Decodes the data.
    pub(super) fn data(&self) -> Result<Data> {
        let bytes = STANDARD
            .decode(&self.data)
            .map_err(|_| ApiError::invalid("invalid Data: expected base64"))?;
        Ok(Data::new(bytes))
    }

    /// Rejects changes that neither Docker nor Weft supports. `old` is what the client was shown.
    pub(super) fn check_change(&self, old: &Spec) -> Result<()> {
        let new = self.read()?;
        if !new.name.is_empty() && new.name != old.name {
            let problem = format!("{} cannot be renamed to {}: create another", old.name, new.name);
            return Err(ApiError::invalid(problem));
        }
        if new.template != old.is_template()? {
            let problem = "cannot change whether it is a template: create another";
            return Err(ApiError::invalid(format!("{}: {problem}", old.name)));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loose_json;
    use serde_json::json;

    fn stored(version: u64, data: &[u8]) -> wire::Material {
        wire::Material {
            id: "id".to_owned(),
            spec: Some(wire::MaterialSpec {
                name: "pw".to_owned(),
                labels: Vec::new(),
                template: true,
            }),
            versions: vec![wire::MaterialVersion {
                number: version,
                at_ms: 0,
                data: data.to_vec(),
            }],
            ..wire::Material::default()
        }
    }

    #[test]
    fn data_is_base64_and_omitted_when_empty() {
        let config = SecretOrConfig::show(stored(1, b"hello"));
        let shown = serde_json::to_value(&config).unwrap();
        assert_eq!(shown["Spec"]["Data"], "aGVsbG8=");
        assert_eq!(shown["Spec"]["Labels"], json!({}));
        assert_eq!(shown["Spec"]["Templating"]["Name"], "golang");
        assert_eq!(config.spec.data().unwrap().bytes(), b"hello");
        let secret = SecretOrConfig::show(stored(1, b""));
        let shown = serde_json::to_value(&secret).unwrap();
        assert_eq!(shown["Spec"].get("Data"), None);
        assert!(!format!("{:?}", config.spec).contains("aGVs"));
    }

    #[test]
    fn external_stores_and_renames_are_rejected() {
        let spec = |value| loose_json::from_value::<Spec>(value).unwrap();
        let vault = spec(json!({"Name": "pw", "Driver": {"Name": "vault"}}));
        assert!(vault.read().unwrap_err().message.contains("driver vault"));
        let old = SecretOrConfig::show(stored(1, b""));
        let error = |value| spec(value).check_change(&old.spec).unwrap_err().message;
        assert!(error(json!({"Name": "other"})).contains("renamed"));
        assert!(error(json!({"Name": "pw"})).contains("template"));
        old.spec.check_change(&old.spec).unwrap();
    }
}

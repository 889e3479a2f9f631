//! Creates configs, and prints the commands that create the secrets: Docker never reveals their
//! data.

use crate::error::Result;
use crate::objects::import::swarm::SecretOrConfig;
use crate::objects::import::{Import, Imported, Outcome};
use crate::objects::secret_or_config::Spec;
use crate::objects::secret_or_config_handlers::{create_secret_or_config, fetch};
use crate::objects::unknown_fields;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::{SecretOrConfigId, wire};

impl Import<'_> {
    pub(super) async fn secrets_and_configs(&mut self) -> Result<()> {
        let swarm = self.swarm;
        for (kind, found) in [
            (SecretOrConfigKind::Config, &swarm.configs),
            (SecretOrConfigKind::Secret, &swarm.secrets),
        ] {
            let here = fetch(self.cluster, kind, "", None).await?;
            for object in found {
                if !self.wants(&object.id) {
                    continue;
                }
                let name = object.spec["Name"].as_str().unwrap_or_default();
                let same = |here: &&wire::Material| {
                    here.spec.as_ref().is_some_and(|spec| spec.name == name)
                };
                let done = match here.iter().find(same) {
                    Some(here) => {
                        self.ids.add(&object.id, &here.id);
                        self.compare_data(kind, name, object).await
                    }
                    None => self.create(kind, name, object).await,
                };
                if let Err(error) = done {
                    self.reject(word(kind), name, error)?;
                }
            }
        }
        Ok(())
    }

    async fn compare_data(
        &mut self,
        kind: SecretOrConfigKind,
        name: &str,
        object: &SecretOrConfig,
    ) -> Result<()> {
        let mut differs = false;
        if kind == SecretOrConfigKind::Config {
            let wanted = unknown_fields::read::<Spec>(object.spec.clone())?.data()?;
            // The data is returned only when a config is requested by name.
            let here = fetch(self.cluster, kind, name, None).await?;
            let newest = here.first().and_then(|config| config.versions.last());
            differs = newest.is_some_and(|newest| newest.data != wanted.bytes());
        }
        let (outcome, details) = if differs {
            (Outcome::Kept, "its data differs from that in Swarm")
        } else {
            (Outcome::Same, "")
        };
        self.record(word(kind), name, outcome, details.to_owned());
        Ok(())
    }

    async fn create(
        &mut self,
        kind: SecretOrConfigKind,
        name: &str,
        object: &SecretOrConfig,
    ) -> Result<()> {
        let spec: Spec = unknown_fields::read(object.spec.clone())?;
        let created = match kind {
            SecretOrConfigKind::Secret if !self.used.contains(&object.id) => {
                let why = "no service uses it".to_owned();
                self.record(word(kind), name, Outcome::Unused, why);
                return Ok(());
            }
            SecretOrConfigKind::Secret => {
                self.done.push(Imported {
                    kind: word(kind),
                    name: name.to_owned(),
                    outcome: Outcome::Waits,
                    details: "Docker does not reveal its data".to_owned(),
                    command: Some(command(&spec.read()?)),
                });
                return Ok(());
            }
            SecretOrConfigKind::Config if self.options.dry_run => {
                spec.read()?;
                SecretOrConfigId::from_entropy(self.done.len() as u128 + 1).to_string()
            }
            SecretOrConfigKind::Config => {
                create_secret_or_config(self.cluster, kind, &spec).await?
            }
        };
        self.ids.add(&object.id, &created);
        self.record(word(kind), name, Outcome::Created, String::new());
        Ok(())
    }
}

fn word(kind: SecretOrConfigKind) -> &'static str {
    match kind {
        SecretOrConfigKind::Secret => "secret",
        SecretOrConfigKind::Config => "config",
    }
}

/// Returns the command that creates a secret like Swarm's from a file with its data.
fn command(spec: &wire::MaterialSpec) -> String {
    let labels = spec.labels.iter().map(|label| format!("--label {} ", quoted(label)));
    let template = if spec.template { "--template " } else { "" };
    let labels = labels.collect::<String>();
    format!("weft secret create {labels}{template}{} FILE", spec.name)
}

fn quoted(label: &wire::Label) -> String {
    let text = format!("{}={}", label.key, label.value);
    let plain = |c: char| c.is_ascii_alphanumeric() || "=._-/:,".contains(c);
    if text.chars().all(plain) { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_preserves_labels_with_any_content() {
        let label =
            |key: &str, value: &str| wire::Label { key: key.to_owned(), value: value.to_owned() };
        let spec = wire::MaterialSpec {
            name: "pw".to_owned(),
            labels: vec![label("a", "b"), label("who", "it's me")],
            template: true,
        };
        let line = r"weft secret create --label a=b --label 'who=it'\''s me' --template pw FILE";
        assert_eq!(command(&spec), line);
    }
}

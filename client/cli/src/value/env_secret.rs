//! Parses `--env-secret NAME=SECRET`: an environment variable whose value is that of a secret.

use std::str::FromStr;
use weft_client::env;
use weft_proto::spec::SecretOrConfigName;
use weft_proto::spec::secret_variable::reference;
use weft_proto::wire;

/// An environment variable, and the secret that has its value.
#[derive(Clone, Debug)]
pub(crate) struct EnvSecret {
    name: String,
    secret: SecretOrConfigName,
}

impl FromStr for EnvSecret {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let expected = || "expected NAME=SECRET, with the name of a secret".to_owned();
        let (name, secret) = text.split_once('=').ok_or_else(expected)?;
        env::check_name(name)?;
        Ok(EnvSecret { name: name.to_owned(), secret: secret.parse().map_err(|_| expected())? })
    }
}

impl EnvSecret {
    /// Sets the variable, and leaves the version of its secret to managers. They drop the reference to a
    /// secret that it had before.
    pub(crate) fn put(&self, task: &mut wire::TaskSpec) {
        let secret = self.secret.as_str();
        env::put(&mut task.env, format!("{}={}", self.name, reference(secret)));
        match task.files.iter_mut().find(|file| file.variable && file.name == secret) {
            Some(known) => known.version = 0,
            None => task.files.push(wire::FileReference {
                kind: wire::MaterialKind::Secret.into(),
                material_id: secret.to_owned(),
                name: secret.to_owned(),
                variable: true,
                ..wire::FileReference::default()
            }),
        }
    }
}

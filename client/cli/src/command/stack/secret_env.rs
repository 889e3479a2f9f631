//! The options that make variables secret.

use crate::command::stack::sops;
use crate::environment;
use anyhow::Context as _;
use clap::Args;
use std::fs::File;
use std::path::{Path, PathBuf};
use weft_client::text_file;
use weft_stack::{Encryption, Lookup, SecretFile, SecretVariables};

/// Options that give secret variables.
#[derive(Debug, Default, Args)]
pub(crate) struct SecretEnvArgs {
    /// Read secret variables from this env file, which may be encrypted with SOPS. Each one that the
    /// stack uses is stored as the secret STACK_NAME, which later deployments use without this
    /// option. They win over the environment and .env, and later files win (repeatable)
    #[arg(long, value_name = "FILE")]
    secret_env_file: Vec<PathBuf>,
    /// Take this variable of your environment as a secret variable; it wins over --secret-env-file
    /// (repeatable)
    #[arg(long, value_name = "NAME")]
    secret_env: Vec<String>,
}

/// What the variables are read for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Deploying,
    Checking,
}

impl SecretEnvArgs {
    pub(super) fn is_empty(&self) -> bool {
        self.secret_env_file.is_empty() && self.secret_env.is_empty()
    }

    /// Reads the variables, and decrypts the files that need it.
    pub(super) fn read(&self) -> anyhow::Result<SecretVariables> {
        self.read_from(&environment::variable, Purpose::Deploying)
    }

    /// Like [`SecretEnvArgs::read`], but the variables of `--secret-env` need not be set.
    pub(super) fn read_for_checking(&self) -> anyhow::Result<SecretVariables> {
        self.read_from(&environment::variable, Purpose::Checking)
    }

    fn read_from(
        &self,
        environment: Lookup<'_>,
        purpose: Purpose,
    ) -> anyhow::Result<SecretVariables> {
        let mut secrets = SecretVariables::default();
        for name in &self.secret_env {
            check_name(name)?;
            if purpose == Purpose::Checking && environment(name).is_none() {
                secrets.add_unknown(name);
            } else {
                secrets.add(name, value_of(name, environment)?);
            }
        }
        for path in &self.secret_env_file {
            add_file(&mut secrets, path, environment)?;
        }
        Ok(secrets)
    }
}

/// An argument that is no name may be a password, so it is not quoted. That is why clap does not check it.
fn check_name(name: &str) -> anyhow::Result<()> {
    let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    anyhow::ensure!(
        is_name && !name.is_empty(),
        "--secret-env takes only the name of a variable, since others can see command lines: set \
         the variable in the environment"
    );
    Ok(())
}

fn value_of(name: &str, environment: Lookup<'_>) -> anyhow::Result<String> {
    let value = environment(name).with_context(|| {
        format!(
            "--secret-env {name}: that variable is not set, or is not UTF-8: export it, or leave \
             out the option to keep the stored value"
        )
    })?;
    if value.is_empty() {
        eprintln!(
            "weft: --secret-env {name}: that variable is empty, so it is not stored as a secret"
        );
    }
    Ok(value)
}

fn add_file(
    secrets: &mut SecretVariables,
    path: &Path,
    environment: Lookup<'_>,
) -> anyhow::Result<()> {
    let name = path.display().to_string();
    let bytes = File::open(path)
        .and_then(text_file::read_bytes)
        .with_context(|| format!("cannot read secret env file {name}"))?;
    let decrypted = Encryption::of(&bytes)
        .map(|encryption| sops::decrypt(&bytes, encryption))
        .transpose()
        .with_context(|| format!("cannot decrypt {name}"))?;
    let decrypted = decrypted.as_ref().map(|text| text.as_slice());
    let file = SecretFile { name: &name, bytes: &bytes, decrypted };
    Ok(secrets.add_file(file, environment)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(args: &SecretEnvArgs) -> String {
        format!("{:#}", args.read_from(&|_| None, Purpose::Deploying).unwrap_err())
    }

    fn named(name: &str) -> SecretEnvArgs {
        SecretEnvArgs { secret_env: vec![name.to_owned()], ..SecretEnvArgs::default() }
    }

    #[test]
    fn a_variable_that_is_not_set_is_refused() {
        assert!(error(&named("PW")).contains("PW: that variable is not set"));
    }

    #[test]
    fn a_check_needs_only_the_name_of_a_variable() {
        assert!(named("PW").read_from(&|_| None, Purpose::Checking).is_ok());
        assert!(named("PW=sesame").read_from(&|_| None, Purpose::Checking).is_err());
    }

    #[test]
    fn a_value_on_the_command_line_is_refused_without_being_quoted() {
        let text = error(&named("PW=sesame"));
        assert!(text.contains("only the name") && !text.contains("sesame"), "{text}");
    }

    #[test]
    fn ciphertext_without_its_metadata_is_not_taken_as_a_password() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.env");
        std::fs::write(&path, "PW=ENC[AES256_GCM,data:WA==,iv:qX,tag:vM,type:str]\n").unwrap();
        let text = error(&SecretEnvArgs { secret_env_file: vec![path], secret_env: Vec::new() });
        assert!(text.starts_with("cannot decrypt") && text.contains("metadata"), "{text}");
    }
}

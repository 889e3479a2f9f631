//! `weft registry`: manages the cluster's registry credentials.
//!
//! Credentials are stored as a secret whose name is derived from the registry's. They are therefore
//! encrypted at rest, never returned by the API, and sent only to nodes that run images from that
//! registry.

mod docker_credentials;

use crate::cli_context::CliContext;
use crate::{environment, fetch, output};
use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use std::collections::BTreeSet;
use std::io::Read;
use weft_client::{Client, Control, is_denied};
use weft_proto::object::Data;
use weft_proto::spec::{
    ImageRef, LOGIN_LABEL, LOGIN_PREFIX, SecretOrConfigKind, SecretOrConfigName, login_secret,
};
use weft_proto::wire;

/// Maximum length of a password or token in bytes.
const PASSWORD_MAX: u64 = 64 << 10;

/// Subcommands of `weft registry`.
#[derive(Debug, Subcommand)]
pub(crate) enum RegistryCommand {
    /// Log in to a registry; all services in the cluster use the credentials
    Login(LoginArgs),
    /// Log out from a registry
    Logout(RegistryArgs),
    /// List the registries that the cluster is logged in to
    #[command(visible_alias = "list")]
    Ls,
}

/// The registry argument of `login` and `logout`.
#[derive(Debug, Args)]
pub(crate) struct RegistryArgs {
    /// Registry host as it appears in image names, e.g. registry.example:5000
    #[arg(value_name = "REGISTRY", default_value = "docker.io")]
    registry: String,
}

/// Options of `login`.
#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    #[command(flatten)]
    target: RegistryArgs,
    /// Username
    #[arg(short, long, value_name = "NAME")]
    username: String,
    /// Take the password from standard input
    #[arg(long, required = true)]
    password_stdin: bool,
}

impl RegistryArgs {
    fn secret(&self) -> anyhow::Result<SecretOrConfigName> {
        login_secret(&self.registry).with_context(|| {
            format!(
                "invalid registry {:?}: expected a name like registry.example:5000",
                self.registry
            )
        })
    }
}

pub(super) async fn run(context: &CliContext, command: RegistryCommand) -> anyhow::Result<()> {
    match command {
        RegistryCommand::Login(args) => login(context, &args).await,
        RegistryCommand::Logout(target) => {
            let name = target.secret()?.to_string();
            let client = context.connect().await?;
            if !is_known(&client, &name).await? {
                bail!(
                    "the cluster has no credentials for {}: see \"weft registry ls\"",
                    target.registry
                );
            }
            let request =
                wire::RemoveMaterialRequest { target: name, request_id: context.request_id() };
            let remove = |mut control: Control| {
                let request = request.clone();
                async move { control.remove_secret(request).await }
            };
            client.retry(remove).await?;
            output::text(&target.registry)
        }
        RegistryCommand::Ls => {
            let client = context.connect().await?;
            let secrets =
                fetch::secrets_or_configs(&client, SecretOrConfigKind::Secret, "").await?;
            let logins = secrets.iter().filter_map(|(secret, _)| {
                let name = secret.spec.name.as_str().strip_prefix(LOGIN_PREFIX)?;
                Some(secret.spec.labels.get(LOGIN_LABEL).map_or(name, String::as_str))
            });
            for registry in logins {
                output::text(registry)?;
            }
            Ok(())
        }
    }
}

async fn login(context: &CliContext, args: &LoginArgs) -> anyhow::Result<()> {
    let data = credentials(&args.username, std::io::stdin().lock())?;
    let client = context.connect().await?;
    put(context, &client, &args.target, &data).await?;
    output::text(&args.target.registry)
}

/// Stores the user's credentials for an image's registry in the cluster, for
/// `--with-registry-auth`.
///
/// # Errors
/// The user has no credentials for that registry, or no permission to store them.
pub(crate) async fn send_credentials(
    context: &CliContext,
    client: &Client,
    image: &ImageRef,
) -> anyhow::Result<()> {
    let registry = image.registry();
    if !send_if_known(context, client, registry).await? {
        bail!(
            "you are not logged in to {registry}: run \"docker login {registry}\", or \"weft \
             registry login {registry}\" without --with-registry-auth"
        );
    }
    Ok(())
}

/// Stores the user's credentials for several registries in the cluster. Many images are public, so
/// missing credentials are only a warning.
///
/// # Errors
/// Credentials cannot be read, or the cluster is unreachable.
pub(crate) async fn send_all_credentials(
    context: &CliContext,
    client: &Client,
    registries: &BTreeSet<String>,
) -> anyhow::Result<()> {
    for registry in registries {
        match send_if_known(context, client, registry).await {
            Ok(true) => {}
            Ok(false) => eprintln!(
                "weft: you are not logged in to {registry}: its images are pulled with the \
                 cluster's credentials, if any"
            ),
            // Users restricted to a stack are denied, but an admin may already have stored
            // credentials.
            Err(error) if is_denied(&error) => {
                eprintln!("weft: the cluster rejected your credentials for {registry}: {error}");
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Stores the user's credentials for a registry in the cluster; returns false if there are none.
async fn send_if_known(
    context: &CliContext,
    client: &Client,
    registry: &str,
) -> anyhow::Result<bool> {
    let Some(login) = docker_credentials::find(&environment::credential_files(), registry)? else {
        return Ok(false);
    };
    let registry = registry.to_owned();
    let data = Data::new(login.to_vec());
    put(context, client, &RegistryArgs { registry }, &data).await?;
    Ok(true)
}

/// Creates or replaces the cluster's credentials for a registry.
async fn put(
    context: &CliContext,
    client: &Client,
    target: &RegistryArgs,
    data: &Data,
) -> anyhow::Result<()> {
    let name = target.secret()?.to_string();
    let known = is_known(client, &name).await?;
    let request_id = context.request_id();
    let put = |mut control: Control| {
        let (data, request_id) = (data.bytes().to_vec(), request_id.clone());
        let (name, registry) = (name.clone(), target.registry.clone());
        async move {
            if known {
                let request =
                    wire::UpdateMaterialRequest { target: name, data, labels: None, request_id };
                return control.update_secret(request).await.map(drop_answer);
            }
            let label = wire::Label { key: LOGIN_LABEL.to_owned(), value: registry };
            let spec = wire::MaterialSpec { name, labels: vec![label], template: false };
            let request = wire::CreateMaterialRequest { spec: Some(spec), data, request_id };
            control.create_secret(request).await.map(drop_answer)
        }
    };
    client.retry(put).await?;
    Ok(())
}

async fn is_known(client: &Client, name: &str) -> anyhow::Result<bool> {
    Ok(fetch::secrets_or_configs(client, SecretOrConfigKind::Secret, "")
        .await?
        .iter()
        .any(|(secret, _)| secret.spec.name.as_str() == name))
}

fn drop_answer<T>(response: tonic::Response<T>) -> tonic::Response<()> {
    response.map(drop)
}

/// Reads the password, strips the trailing newline, and builds the content of the secret.
fn credentials(username: &str, input: impl Read) -> anyhow::Result<Data> {
    let mut password = zeroize::Zeroizing::new(String::new());
    input
        .take(PASSWORD_MAX)
        .read_to_string(&mut password)
        .context("cannot read the password from standard input")?;
    let password = password.trim_end_matches(['\r', '\n']);
    if password.is_empty() {
        bail!("the password is empty: write it to standard input");
    }
    let login = serde_json::json!({ "username": username, "password": password });
    Ok(Data::new(serde_json::to_vec(&login)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_trailing_newline_is_stripped_from_a_password() {
        let data = credentials("me", &b"pass word\r\n"[..]).unwrap();
        let login: serde_json::Value = serde_json::from_slice(data.bytes()).unwrap();
        assert_eq!(login["password"], "pass word");
        assert!(credentials("me", &b"\n"[..]).is_err());
    }
}

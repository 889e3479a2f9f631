//! `weft secret` and `weft config`.

use crate::cli_context::CliContext;
use crate::convergence::secret_or_config::rolled_out;
use crate::convergence::wait::WaitArgs;
use crate::multi_target::each_together;
use crate::output::filter::{Attribute, FilterKey};
use crate::output::row_format::DisplayFields;
use crate::output::{DetailArgs, ListArgs, ReadArgs, Row, with_filter_keys};
use crate::render::secret_or_config as render;
use crate::render::secret_or_config::SecretOrConfigRow;
use crate::value::label::Label;
use crate::{fetch, output};
use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use std::io::Read;
use std::path::{Path, PathBuf};
use weft_client::{Client, Control, RequestError};
use weft_proto::convert::MAX_SECRET_OR_CONFIG_BYTES;
use weft_proto::object::{Data, SecretOrConfig};
use weft_proto::spec::{SecretOrConfigKind, SecretOrConfigName};
use weft_proto::wire;

/// Subcommands of `weft secret` and `weft config`. Targets are names, IDs or unique ID prefixes.
#[derive(Debug, Subcommand)]
pub(crate) enum SecretOrConfigCommand {
    /// Create a secret or config from a file or standard input
    Create(CreateArgs),
    /// List secrets or configs and the services that use them
    #[command(visible_alias = "list")]
    #[command(mut_arg("filter", with_filter_keys::<SecretOrConfigRow>))]
    Ls(ListArgs),
    /// Display detailed information on one or more secrets or configs
    Inspect(InspectArgs),
    /// Remove one or more unused secrets or configs
    Rm(RmArgs),
    /// Replace the content of a secret or config and update the services that use it
    Update(UpdateArgs),
}

/// Rewrites the shared description of a subcommand so that it names only `kind`.
pub(super) fn help_for(kind: &'static str) -> impl Fn(clap::Command) -> clap::Command {
    move |command| {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        let about = about.replace("secrets or configs", &format!("{kind}s"));
        command.about(about.replace("secret or config", kind))
    }
}

/// Options of `create`.
#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// Name, also used as the default file name in tasks (1 to 64 letters, digits, '-', '_' and
    /// '.')
    #[arg(value_name = "NAME")]
    name: SecretOrConfigName,
    /// File to read the content from (at most 500 KiB), or - for standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Add a label (repeatable)
    #[arg(short, long, value_name = "KEY=VALUE")]
    label: Vec<Label>,
    /// Expand placeholders such as {{.Node.Hostname}} and {{secret "NAME"}} for each task
    #[arg(long)]
    template: bool,
    /// Same as --template, for compatibility with Docker
    #[arg(long, value_name = "DRIVER", value_parser = ["golang"])]
    template_driver: Option<String>,
}

/// Options of `inspect`.
#[derive(Debug, Args)]
pub(crate) struct InspectArgs {
    /// Names or IDs; the data of a config is shown, the data of a secret never is
    #[arg(required = true, value_name = "NAME")]
    targets: Vec<String>,
    #[command(flatten)]
    details: DetailArgs,
    #[command(flatten)]
    read: ReadArgs,
}

/// Options of `rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Names or IDs
    #[arg(required = true, value_name = "NAME")]
    targets: Vec<String>,
}

/// Options of `update`.
#[derive(Debug, Args)]
pub(crate) struct UpdateArgs {
    /// Name or ID
    #[arg(value_name = "NAME")]
    target: String,
    /// File to read the new content from (at most 500 KiB), or - for standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    wait: WaitArgs,
}

impl Row for SecretOrConfigRow {
    const FILTERS: &'static [FilterKey] = &[("id", &[]), ("label", &[]), ("name", &[])];

    fn id(&self) -> &str {
        self.id.as_str()
    }

    fn attribute(&self, key: &str) -> Attribute<'_> {
        match key {
            "id" => Attribute::Prefix(vec![self.id.as_str()]),
            "name" => Attribute::Prefix(vec![&self.name]),
            _ => Attribute::Labels(&self.labels),
        }
    }

    fn expand(&mut self) {
        self.whole = true;
    }

    fn shown(&self) -> DisplayFields {
        let time = crate::render::time::rfc3339;
        vec![("CreatedAt", time(self.created_at)), ("UpdatedAt", time(self.data_at))]
    }
}

pub(super) async fn run(
    context: &CliContext,
    kind: SecretOrConfigKind,
    command: SecretOrConfigCommand,
) -> anyhow::Result<()> {
    match command {
        SecretOrConfigCommand::Create(args) => create(context, kind, args).await,
        SecretOrConfigCommand::Ls(list) => {
            let client = context.connect().await?.with_read_options(list.read);
            let rows = render::rows(&fetch::secrets_or_configs_in_use(&client, kind, "").await?);
            list.print(rows, render::table)
        }
        SecretOrConfigCommand::Inspect(args) => inspect(context, kind, &args).await,
        SecretOrConfigCommand::Rm(args) => rm(context, kind, args).await,
        SecretOrConfigCommand::Update(args) => update(context, kind, &args).await,
    }
}

/// Reads the content and checks its size, before a manager is contacted.
fn content(kind: SecretOrConfigKind, name: &str, file: &Path) -> anyhow::Result<Data> {
    let mut bytes = Vec::new();
    // Read one extra byte to detect oversized content.
    let most = u64::try_from(MAX_SECRET_OR_CONFIG_BYTES)?.saturating_add(1);
    if file == Path::new("-") {
        let read = std::io::stdin().lock().take(most).read_to_end(&mut bytes);
        read.context("cannot read standard input")?;
    } else {
        let open = std::fs::File::open(file);
        open.and_then(|open| open.take(most).read_to_end(&mut bytes))
            .with_context(|| format!("cannot read {}", file.display()))?;
    }
    let data = Data::new(bytes);
    if data.bytes().is_empty() {
        bail!("{kind} {name} is empty: provide a file or standard input with content");
    }
    if data.bytes().len() > MAX_SECRET_OR_CONFIG_BYTES {
        bail!(
            "{kind} {name} is too large (limit {} KiB): store large files elsewhere, and only the \
             key to them in the cluster",
            MAX_SECRET_OR_CONFIG_BYTES >> 10
        );
    }
    Ok(data)
}

async fn create(
    context: &CliContext,
    kind: SecretOrConfigKind,
    args: CreateArgs,
) -> anyhow::Result<()> {
    let data = content(kind, args.name.as_str(), &args.file)?;
    let client = context.connect().await?;
    let request_id = context.request_id();
    let spec = wire::MaterialSpec {
        name: args.name.to_string(),
        labels: args.label.into_iter().map(Into::into).collect(),
        template: args.template || args.template_driver.is_some(),
    };
    let create = |mut control: Control| {
        let request = wire::CreateMaterialRequest {
            spec: Some(spec.clone()),
            data: data.bytes().to_vec(),
            request_id: request_id.clone(),
        };
        async move {
            match kind {
                SecretOrConfigKind::Secret => control.create_secret(request).await,
                SecretOrConfigKind::Config => control.create_config(request).await,
            }
        }
    };
    let created = client.retry(create).await?.material;
    output::text(&created.unwrap_or_default().id)
}

async fn update(
    context: &CliContext,
    kind: SecretOrConfigKind,
    args: &UpdateArgs,
) -> anyhow::Result<()> {
    let data = content(kind, &args.target, &args.file)?;
    let client = context.connect().await?;
    let request_id = context.request_id();
    let update = |mut control: Control| {
        let request = wire::UpdateMaterialRequest {
            target: args.target.clone(),
            data: data.bytes().to_vec(),
            request_id: request_id.clone(),
            ..wire::UpdateMaterialRequest::default()
        };
        async move {
            match kind {
                SecretOrConfigKind::Secret => control.update_secret(request).await,
                SecretOrConfigKind::Config => control.update_config(request).await,
            }
        }
    };
    let done = client.retry(update).await?;
    let updated = SecretOrConfig::try_from(done.material.unwrap_or_default())?;
    output::text(updated.id.as_str())?;
    if !done.services.is_empty() {
        let services = done.services.join(", ");
        eprintln!("weft: updating services: {services} (see \"weft service ps\" for progress)");
    }
    rolled_out(context, &client, &args.wait, &updated).await
}

async fn inspect(
    context: &CliContext,
    kind: SecretOrConfigKind,
    args: &InspectArgs,
) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.read);
    let mut found = Vec::new();
    let request =
        async |target: &String| fetch::secrets_or_configs_in_use(&client, kind, target).await;
    let missing = each_together(&args.targets, request, |listed| {
        found.extend(listed);
        Ok(())
    })
    .await;
    let details: Vec<_> = found.iter().map(render::details).collect();
    args.details.print_keeping(Some("data"), &details, render::inspect)?;
    missing
}

async fn rm(context: &CliContext, kind: SecretOrConfigKind, args: RmArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let request = async |target: String| {
        let id = remove(context, &client, kind, &target).await?;
        anyhow::Ok(if id.is_empty() { target } else { id })
    };
    each_together(args.targets, request, |removed| output::text(&removed)).await
}

/// Removes one object and returns its ID. The response to a retry has no ID, since the object is
/// already gone.
pub(super) async fn remove(
    context: &CliContext,
    client: &Client,
    kind: SecretOrConfigKind,
    target: &str,
) -> Result<String, RequestError> {
    let request =
        wire::RemoveMaterialRequest { target: target.to_owned(), request_id: context.request_id() };
    let remove = |mut control: Control| {
        let request = request.clone();
        async move {
            match kind {
                SecretOrConfigKind::Secret => control.remove_secret(request).await,
                SecretOrConfigKind::Config => control.remove_config(request).await,
            }
        }
    };
    Ok(client.retry(remove).await?.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_of_each_kind_names_only_that_kind() {
        let root = <crate::test_cli::Cli as clap::CommandFactory>::command();
        for (kind, other) in [("secret", "config"), ("config", "secret")] {
            for command in root.find_subcommand(kind).unwrap().get_subcommands() {
                let about = command.get_about().unwrap().to_string();
                assert!(about.contains(kind) && !about.contains(other), "{about}");
            }
        }
    }

    #[test]
    fn an_empty_or_oversized_file_is_rejected_locally() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("f");
        let message = |bytes: usize| {
            std::fs::write(&file, vec![b'x'; bytes]).unwrap();
            content(SecretOrConfigKind::Secret, "pw", &file).map_err(|error| error.to_string())
        };
        assert!(message(0).unwrap_err().contains("secret pw is empty"));
        let large = message(MAX_SECRET_OR_CONFIG_BYTES + 1).unwrap_err();
        assert!(large.contains("limit 500 KiB"), "{large}");
        assert_eq!(
            message(MAX_SECRET_OR_CONFIG_BYTES).unwrap().bytes().len(),
            MAX_SECRET_OR_CONFIG_BYTES
        );
        let gone = content(SecretOrConfigKind::Config, "c", &dir.path().join("gone")).unwrap_err();
        assert!(gone.to_string().contains("cannot read"), "{gone}");
    }
}

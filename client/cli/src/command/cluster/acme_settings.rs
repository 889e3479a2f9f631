//! The options for the ACME account, of `weft cluster update` and `weft node add`.

use crate::cli_context::CliContext;
use crate::conflict_retry::retry_on_conflict;
use anyhow::Context as _;
use clap::Args;
use std::path::PathBuf;
use weft_client::{Client, Control, text_file};
use weft_proto::object::HttpSettings;
use weft_proto::wire;

/// Options for automatic certificates.
#[derive(Debug, Default, Args)]
pub(crate) struct AcmeArgs {
    /// Email address for the Let's Encrypt account that issues certificates for routes with
    /// tls=auto; setting it accepts the CA's terms of service (empty to disable)
    #[arg(long, value_name = "ADDRESS")]
    pub(super) acme_email: Option<String>,
    /// ACME directory URL of another CA (empty for Let's Encrypt)
    #[arg(long, value_name = "URL")]
    pub(super) acme_directory: Option<String>,
    /// Path to the PEM-formatted root certificate of the ACME server, if it is not publicly trusted
    #[arg(long, value_name = "FILE")]
    pub(super) acme_root: Option<PathBuf>,
}

impl AcmeArgs {
    pub(crate) fn is_given(&self) -> bool {
        self.acme_email.is_some() || self.acme_directory.is_some() || self.acme_root.is_some()
    }

    /// Reads the `--acme-root` file.
    pub(crate) fn read_root(&self) -> anyhow::Result<Option<String>> {
        let read = |path: &PathBuf| {
            text_file::read(path)
                .map(|text| text.as_str().to_owned())
                .with_context(|| format!("cannot read --acme-root {}", path.display()))
        };
        self.acme_root.as_ref().map(read).transpose()
    }

    /// Applies the options to `settings`. `root` is the content of the `--acme-root` file.
    pub(super) fn apply(&self, settings: &mut HttpSettings, root: Option<&String>) {
        let set = |setting: &mut Option<String>, given: Option<&String>| {
            if let Some(given) = given {
                *setting = Some(given.clone()).filter(|text| !text.is_empty());
            }
        };
        set(&mut settings.acme_email, self.acme_email.as_ref());
        set(&mut settings.acme_directory, self.acme_directory.as_ref());
        set(&mut settings.acme_root, root);
    }

    /// Applies the options to the cluster, unless it has these settings already.
    pub(crate) async fn ensure(&self, context: &CliContext, client: &Client) -> anyhow::Result<()> {
        let root = self.read_root()?;
        retry_on_conflict(async || {
            let get = |mut control: Control| async move {
                control.get_cluster(wire::GetClusterRequest::default()).await
            };
            let cluster = client.retry(get).await?;
            let before = cluster.settings.unwrap_or_default().http.unwrap_or_default();
            let before = HttpSettings::try_from(before)?;
            let mut settings = before.clone();
            self.apply(&mut settings, root.as_ref());
            if settings == before {
                return Ok(());
            }
            let request = wire::UpdateClusterRequest {
                request_id: context.request_id(),
                http: Some((&settings).into()),
                version: cluster.meta.unwrap_or_default().version,
                ..wire::UpdateClusterRequest::default()
            };
            client.send(&request, Control::update_cluster).await?;
            Ok(())
        })
        .await
    }
}

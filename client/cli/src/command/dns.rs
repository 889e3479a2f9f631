//! `weft dns`.

use crate::cli_context::CliContext;
use crate::multi_target::{each, each_together};
use crate::output::{self, FormatArgs};
use crate::render::dns as render;
use clap::{Args, Subcommand};
use std::collections::BTreeSet;
use weft_client::{Client, Control, RequestError};
use weft_proto::wire;

const ADD_EXAMPLES: &str = "\
Examples:
  weft cluster update --acme-dns cloudflare --acme-dns-credentials token.env
  weft dns add example.com '*.example.com'

  # For a node whose public address Weft does not know
  weft node update n3 --label-add weft.public-addr=203.0.113.3

Only the A and AAAA records of these names change, and one TXT record each that marks their owner.";

/// Subcommands of `weft dns`.
#[derive(Debug, Subcommand)]
pub(crate) enum DnsCommand {
    /// Point names at the nodes that can serve, and keep them up to date
    #[command(after_help = ADD_EXAMPLES)]
    Add {
        /// Host names or wildcards, in zones of the cluster's DNS provider
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
        /// How long clients may cache the addresses, up to 10m; 60s for a new name
        #[arg(long, value_name = "DURATION", value_parser = weft_units::millis)]
        ttl: Option<u64>,
        #[command(flatten)]
        options: ClaimArgs,
    },
    /// List names with their wanted and served addresses, and why nodes are left out
    #[command(visible_alias = "list")]
    Ls {
        #[command(flatten)]
        output: FormatArgs,
    },
    /// Stop managing names; their records stay
    #[command(visible_alias = "remove")]
    Rm {
        /// Names that the cluster manages
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
    },
    /// Point paused names at this cluster, as after a recovery
    Resume {
        /// Names that the cluster manages; without any, all that are paused
        #[arg(value_name = "NAME")]
        names: Vec<String>,
        #[command(flatten)]
        options: ClaimArgs,
    },
}

/// Options of the commands that write records.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct ClaimArgs {
    /// Also replace addresses that belong to no node, or to another cluster
    #[arg(long)]
    take_over: bool,
    /// Only print the changes
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn run(context: &CliContext, command: DnsCommand) -> anyhow::Result<()> {
    let client = context.connect().await?;
    match command {
        DnsCommand::Add { names, ttl, options: ClaimArgs { take_over, dry_run } } => {
            claim(names, dry_run, async |name| {
                let request = wire::AddDnsNameRequest { name, ttl_ms: ttl, take_over, dry_run };
                Ok(client.send(&request, Control::add_dns_name).await?)
            })
            .await
        }
        DnsCommand::Ls { output } => {
            output.print(&render::rows(list(&client).await?), |_| Vec::new(), render::table)
        }
        DnsCommand::Rm { names } => {
            let remove = async |name: String| {
                let request = wire::RemoveDnsNameRequest { name, request_id: context.request_id() };
                client.send(&request, Control::remove_dns_name).await?;
                anyhow::Ok(request.name)
            };
            each_together(names, remove, |name| output::lines(&[&name])).await
        }
        DnsCommand::Resume { names, options } => resume(&client, names, options).await,
    }
}

async fn resume(client: &Client, mut names: Vec<String>, options: ClaimArgs) -> anyhow::Result<()> {
    if names.is_empty() {
        let all = list(client).await?.names.into_iter();
        names.extend(all.filter(|it| !it.pause.is_empty()).map(|it| it.name));
    }
    if names.is_empty() {
        return output::text("No DNS name is paused: there is nothing to resume.");
    }
    let ClaimArgs { take_over, dry_run } = options;
    claim(names, dry_run, async |name| {
        let request = wire::ResumeDnsNameRequest { name, take_over, dry_run };
        Ok(client.send(&request, Control::resume_dns_name).await?)
    })
    .await
}

/// Prints the changes to each name, and each warning once.
async fn claim(
    names: Vec<String>,
    dry_run: bool,
    send: impl AsyncFn(String) -> anyhow::Result<wire::DnsNameChanges>,
) -> anyhow::Result<()> {
    let mut warnings = BTreeSet::new();
    let result = each(names, async |name| {
        let changes = send(name.clone()).await?;
        output::lines(&render::changes(&name, &changes))?;
        warnings.extend(changes.warnings);
        Ok(())
    })
    .await;
    output::warnings(&Vec::from_iter(warnings));
    if dry_run {
        eprintln!("Dry run: nothing was changed.");
    }
    result
}

async fn list(client: &Client) -> Result<wire::ListDnsNamesResponse, RequestError> {
    client.read(&wire::ListDnsNamesRequest {}, Control::list_dns_names).await
}

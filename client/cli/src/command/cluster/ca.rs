//! `weft cluster ca`.

use crate::cli_context::CliContext;
use crate::command::user;
use crate::output;
use crate::output::Format;
use crate::render::ca as render;
use anyhow::{Context as _, bail};
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_client::{Client, Control, text_file};
use weft_proto::time::Timestamp;
use weft_proto::wire;
use zeroize::Zeroizing;

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Options of `weft cluster ca`.
#[derive(Debug, Args)]
pub(crate) struct CaArgs {
    /// Rotate the root CA; a new one is generated unless --cert and --key are given
    #[arg(long, conflicts_with = "abort")]
    rotate: bool,
    /// Path to the PEM-formatted certificate of the new root CA
    #[arg(long, value_name = "FILE", requires = "rotate", requires = "key")]
    cert: Option<PathBuf>,
    /// Path to the PEM-formatted private key of the new root CA (PKCS#8, ECDSA P-256)
    #[arg(long, value_name = "FILE", requires = "rotate", requires = "cert")]
    key: Option<PathBuf>,
    /// Rotate even if it locks out users who have not renewed their certificates since the last
    /// rotation
    #[arg(long, requires = "rotate")]
    force: bool,
    /// Abort a rotation in progress and return all nodes to the old root CA
    #[arg(long)]
    abort: bool,
    /// Exit immediately instead of waiting for the root rotation to complete
    #[arg(short, long)]
    detach: bool,
    /// Maximum time to wait, e.g. 30s or 10m
    #[arg(long, value_name = "DURATION", value_parser = weft_units::duration, default_value = "10m")]
    wait_timeout: Duration,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

pub(super) async fn run(context: &CliContext, args: &CaArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    if args.rotate && !args.force {
        check_users(&client, context.now()).await?;
    }
    if args.rotate || args.abort {
        let request = request(context, args)?;
        client.send(&request, Control::rotate_ca).await?;
        if !args.detach {
            wait(&client, args.wait_timeout).await?;
            if args.rotate {
                renew_context(context).await;
            }
        }
    }
    let shown = render::ca(fetch(&client).await?, context.now());
    match args.format {
        Format::Json => output::json(&shown),
        Format::Table => output::text(&render::text(&shown)),
    }
}

/// Fails if a rotation would lock out users whose certificates were issued by the previous root,
/// which managers trust only until the next rotation.
async fn check_users(client: &Client, now: Timestamp) -> anyhow::Result<()> {
    let previous = fetch(client).await?.previous_sha256;
    let list = |mut control: Control| async move {
        control.list_users(wire::ListUsersRequest::default()).await
    };
    let users = client.retry(list).await?.users;
    let names = locked_out_users(&users, &previous, now);
    if names.is_empty() {
        return Ok(());
    }
    bail!(
        "these users have not renewed their certificates since the last rotation, and would lose \
         access: {}. Have each of them run \"weft user renew\" first, or rotate with --force and \
         issue new bundles with \"weft user renew USER\", as users of an issuer always need",
        names.join(", ")
    )
}

/// Returns the users with valid certificates that are no newer than the previous `root`. Releases
/// that did not record issuers did not record that root either.
fn locked_out_users<'a>(users: &'a [wire::User], root: &[u8], now: Timestamp) -> Vec<&'a str> {
    let of_root = |user: &&wire::User| {
        let of_it = user.issuer_sha256 == root || user.issuer_sha256.is_empty();
        !root.is_empty() && of_it && (user.expires_ms > now.as_millis() || user.rule.is_some())
    };
    users.iter().filter(of_root).map(|user| user.name.as_str()).collect()
}

/// Renews the active context's certificate, so that it is issued by the new root.
async fn renew_context(context: &CliContext) {
    match user::renew_context(context).await {
        Ok(None) => {}
        // Use standard error: scripts parse standard output.
        Ok(Some((name, _))) => eprintln!("weft: the certificate of context {name} was renewed too"),
        Err(reason) => eprintln!(
            "weft: the certificate of your context could not be renewed ({reason:#}): run \"weft user \
             renew\" before the next rotation"
        ),
    }
}

fn request(context: &CliContext, args: &CaArgs) -> anyhow::Result<wire::RotateCaRequest> {
    let read = |file: &Option<PathBuf>| match file {
        None => Ok(Zeroizing::default()),
        Some(file) => {
            text_file::read(file).with_context(|| format!("cannot read {}", file.display()))
        }
    };
    Ok(wire::RotateCaRequest {
        request_id: context.request_id(),
        cert_pem: read(&args.cert)?.to_string(),
        key_pem: read(&args.key)?.to_string(),
        abort: args.abort,
        at_ms: context.now().as_millis(),
    })
}

async fn fetch(client: &Client) -> anyhow::Result<wire::GetCaResponse> {
    let look = |mut control: Control| async move { control.get_ca(wire::GetCaRequest {}).await };
    Ok(client.retry(look).await?)
}

/// Waits until no root rotation is in progress, and prints its progress.
async fn wait(client: &Client, timeout: Duration) -> anyhow::Result<()> {
    let deadline = Instant::now() + timeout;
    let mut messages = String::new();
    while let Some(progress) = fetch(client).await?.rotation {
        let now = render::progress(&progress);
        if now != messages {
            // Use standard error: scripts parse standard output.
            eprintln!("{now}");
            messages = now;
        }
        if Instant::now() >= deadline {
            bail!(
                "the root CA rotation did not complete within {}; it continues in the background: \
                 check it with \"weft cluster ca\", remove permanently lost nodes with \"weft \
                 node rm\", or abort it with \"weft cluster ca --abort\"",
                crate::render::time::span(timeout)
            );
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_who_did_not_renew_since_the_last_rotation_are_named() {
        let user = |name: &str, issuer: &[u8], expires_ms| wire::User {
            name: name.to_owned(),
            issuer_sha256: issuer.to_vec(),
            expires_ms,
            ..wire::User::default()
        };
        let users = [
            user("alice", &[1], 200),
            user("bob", &[2], 200),
            user("carol", &[1], 50),
            user("dave", &[], 200),
        ];
        let now = Timestamp::from_millis(100);
        assert_eq!(locked_out_users(&users, &[1], now), ["alice", "dave"]);
        assert!(locked_out_users(&users, &[], now).is_empty(), "never rotated");
    }
}

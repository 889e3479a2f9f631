//! Sends the sources that are too large for a secret as packs: asks a manager which it lacks, sends them,
//! and asks again until they are stored.

use crate::cli_context::CliContext;
use crate::command::image::upload::{Failures, put_blob, unless_silent};
use crate::convergence::progress_reporter::TransferReporter;
use anyhow::{Context as _, bail};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::io::Cursor;
use tokio::task::spawn_blocking;
use tonic::Code;
use weft_archive::Packs;
use weft_client::{Client, Control, RequestError};
use weft_proto::object::{Blob, Data};
use weft_proto::packs::Salt;
use weft_proto::protocol::NotFinalized;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;
use weft_stack::{Placed, Stack};
use weft_units::format::rounded_bytes;

/// Number of packs that are sent at a time, which hides the delay of each request.
const UPLOADS: usize = 8;
/// Maximum number of packs between two calls of `PutPacks`, which clear the manager's receipts.
const PACKS_PER_ROUND: usize = 1_000;

/// Stores the packs of the large sources, and gives each of their secrets its list. If the connection breaks,
/// `client` is replaced.
pub(in crate::command::stack) async fn send(
    context: &CliContext,
    client: &mut Client,
    placed: &Placed,
    stack: &mut Stack,
) -> anyhow::Result<()> {
    for file in &mut stack.files {
        let is_secret = file.kind == SecretOrConfigKind::Secret;
        let Some(source) = placed.large.get(&file.spec.name).filter(|_| is_secret) else {
            continue;
        };
        let action = format!("send {}", source.written);
        let salt = salt(client, &stack.name).await.with_context(|| format!("cannot {action}"))?;
        let tree = source.tree.clone();
        let packs = spawn_blocking(move || tree.cut(&salt)).await??;
        file.data = Some(Data::new(packs.list.encode()));
        let reporter = TransferReporter::new(&source.written, context.terminal.as_ref());
        let upload = Upload { packs, reporter, failures: Failures::default(), sent_bytes: 0 };
        upload.run(context, client, &action).await?;
    }
    Ok(())
}

async fn salt(client: &Client, stack: &str) -> anyhow::Result<Salt> {
    let request = wire::GetPackSaltRequest { stack: stack.to_owned() };
    let response = match client.send(&request, Control::get_pack_salt).await {
        Err(error) if error.code() == Code::Unimplemented => {
            bail!(NotFinalized { action: "store that much".to_owned() })
        }
        response => response?,
    };
    Ok(Salt(response.salt.as_slice().try_into().context("the manager's salt is invalid")?))
}

/// A tree on its way to the managers.
struct Upload {
    packs: Packs,
    reporter: TransferReporter,
    failures: Failures,
    sent_bytes: u64,
}

impl Upload {
    async fn run(
        mut self,
        context: &CliContext,
        client: &mut Client,
        action: &str,
    ) -> anyhow::Result<()> {
        loop {
            let error = match self.round(client).await {
                Ok(true) => break,
                Ok(false) => continue,
                Err(error) => error,
            };
            self.failures.recover(error, action, context, client, &mut self.reporter).await?;
        }
        if self.sent_bytes > 0 {
            let all = rounded_bytes(self.packs.blobs().map(|pack| pack.size).sum());
            self.reporter.finish(&format!("sent {} of {all}", rounded_bytes(self.sent_bytes)));
        }
        Ok(())
    }

    /// Returns whether the packs are stored.
    async fn round(&mut self, client: &Client) -> anyhow::Result<bool> {
        let packs = self.packs.blobs().map(|pack| wire::Blob::from(&pack)).collect();
        let request = wire::PutPacksRequest { packs };
        let response = unless_silent(client.control().put_packs(request)).await;
        let response = response.map_err(RequestError::from)?.into_inner();
        if response.stored {
            return Ok(true);
        }
        if response.missing.is_empty() {
            self.reporter.say("copying it to the other managers");
            return Ok(false);
        }
        let missing: u64 = response.missing.iter().map(|pack| pack.size).sum();
        self.reporter.begin("what is new", self.sent_bytes, self.sent_bytes + missing);
        let mut waiting = response.missing.into_iter().take(PACKS_PER_ROUND);
        let mut running = FuturesUnordered::new();
        loop {
            for pack in waiting.by_ref().take(UPLOADS - running.len()) {
                running.push(put_pack(client, &self.packs, pack));
            }
            let Some(sent) = running.next().await else { return Ok(false) };
            self.sent_bytes += sent?;
            self.failures = Failures::default();
            self.reporter.advance(self.sent_bytes);
        }
    }
}

/// Returns its size.
async fn put_pack(client: &Client, packs: &Packs, pack: wire::Blob) -> anyhow::Result<u64> {
    let pack = Blob::try_from(pack)?;
    let bytes = packs.sealed(&pack.digest).context("the manager asks for an unknown pack")?;
    let pack = Blob { diff_id: Some(pack.digest.clone()), ..pack };
    put_blob(client, &pack, 0, Cursor::new(bytes), drop).await?;
    Ok(pack.size)
}

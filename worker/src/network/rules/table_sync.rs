//! Synchronizes one nftables table of a network namespace with its wanted ruleset.

use nix::errno::Errno;
use std::os::fd::AsFd;
use weft_kernel::netns::{Netns, NetnsId};
use weft_kernel::nft::{Batch, Nft, NftError, Table};

use crate::network::rules::{Contents, FINGERPRINT_PREFIX, Ruleset};

/// Synchronizes one table. Caches the elements it installed, so that large maps are only read after
/// a start or a failure; the table's existence is checked every time.
#[derive(Debug, Default)]
pub struct TableSync {
    known: Option<(NetnsId, Contents)>,
    rounds: u32,
}

/// What a synchronization did to the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableChange {
    /// It was already up to date.
    None,
    /// Elements were added or removed.
    Elements,
    /// It was recreated.
    Whole,
}

/// Interval, in calls, at which the elements are read again in case another program changed them.
const ROUNDS_PER_CHECK: u32 = 30;

impl TableSync {
    /// Applies the differences to `wanted` in one transaction. An error clears the cache, so the
    /// next call reads the kernel's state again.
    ///
    /// # Errors
    /// Fails if the kernel cannot be read or rejects a change.
    pub async fn sync(&mut self, netns: &Netns, wanted: Ruleset) -> Result<TableChange, NftError> {
        let id = netns.id().ok();
        self.rounds = self.rounds.wrapping_add(1);
        let trusted = !self.rounds.is_multiple_of(ROUNDS_PER_CHECK);
        let known = self
            .known
            .take()
            .filter(|(of, _)| trusted && Some(*of) == id)
            .map(|(_, contents)| contents);
        let netns = netns.clone();
        let work = move || {
            let mut nft = Nft::open_in(netns.as_fd())?;
            let changed = sync_table(&mut nft, &wanted, known)?;
            Ok::<_, NftError>((changed, wanted.contents, nft))
        };
        let (changed, contents, nft) = match tokio::task::spawn_blocking(work).await {
            Ok(synced) => synced?,
            Err(source) => return Err(NftError::Lost { source }),
        };
        close(nft);
        self.known = id.map(|id| (id, contents));
        Ok(changed)
    }
}

/// Closes a socket in the background after its changes are committed. Closing blocks until the
/// kernel has freed the deleted objects, which takes ten times as long as the change.
fn close(nft: Nft) {
    drop(tokio::task::spawn_blocking(move || drop(nft)));
}

/// Deletes a table, if it exists.
///
/// # Errors
/// Fails if the kernel rejects the request.
pub async fn remove(netns: &Netns, table: Table) -> Result<(), NftError> {
    let netns = netns.clone();
    let work = move || {
        let mut nft = Nft::open_in(netns.as_fd())?;
        nft.commit(Batch::new().ensure_no_table(&table)).map(|()| nft)
    };
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|source| Err(NftError::Lost { source })).map(close)
}

/// Forces the next [`TableSync::sync`] to recreate the tables of this name, because another program
/// removed a part of one. The rest of the table stays in effect until then.
///
/// # Errors
/// Fails if the kernel cannot be read or rejects a change.
pub async fn invalidate(netns: &Netns, table: &str) -> Result<(), NftError> {
    let (netns, table) = (netns.clone(), table.to_owned());
    let work = move || {
        let mut nft = Nft::open_in(netns.as_fd())?;
        let mut batch = Batch::new();
        for found in nft.tables()?.iter().filter(|found| found.name == table) {
            let chains = nft.chains(found)?;
            for made in chains.iter().filter(|chain| chain.starts_with(FINGERPRINT_PREFIX)) {
                batch.delete_chain(found, made);
            }
        }
        nft.commit(&batch)
    };
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|source| Err(NftError::Lost { source }))
}

/// Applies the differences to `wanted` in one transaction, over a socket that the caller keeps. The
/// elements are read unless they are `known`. Blocks.
///
/// # Errors
/// Fails if the kernel cannot be read or rejects a change.
pub fn sync_table(
    nft: &mut Nft,
    wanted: &Ruleset,
    known: Option<Contents>,
) -> Result<TableChange, NftError> {
    let recreate = |nft: &mut Nft| -> Result<TableChange, NftError> {
        nft.commit(&wanted.recreate())?;
        Ok(TableChange::Whole)
    };
    let update = |nft: &mut Nft, batch: &Batch| -> Result<TableChange, NftError> {
        nft.commit(batch)?;
        Ok(if batch.is_empty() { TableChange::None } else { TableChange::Elements })
    };
    let chains = nft.chains(&wanted.table)?;
    if !wanted.expected_chains().all(|chain| chains.contains(&chain)) {
        return recreate(nft);
    }
    if let Some(known) = known {
        match update(nft, &wanted.diff(&known)) {
            // Another program changed the elements.
            Err(NftError::Refused { source: Errno::ENOENT | Errno::EEXIST, .. }) => {}
            synced => return synced,
        }
    }
    match read(nft, wanted) {
        Ok(found) => update(nft, &wanted.diff(&found)),
        // Another program changed its sets: recreate the table.
        Err(NftError::List { .. } | NftError::Shape { .. }) => recreate(nft),
        Err(error) => Err(error),
    }
}

/// Reads the installed elements of a table; `None` if it is missing or was created from another
/// ruleset.
///
/// # Errors
/// Fails if the kernel cannot be read.
pub async fn installed(netns: &Netns, of: Ruleset) -> Result<Option<Contents>, NftError> {
    let netns = netns.clone();
    let work = move || {
        let mut nft = Nft::open_in(netns.as_fd())?;
        let chains = nft.chains(&of.table)?;
        if !of.expected_chains().all(|chain| chains.contains(&chain)) {
            return Ok(None);
        }
        read(&mut nft, &of).map(Some)
    };
    match tokio::task::spawn_blocking(work).await {
        Ok(held) => held,
        Err(source) => Err(NftError::Lost { source }),
    }
}

fn read(nft: &mut Nft, of: &Ruleset) -> Result<Contents, NftError> {
    let mut found = Contents::new();
    for set in &of.sets {
        let elements = nft.elements(&of.table, set)?;
        let pairs = elements.into_iter().map(|element| (element.key, element.value));
        found.insert(set.name.clone(), pairs.collect());
    }
    Ok(found)
}

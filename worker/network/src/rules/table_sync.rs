//! Synchronizes one nftables table of a network namespace with its wanted ruleset.

use nix::errno::Errno;
use std::os::fd::AsFd;
use weft_kernel::netns::{Netns, NetnsId};
use weft_kernel::nft::{Batch, Nft, NftError, Step, Table};

use crate::rules::{Contents, FINGERPRINT_PREFIX, Ruleset};

/// Synchronizes one table. Caches the elements it installed, so that large maps are only read after
/// a start or a failure. The table's existence is checked whenever anything else has changed
/// nftables in the namespace.
#[derive(Debug, Default)]
pub struct TableSync {
    known: Option<KnownTable>,
    rounds: u32,
}

/// A table as the last synchronization left it.
#[derive(Debug)]
struct KnownTable {
    netns: NetnsId,
    nft: Nft,
    chains: Vec<String>,
    contents: Contents,
    /// Generation of the namespace's ruleset, counting only this table's transactions since its
    /// chains were last listed.
    generation: u32,
    /// True if there were other transactions since the elements were read.
    doubted: bool,
}

/// What a synchronization did to the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableChange {
    /// It was already up to date.
    None,
    /// Elements were added or removed.
    Elements,
    /// The same, after reading them: what they were before is not known.
    Corrected,
    /// It was recreated.
    Whole,
}

/// Interval, in calls, at which the elements are read again if another program may have changed them.
const ROUNDS_PER_CHECK: u32 = 30;

impl TableSync {
    /// Applies the differences to `wanted` in one transaction. An error clears the cache, so the
    /// next call reads the kernel's state again.
    ///
    /// # Errors
    /// Fails if the kernel cannot be read or rejects a change.
    pub async fn sync(&mut self, netns: &Netns, wanted: Ruleset) -> Result<TableChange, NftError> {
        let changes = |known: &Contents| (wanted.diff(known), &wanted);
        match self.update(netns, changes).await? {
            Some(changed) => Ok(changed),
            None => self.read_and_sync(netns, wanted).await,
        }
    }

    /// Like [`TableSync::sync`], but builds the `whole` ruleset only if necessary. `change` holds the
    /// last ruleset and the wanted one, and may leave out the elements that both have in common.
    ///
    /// # Errors
    /// Fails if the kernel cannot be read or rejects a change.
    pub async fn sync_change(
        &mut self,
        netns: &Netns,
        change: Option<[Ruleset; 2]>,
        whole: impl FnOnce() -> Ruleset,
    ) -> Result<TableChange, NftError> {
        let Some([from, to]) = change else {
            return self.sync(netns, whole()).await;
        };
        match self.update(netns, |_| (to.changes_since(&from), &to)).await? {
            Some(changed) => Ok(changed),
            None => self.read_and_sync(netns, whole()).await,
        }
    }

    /// Returns true if the table is certainly as the last synchronization left it.
    pub fn is_untouched(&mut self, netns: &Netns) -> bool {
        self.known.as_mut().is_some_and(|known| {
            !known.doubted
                && netns.id().is_ok_and(|id| id == known.netns)
                && known.nft.generation().is_ok_and(|now| now == known.generation)
        })
    }

    /// Commits the `changes` to the known elements, which come with a ruleset that has the wanted
    /// rules. `None` if the table has to be read instead.
    async fn update<'a>(
        &mut self,
        netns: &Netns,
        changes: impl FnOnce(&Contents) -> (Batch, &'a Ruleset),
    ) -> Result<Option<TableChange>, NftError> {
        self.rounds = self.rounds.wrapping_add(1);
        let id = netns.id().ok();
        let Some(known) = self.known.as_mut().filter(|known| Some(known.netns) == id) else {
            return Ok(None);
        };
        let Ok(generation) = known.nft.generation() else {
            return Ok(None);
        };
        let touched = generation != known.generation;
        known.doubted |= touched;
        let (batch, rules) = changes(&known.contents);
        let due = known.doubted && self.rounds.is_multiple_of(ROUNDS_PER_CHECK);
        if due || !rules.expected_chains().eq(known.chains.iter().cloned()) {
            return Ok(None);
        }
        if batch.is_empty() && !touched {
            return Ok(Some(TableChange::None));
        }
        let Some(mut known) = self.known.take() else {
            return Ok(None);
        };
        let table = rules.table.clone();
        let work = move || {
            if touched {
                let found = known.nft.chains(&table)?;
                if !known.chains.iter().all(|chain| found.contains(chain)) {
                    return Ok(None);
                }
            }
            match known.nft.commit(&batch) {
                // Another program changed the elements.
                Err(NftError::Refused { source: Errno::ENOENT | Errno::EEXIST, .. }) => {
                    return Ok(None);
                }
                committed => committed?,
            }
            record(&mut known.contents, &batch);
            let changed = if batch.is_empty() { TableChange::None } else { TableChange::Elements };
            known.generation = generation_after(generation, changed);
            Ok(Some((changed, known)))
        };
        let done = tokio::task::spawn_blocking(work).await;
        let (changed, known) = done.map_err(|source| NftError::Lost { source })??.unzip();
        self.known = known;
        Ok(changed)
    }

    async fn read_and_sync(
        &mut self,
        netns: &Netns,
        wanted: Ruleset,
    ) -> Result<TableChange, NftError> {
        let (netns, id) = (netns.clone(), netns.id().ok());
        self.forget();
        let work = move || {
            let mut nft = Nft::open_in(netns.as_fd())?;
            let generation = nft.generation()?;
            let changed = match sync_table(&mut nft, &wanted, None)? {
                TableChange::Elements => TableChange::Corrected,
                changed @ (TableChange::None | TableChange::Corrected | TableChange::Whole) => {
                    changed
                }
            };
            let known = id.map(|netns| KnownTable {
                netns,
                nft,
                chains: wanted.expected_chains().collect(),
                contents: wanted.contents,
                generation: generation_after(generation, changed),
                doubted: false,
            });
            Ok((changed, known))
        };
        let done = tokio::task::spawn_blocking(work).await;
        let (changed, known) = done.map_err(|source| NftError::Lost { source })??;
        self.known = known;
        Ok(changed)
    }

    fn forget(&mut self) {
        if let Some(known) = self.known.take()
            && tokio::runtime::Handle::try_current().is_ok()
        {
            close(known.nft);
        }
    }
}

impl Drop for TableSync {
    fn drop(&mut self) {
        self.forget();
    }
}

/// Returns the generation that follows a synchronization, unless there was another transaction.
fn generation_after(before: u32, changed: TableChange) -> u32 {
    before.wrapping_add((changed != TableChange::None).into())
}

/// Applies a batch of elements to their copy in memory.
fn record(contents: &mut Contents, batch: &Batch) {
    for step in batch.steps() {
        if let Step::DeleteElements(_, set, elements) = step {
            let set = contents.entry(set.clone()).or_default();
            elements.iter().for_each(|element| _ = set.remove(&element.key));
        } else if let Step::AddElements(_, set, elements) = step {
            let pairs = elements.iter().map(|element| (element.key.clone(), element.value.clone()));
            contents.entry(set.clone()).or_default().extend(pairs);
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use weft_kernel::nft::Family;

    #[tokio::test]
    async fn a_table_is_untouched_only_until_another_program_changes_nftables() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("netns");
        let netns = Netns::create(&path).unwrap();
        Netns::delete(&path).unwrap();
        let rules = Ruleset::new(Table::new(Family::Inet, "weft"));
        let mut table = TableSync::default();
        assert!(!table.is_untouched(&netns));
        table.sync(&netns, rules.clone()).await.unwrap();
        assert!(table.is_untouched(&netns));
        remove(&netns, rules.table.clone()).await.unwrap();
        assert!(!table.is_untouched(&netns));
        assert_eq!(table.sync(&netns, rules).await.unwrap(), TableChange::Whole);
        assert!(table.is_untouched(&netns));
    }
}

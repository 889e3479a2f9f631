//! Compares a directory with its manifest, and writes the differences to a stream.

use crate::blocks::{self, CHUNK, Change, WINDOW};
use crate::manifest::{Entry, Header, Manifest, readable};
use crate::stream::{Key, Kind, Meta, Op, Verb, Xattr, failed, path_of};
use crate::survey::Listing;
use crate::walk::{Leaf, Visitor, ctime, walk, xattrs};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::iter::Peekable;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

/// Prefix of the extended attributes that overlayfs interprets.
const OVERLAY: &str = "trusted.overlay.";
/// Longest path in a reference. ext4 keeps all extended attributes of a file in one block.
const MAX_REFERENCE: usize = 1024;

/// How a pass treats files. Times are in nanoseconds of Unix time.
#[derive(Clone, Debug, Default)]
pub struct Pass {
    /// Files that were last changed before this time are not read again until they change. It must
    /// be earlier than `mapped` was listed, by more than a tick of the file system's clock.
    pub settled_before: Option<i64>,
    /// See [`crate::mapped_inodes`].
    pub mapped: BTreeSet<u64>,
    /// Reads every file, whatever its times say.
    pub distrust: bool,
    /// Makes the copy a layer for overlayfs, to be mounted over the source. Settled files that were
    /// last changed before this time take no room: they are references to the source's.
    pub referenced_before: Option<i64>,
}

/// What a pass found.
#[derive(Clone, Copy, Debug, Default)]
pub struct PassStats {
    /// What the copy has after the pass.
    pub listing: Listing,
    /// Number of changes.
    pub changes: u64,
    /// Bytes of content in them.
    pub sent: u64,
    /// Number of references in the copy.
    pub references: u64,
    /// Number of referenced files that were changed or removed since the last pass.
    pub broken_references: u64,
}

/// A directory, and what a copy of it has.
#[derive(Debug)]
pub struct Source {
    root: PathBuf,
    manifest: Manifest,
    manifest_dir: PathBuf,
}

impl Source {
    /// Opens the manifest in `manifest_dir`.
    ///
    /// # Errors
    /// It can neither be opened nor replaced.
    pub fn open(root: &Path, manifest_dir: &Path) -> io::Result<Self> {
        let manifest = Manifest::open(manifest_dir)?;
        Ok(Source { root: root.to_owned(), manifest, manifest_dir: manifest_dir.to_owned() })
    }

    /// Starts over, with a copy that is empty.
    ///
    /// # Errors
    /// The disk failed.
    pub fn reset(self) -> io::Result<Self> {
        drop(self.manifest);
        fs::remove_dir_all(&self.manifest_dir)?;
        Source::open(&self.root, &self.manifest_dir)
    }

    /// Returns the header that was last stored.
    pub fn header(&self) -> Header {
        self.manifest.header()
    }

    /// Stores the header, and syncs the manifest.
    ///
    /// # Errors
    /// The disk failed.
    pub fn set_header(&self, header: &Header) -> io::Result<()> {
        self.manifest.set_header(header)
    }

    /// Writes the manifest to a stream, for [`Source::import`].
    ///
    /// # Errors
    /// The disk or the stream failed.
    pub fn export(&self, out: &mut dyn Write) -> io::Result<()> {
        for pair in self.manifest.export() {
            let (key, value) = pair.map_err(readable)?;
            Op::new(Verb::Describe, &key).write(&value, out)?;
        }
        Op::default().write(&[], out)
    }

    /// Fills an empty manifest with what a copy says that it has.
    ///
    /// # Errors
    /// The disk or the stream failed.
    pub fn import(&self, input: &mut dyn Read) -> io::Result<()> {
        let mut data = Vec::new();
        while let Some(op) = Op::read(input, &mut data)? {
            self.manifest.import(&op.key, &data)?;
        }
        Ok(())
    }

    /// Writes a pass that empties the files of the copy other than references, which gives their room
    /// back. The next pass fills them again.
    ///
    /// # Errors
    /// The disk or `out` failed. The manifest is then of no use.
    pub fn empty_files(&self, out: &mut dyn Write) -> io::Result<()> {
        for known in self.manifest.entries() {
            let (key, entry) = known?;
            if entry.meta.kind() == Kind::File && entry.meta.size > 0 && !entry.referenced {
                Op::new(Verb::Open, &key).write(&[], out)?;
                self.manifest.remove_hashes(&key, 1)?;
                let meta = Meta { size: 0, ..entry.meta };
                self.manifest.put(&key, &Entry { meta, ..Entry::default() })?;
            }
        }
        Op::default().write(&[], out)
    }

    /// Writes one pass. `progress` is told how many bytes were read, and can end the pass.
    ///
    /// # Errors
    /// A file cannot be read, or `out` or `progress` failed. The manifest is then of no use.
    pub fn pass(
        &self,
        pass: &Pass,
        out: &mut dyn Write,
        progress: &mut dyn FnMut(u64) -> io::Result<()>,
    ) -> io::Result<PassStats> {
        let known: Known = Box::new(self.manifest.entries());
        let mut scan = Scan {
            manifest: &self.manifest,
            known: known.peekable(),
            pass,
            out,
            progress,
            stats: PassStats::default(),
            buffer: vec![0; WINDOW],
        };
        walk(&self.root, &mut scan)?;
        Op::default().write(&[], scan.out)?;
        Ok(scan.stats)
    }
}

type Known = Box<dyn Iterator<Item = io::Result<(Key, Entry)>>>;

/// Merges the walk with the manifest, which are in the same order.
struct Scan<'a> {
    manifest: &'a Manifest,
    known: Peekable<Known>,
    pass: &'a Pass,
    out: &'a mut dyn Write,
    progress: &'a mut dyn FnMut(u64) -> io::Result<()>,
    stats: PassStats,
    buffer: Vec<u8>,
}

impl Scan<'_> {
    fn send(&mut self, op: Op) -> io::Result<()> {
        self.stats.changes += 1;
        op.write(&[], self.out)
    }

    fn next_known(&mut self, wanted: impl Fn(&[u8]) -> bool) -> io::Result<Option<(Key, Entry)>> {
        self.known.next_if(|next| next.as_ref().map_or(true, |(key, _)| wanted(key))).transpose()
    }

    /// Removes the next entries of the manifest, which the walk has passed without finding them.
    fn remove_while(&mut self, is_gone: impl Fn(&[u8]) -> bool) -> io::Result<()> {
        while let Some((key, entry)) = self.next_known(&is_gone)? {
            self.remove(&key, &entry)?;
        }
        Ok(())
    }

    fn remove(&mut self, key: &[u8], entry: &Entry) -> io::Result<()> {
        self.forget_content(key, entry)?;
        self.manifest.remove(key)?;
        self.send(Op::new(Verb::Remove, key))
    }

    fn forget_content(&mut self, key: &[u8], entry: &Entry) -> io::Result<()> {
        self.stats.broken_references += u64::from(entry.referenced);
        if entry.meta.size > CHUNK { self.manifest.remove_hashes(key, 1) } else { Ok(()) }
    }

    /// Returns the entry of a name if it was of the same kind.
    fn take(&mut self, key: &[u8], kind: Kind) -> io::Result<Option<Entry>> {
        (self.progress)(0)?;
        self.remove_while(|known| known < key)?;
        match self.next_known(|known| known == key)? {
            Some((_, entry)) if entry.meta.kind() != kind => {
                self.remove(key, &entry).map(|()| None)
            }
            found => Ok(found.map(|(_, entry)| entry)),
        }
    }

    fn xattrs(&self, key: &[u8], file: impl std::os::fd::AsFd) -> io::Result<Vec<Xattr>> {
        let mut found =
            xattrs(file).map_err(|errno| failed("read the attributes of", key, errno))?;
        if self.pass.referenced_before.is_some() {
            found.retain(|xattr| !xattr.name.starts_with(OVERLAY.as_bytes()));
        }
        Ok(found)
    }

    /// Returns false if the file has vanished.
    fn file(&mut self, leaf: &Leaf<'_>, old: Option<Entry>) -> io::Result<bool> {
        let (key, inode, ctime) = (leaf.key, leaf.stat.st_ino, ctime(leaf.stat));
        let is_before = |time: Option<i64>| time.is_some_and(|time| ctime < time);
        let settled = is_before(self.pass.settled_before) && !self.pass.mapped.contains(&inode);
        let referenced = settled
            && is_before(self.pass.referenced_before)
            && leaf.meta.size > 0
            && key.len() <= MAX_REFERENCE;
        let unchanged = old.as_ref().is_some_and(|old| {
            old.settled && (old.inode, old.ctime, old.meta.size) == (inode, ctime, leaf.meta.size)
        });
        if let Some(old) = old.as_ref().filter(|_| unchanged && !self.pass.distrust)
            && (old.referenced || !referenced)
        {
            self.stats.references += u64::from(old.referenced);
            return Ok(true);
        }
        let Some(file) = leaf.open()? else {
            return old.map_or(Ok(()), |old| self.remove(key, &old)).map(|()| false);
        };
        let mut meta = Meta { xattrs: self.xattrs(key, &file)?, ..leaf.meta.clone() };
        let changes = self.stats.changes;
        let known = match &old {
            None => self.send(Op::new(Verb::Create, key).with(meta.clone())).map(|()| &[][..])?,
            // Emptied rather than replaced, because it may have other names.
            Some(old) if old.referenced || referenced => {
                self.forget_content(key, old)?;
                self.send(Op::new(Verb::Open, key)).map(|()| &[][..])?
            }
            Some(old) => old.hashes.as_slice(),
        };
        let mut open = Some(Op::new(Verb::Open, key).at(meta.size, 0));
        let hashes = if referenced {
            blocks::next_data(&file, 0).map_err(|error| failed("read", key, error))?;
            meta.xattrs
                .extend([overlay("metacopy", Vec::new()), overlay("redirect", path_of(key))]);
            self.stats.references += 1;
            Vec::new()
        } else {
            self.content(key, &file, meta.size, known, &mut open)?
        };
        if old.as_ref().is_some_and(|old| old.meta.size > meta.size.max(CHUNK)) {
            self.manifest.remove_hashes(key, meta.size.div_ceil(CHUNK).max(1))?;
        }
        if self.stats.changes > changes || old.as_ref().is_none_or(|old| old.meta != meta) {
            open.map_or(Ok(()), |open| self.send(open))?;
            self.send(Op::new(Verb::SetMeta, key).with(meta.clone()))?;
        }
        let new = Entry { meta, inode, ctime, settled, referenced, hashes };
        if old.as_ref() != Some(&new) {
            self.manifest.put(key, &new)?;
        }
        Ok(true)
    }

    /// Sends the blocks that differ, after `open`. Returns the hashes of the first chunk.
    fn content(
        &mut self,
        key: &[u8],
        file: &File,
        size: u64,
        first: &[u8],
        open: &mut Option<Op>,
    ) -> io::Result<Vec<u8>> {
        let unreadable = |error| failed("read", key, error);
        let mut kept = Vec::new();
        for chunk in 0..size.div_ceil(CHUNK) {
            let (start, end) = (chunk * CHUNK, size.min((chunk + 1) * CHUNK));
            let old = if chunk == 0 { first.to_vec() } else { self.manifest.hashes(key, chunk)? };
            let data = blocks::next_data(file, start).map_err(unreadable)?;
            let is_hole = data.is_none_or(|data| data >= end) && old.iter().all(|byte| *byte == 0);
            let mut new = Vec::new();
            for offset in (start..end).step_by(WINDOW).filter(|_| !is_hole) {
                let length = usize::try_from(end - offset).map_or(WINDOW, |rest| rest.min(WINDOW));
                let window = &mut self.buffer[..length];
                blocks::read(file, offset, window).map_err(unreadable)?;
                (self.progress)(length as u64)?;
                for change in blocks::compare(offset, window, &old, &mut new) {
                    open.take().map_or(Ok(()), |open| open.write(&[], self.out))?;
                    let (op, data) = match change {
                        Change::Data(at, data) => (Op::new(Verb::Write, &[]).at(at, 0), data),
                        Change::Hole(at) => {
                            (Op::new(Verb::Punch, &[]).at(at.start, at.end), &[][..])
                        }
                    };
                    self.stats.changes += 1;
                    self.stats.sent += data.len() as u64;
                    op.write(data, self.out)?;
                }
            }
            if chunk == 0 {
                kept = new;
            } else if new != old {
                self.manifest.put_hashes(key, chunk, &new)?;
            }
        }
        Ok(kept)
    }
}

impl Visitor for Scan<'_> {
    /// The directory's metadata, and the number of changes up to which the copy has that.
    type Open = (Meta, Option<u64>);

    fn enter(&mut self, key: &[u8], dir: &OwnedFd, mut meta: Meta) -> io::Result<Self::Open> {
        self.stats.listing.add(key, &meta);
        meta.xattrs = self.xattrs(key, dir)?;
        if key.is_empty() && self.pass.referenced_before.is_some() {
            meta.xattrs.push(overlay("opaque", b"y".to_vec()));
        }
        let old = self.take(key, Kind::Directory)?;
        if old.is_none() && !key.is_empty() {
            self.send(Op::new(Verb::Create, key).with(meta.clone()))?;
        }
        let is_known = old.is_some_and(|old| old.meta == meta);
        if !is_known {
            self.manifest.put(key, &Entry { meta: meta.clone(), ..Entry::default() })?;
        }
        Ok((meta, is_known.then_some(self.stats.changes)))
    }

    fn leave(&mut self, key: &[u8], (meta, known_at): Self::Open) -> io::Result<()> {
        let below = [key, &[0]].concat();
        self.remove_while(|known| known.starts_with(&below))?;
        // Last, because changes in the directory change its times.
        if known_at == Some(self.stats.changes) {
            return Ok(());
        }
        self.send(Op::new(Verb::SetMeta, key).with(meta))
    }

    fn leaf(&mut self, leaf: Leaf<'_>) -> io::Result<bool> {
        let old = self.take(leaf.key, leaf.meta.kind())?;
        if leaf.meta.kind() == Kind::File {
            if !self.file(&leaf, old)? {
                return Ok(false);
            }
        } else if old.is_none_or(|old| old.meta != leaf.meta) {
            self.send(Op::new(Verb::Create, leaf.key).with(leaf.meta.clone()))?;
            self.manifest.put(leaf.key, &Entry { meta: leaf.meta.clone(), ..Entry::default() })?;
        }
        self.stats.listing.add(leaf.key, &leaf.meta);
        Ok(true)
    }
}

fn overlay(name: &str, value: Vec<u8>) -> Xattr {
    Xattr { name: format!("{OVERLAY}{name}").into_bytes(), value }
}

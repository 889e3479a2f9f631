//! A file or a directory in memory, and its form as a tar archive. The same files always give
//! the same bytes, so the archive has no times, and owners only where they decide who may read.

use crate::data_paths::DataPaths;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use std::collections::BTreeMap;
use std::io;
use std::io::{BufRead, Read, Write};
use std::path::{Component, Path, PathBuf};
use tar::{Archive, Builder, EntryType, Header};
use weft_proto::convert::MAX_SECRET_OR_CONFIG_BYTES;

/// Maximum size of all files of a tree, in bytes. Clients and nodes keep it in memory.
pub const MAX_TREE_BYTES: u64 = 512 << 20;

/// How large a tree may be.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    /// Size of all files.
    pub(crate) bytes: u64,
    /// Number of files, directories and links below the root.
    pub(crate) items: usize,
    /// Size of the archive, in which an item has a header, padding, and up to two long names.
    pub(crate) archive_bytes: u64,
}

/// Those of any tree.
pub(crate) const LARGEST: Limits = Limits {
    bytes: MAX_TREE_BYTES,
    items: 100_000,
    archive_bytes: MAX_TREE_BYTES + 100_000 * (2 << 10),
};
/// Those of a compressed archive, so that a small secret cannot take much of a manager's memory.
const COMPRESSED: Limits =
    Limits { bytes: 8 << 20, items: 2_000, archive_bytes: (8 << 20) + 2_000 * (12 << 10) };

/// Bytes that are allocated for a file before they have arrived.
const MAX_RESERVED_BYTES: u64 = 1 << 20;
/// Name of the root in the archive, where it may be a file.
const ROOT: &str = "root";
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// UID and GID.
pub type Owner = (u32, u32);

/// Items by their path below the root, whose own path is empty. Parents sort before their children.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tree(pub BTreeMap<PathBuf, Item>);

/// A file, directory or link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// What it is.
    pub kind: ItemKind,
    /// Permissions.
    pub mode: u32,
    /// Its owner if it is private; otherwise root.
    pub owner: Owner,
}

/// The content of an item.
#[derive(Clone, PartialEq, Eq)]
pub enum ItemKind {
    /// A directory.
    Directory,
    /// A regular file.
    File(Vec<u8>),
    /// A symbolic link to something else in the tree.
    Link(PathBuf),
}

impl std::fmt::Debug for ItemKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Directory => f.write_str("Directory"),
            // It may be a secret.
            Self::File(bytes) => write!(f, "File({} bytes)", bytes.len()),
            Self::Link(target) => write!(f, "Link({target:?})"),
        }
    }
}

impl Item {
    /// An item that everyone may read.
    pub fn public(kind: ItemKind) -> Self {
        let mode = if matches!(kind, ItemKind::File(_)) { 0o644 } else { 0o755 };
        Item { kind, mode, owner: (0, 0) }
    }

    /// Checks whether other users than its owner and group are kept from reading it.
    pub fn is_private(&self) -> bool {
        self.mode & 0o004 == 0
    }
}

impl Tree {
    /// A tree that has only a root.
    pub fn of(root: Item) -> Self {
        Tree([(PathBuf::new(), root)].into())
    }

    /// Checks whether its root is a file.
    pub fn is_file(&self) -> bool {
        self.0.get(Path::new("")).is_some_and(|root| matches!(root.kind, ItemKind::File(_)))
    }

    /// Checks whether it is an empty file or an empty directory.
    pub fn is_blank(&self) -> bool {
        self.0.len() <= 1 && self.files().all(|(_, bytes)| bytes.is_empty())
    }

    /// Lists its regular files.
    pub fn files(&self) -> impl Iterator<Item = (&Path, &[u8])> {
        self.0.iter().filter_map(|(path, item)| match &item.kind {
            ItemKind::File(bytes) => Some((path.as_path(), bytes.as_slice())),
            ItemKind::Directory | ItemKind::Link(_) => None,
        })
    }

    /// Returns the size of all files in bytes.
    pub fn size(&self) -> u64 {
        self.files().map(|(_, bytes)| bytes.len() as u64).sum()
    }

    /// Packs it. It is compressed only if it would not fit into a config otherwise, since another
    /// release may compress to other bytes.
    ///
    /// # Errors
    /// A name cannot be stored.
    pub fn pack(&self) -> io::Result<Vec<u8>> {
        self.pack_with_data(&DataPaths::default())
    }

    /// Like [`Self::pack`], with the paths that are data.
    ///
    /// # Errors
    /// A name cannot be stored.
    pub fn pack_with_data(&self, data: &DataPaths) -> io::Result<Vec<u8>> {
        let plain = Self::append_archive(&self.0, data, Vec::new())?;
        if plain.len() <= MAX_SECRET_OR_CONFIG_BYTES {
            return Ok(plain);
        }
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&plain)?;
        encoder.finish()
    }

    /// Like [`Self::pack_with_data`]; `None` if it does not fit into a secret or config.
    ///
    /// # Errors
    /// A name cannot be stored.
    pub fn pack_if_small(&self, data: &DataPaths) -> io::Result<Option<Vec<u8>>> {
        let items = self.0.len().saturating_sub(1);
        if items > COMPRESSED.items || self.size() > COMPRESSED.bytes {
            return Ok(None);
        }
        let archive = self.pack_with_data(data)?;
        Ok((archive.len() <= MAX_SECRET_OR_CONFIG_BYTES).then_some(archive))
    }

    /// Appends the uncompressed archive of some items of a tree to `output`.
    ///
    /// # Errors
    /// A name cannot be stored.
    pub fn append_archive<'a>(
        items: impl IntoIterator<Item = (&'a PathBuf, &'a Item)>,
        data: &DataPaths,
        output: Vec<u8>,
    ) -> io::Result<Vec<u8>> {
        let mut archive = Builder::new(output);
        for (path, item) in items {
            let path: PathBuf = Path::new(ROOT).components().chain(path.components()).collect();
            let (kind, bytes) = match &item.kind {
                ItemKind::Directory => (EntryType::Directory, &[][..]),
                ItemKind::File(bytes) => (EntryType::Regular, bytes.as_slice()),
                ItemKind::Link(_) => (EntryType::Symlink, &[][..]),
            };
            let mut header = Header::new_gnu();
            header.set_entry_type(kind);
            header.set_mode(item.mode);
            header.set_uid(item.owner.0.into());
            header.set_gid(item.owner.1.into());
            header.set_size(bytes.len() as u64);
            match &item.kind {
                ItemKind::Link(target) => archive.append_link(&mut header, path, target)?,
                ItemKind::Directory | ItemKind::File(_) => {
                    archive.append_data(&mut header, path, bytes)?
                }
            }
        }
        let mut plain = archive.into_inner()?;
        data.append_to(&mut plain);
        Ok(plain)
    }

    /// Reads an archive, which any user may have written.
    ///
    /// # Errors
    /// It is invalid or too large, or something in it leads outside.
    pub fn unpack(bytes: &[u8]) -> io::Result<Self> {
        Self::unpack_with_data(bytes).map(|(tree, _)| tree)
    }

    /// Like [`Self::unpack`], with the paths that are data.
    ///
    /// # Errors
    /// It is invalid or too large, or something in it leads outside.
    pub fn unpack_with_data(bytes: &[u8]) -> io::Result<(Self, DataPaths)> {
        Self::read(bytes)
    }

    /// Like [`Self::unpack_with_data`], from a stream.
    ///
    /// # Errors
    /// It cannot be read, is invalid or too large, or something in it leads outside.
    pub fn read(archive: impl BufRead) -> io::Result<(Self, DataPaths)> {
        let mut tree = Tree::default();
        let data = read_items(archive, |path, item| {
            tree.0.insert(path, item);
            Ok(())
        })?;
        Ok((tree, data))
    }
}

/// Reads an archive, which any user may have written, with one file in memory at a time. `visit` gets each
/// path once, and only after the directory that it is in.
///
/// # Errors
/// It cannot be read, is invalid or too large, something in it leads outside, or `visit` has failed.
pub fn read_items(
    mut archive: impl BufRead,
    mut visit: impl FnMut(PathBuf, Item) -> io::Result<()>,
) -> io::Result<DataPaths> {
    let is_compressed = archive.fill_buf()?.starts_with(&GZIP_MAGIC);
    let limits = if is_compressed { COMPRESSED } else { LARGEST };
    let plain: Box<dyn Read + '_> =
        if is_compressed { Box::new(GzDecoder::new(archive)) } else { Box::new(archive) };
    let (mut known, mut size) = (BTreeMap::new(), 0_u64);
    let mut archive = Archive::new(plain.take(limits.archive_bytes));
    for entry in archive.entries()? {
        let mut entry = entry?;
        size = size.saturating_add(entry.size());
        if size > limits.bytes || known.len() > limits.items {
            return Err(invalid("it is too large"));
        }
        let path = new_path(&known, &entry.path()?).ok_or_else(|| invalid("a path is invalid"))?;
        let kind = entry.header().entry_type();
        let kind = if kind.is_dir() {
            ItemKind::Directory
        } else if kind.is_file() {
            let reserved = usize::try_from(entry.size().min(MAX_RESERVED_BYTES));
            let mut bytes = Vec::with_capacity(reserved.unwrap_or_default());
            entry.read_to_end(&mut bytes)?;
            ItemKind::File(bytes)
        } else {
            let target =
                entry.link_name()?.filter(|to| kind.is_symlink() && stays_inside(&path, to));
            ItemKind::Link(target.ok_or_else(|| invalid("a link is invalid"))?.into_owned())
        };
        let header = entry.header();
        let id = |id: u64| u32::try_from(id).map_err(|_| invalid("an owner is invalid"));
        let owner = (id(header.uid()?)?, id(header.gid()?)?);
        known.insert(path.clone(), kind == ItemKind::Directory);
        visit(path, Item { kind, mode: header.mode()? & 0o777, owner })?;
    }
    if known.is_empty() {
        return Err(invalid("it is empty"));
    }
    let mut rest = Vec::new();
    archive.into_inner().read_to_end(&mut rest)?;
    DataPaths::read(&rest)
}

/// Returns the path of an archive's entry, if it is new and its parent is a directory. `known` tells for
/// each earlier entry whether it is one.
fn new_path(known: &BTreeMap<PathBuf, bool>, name: &Path) -> Option<PathBuf> {
    let path = name.strip_prefix(ROOT).ok()?;
    let valid = path.components().all(|part| matches!(part, Component::Normal(_)))
        && !known.contains_key(path)
        && path.parent().is_none_or(|parent| known.get(parent) == Some(&true));
    valid.then(|| path.components().collect())
}

/// Checks whether the link at `path` leads to something in its tree. A `..` after a name is refused,
/// since that name may be another link.
pub(crate) fn stays_inside(path: &Path, target: &Path) -> bool {
    let parts = || target.components().filter(|part| *part != Component::CurDir);
    let up = parts().take_while(|part| *part == Component::ParentDir).count();
    up < path.components().count()
        && parts().skip(up).all(|part| matches!(part, Component::Normal(_)))
}

pub(crate) fn invalid(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("invalid file tree: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directory(items: Vec<(&str, ItemKind)>) -> Tree {
        let mut tree = Tree::of(Item::public(ItemKind::Directory));
        tree.0.extend(items.into_iter().map(|(path, kind)| (path.into(), Item::public(kind))));
        tree
    }

    #[test]
    fn a_tree_survives_packing_with_and_without_compression() {
        let long = "n".repeat(200);
        for size in [0, 3, 2 << 20] {
            let tree = directory(vec![
                ("a b\n\u{e4}", ItemKind::Directory),
                ("a b\n\u{e4}/up", ItemKind::Link(Path::new("..").join(&long))),
                (&long, ItemKind::File(vec![7; size])),
            ]);
            let packed = tree.pack().unwrap();
            assert!(packed.len() <= MAX_SECRET_OR_CONFIG_BYTES);
            assert_eq!(Tree::unpack(&packed).unwrap(), tree);
        }
        let key = Tree::of(Item { kind: ItemKind::File(vec![1]), mode: 0o600, owner: (999, 7) });
        assert_eq!(Tree::unpack(&key.pack().unwrap()).unwrap(), key);
    }

    #[test]
    fn a_tree_is_small_only_if_its_compressed_archive_can_be_read() {
        let file = |size| directory(vec![("a", ItemKind::File(vec![0; size]))]);
        let packed = |tree: &Tree| tree.pack_if_small(&DataPaths::default()).unwrap();
        assert_eq!(packed(&file(3)), Some(file(3).pack().unwrap()));
        assert_eq!(packed(&file((8 << 20) + 1)), None);
        let mut many = directory(Vec::new());
        let directories = (0..COMPRESSED.items).map(|number| PathBuf::from(number.to_string()));
        many.0.extend(directories.map(|path| (path, Item::public(ItemKind::Directory))));
        assert_eq!(Tree::unpack(&packed(&many).unwrap()).unwrap(), many);
        many.0.insert("one more".into(), Item::public(ItemKind::Directory));
        assert_eq!(packed(&many), None);
    }

    #[test]
    fn an_archive_that_leads_outside_or_expands_too_far_is_refused() {
        let link = |to: &str| ItemKind::Link(to.into());
        for items in [
            vec![("l", link("/etc"))],
            vec![("l", link("../x"))],
            vec![("here", link(".")), ("l", link("here/.."))],
            vec![("l", link(".")), ("l/through", ItemKind::File(Vec::new()))],
            vec![("large", ItemKind::File(vec![0; (8 << 20) + 1]))],
        ] {
            let tree = directory(items);
            assert!(Tree::unpack(&tree.pack().unwrap()).is_err(), "{tree:?}");
        }
        assert!(Tree::unpack(b"some text").is_err());
    }
}

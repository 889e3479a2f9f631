//! Cuts a tree that does not fit into a secret into [packs](weft_proto::packs), and joins those again.
//!
//! The content decides where a pack ends, so a change to the tree leaves the packs before and after it
//! as they are. Nothing is compressed: an unchanged tree must give the same packs with every release,
//! and a client computes all of them for each deployment.

use crate::outline::Outline;
use crate::tree::{LARGEST, Tree};
use rayon::prelude::*;
use std::collections::BTreeMap;
use std::io::{BufRead, Cursor, Read};
use std::ops::Range;
use std::sync::Arc;
use std::{fmt, io, iter, vec};
use weft_proto::object::Blob;
use weft_proto::packs::{MAX_PACK_CONTENT, Pack, PackList, Salt};
use weft_proto::spec::Digest;

/// Minimum bytes of content in a pack, except for the last. The list of the largest tree then fits into
/// a secret. Changing this or the next two constants makes every deployment send its trees anew.
const MIN_PACK_CONTENT: usize = 128 << 10;
/// A pack ends where this many bits of the rolling hash are zero: on average 128 KiB after the minimum.
const BOUNDARY_BITS: u32 = 17;
const TAR_BLOCK_BYTES: usize = 512;
/// A random number for each byte, from SplitMix64, for the rolling hash of FastCDC.
static GEAR: [u64; 256] = {
    let (mut table, mut index, mut state) = ([0; 256], 0, 0_u64);
    while index < 256 {
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        table[index] = mixed ^ (mixed >> 31);
        index += 1;
    }
    table
};

/// The outline and the archive of a tree. Clones share them.
#[derive(Clone, PartialEq, Eq)]
pub struct LargeTree {
    is_file: bool,
    bytes: Arc<Vec<u8>>,
    /// Where the outline ends, and the archive begins.
    middle: usize,
}

impl LargeTree {
    /// Prepares a tree for [`Self::cut`].
    ///
    /// # Errors
    /// A name cannot be stored, or the names take too much space.
    pub fn new(tree: &Tree, outline: &Outline) -> io::Result<Self> {
        let mut bytes = outline.encode()?;
        let middle = bytes.len();
        // Growing would copy it. An item has a header, and its content is padded.
        let size = usize::try_from(tree.size()).unwrap_or_default();
        bytes.reserve(size + (tree.0.len() + 1) * 2 * TAR_BLOCK_BYTES);
        let bytes = Tree::append_archive(&tree.0, &outline.data, bytes)?;
        if (bytes.len() - middle) as u64 > LARGEST.archive_bytes {
            return Err(io::Error::other("its paths are too long"));
        }
        Ok(LargeTree { is_file: tree.is_file(), bytes: Arc::new(bytes), middle })
    }

    /// Computes its packs.
    ///
    /// # Errors
    /// They cannot be encrypted.
    pub fn cut(self, salt: &Salt) -> io::Result<Packs> {
        let mut places = BTreeMap::new();
        let mut cut = |part: Range<usize>| -> io::Result<Vec<Pack>> {
            let describe = |place: Range<usize>| {
                Pack::of(salt, &self.bytes[place.clone()]).map(|pack| (pack, place))
            };
            let found = self.places_in(part).par_bridge().map(describe);
            let mut found = found.collect::<io::Result<Vec<_>>>()?;
            found.sort_by_key(|(_, place)| place.start);
            let packs = found.iter().map(|(pack, _)| *pack).collect();
            places.extend(found.into_iter().map(|it| (it.0.blob().digest, it)));
            Ok(packs)
        };
        let (outline, archive) = (cut(0..self.middle)?, cut(self.middle..self.bytes.len())?);
        let list = PackList { is_file: self.is_file, salt: *salt, outline, archive };
        Ok(Packs { list, tree: self, places })
    }

    /// Lists where the packs of a part of the bytes are.
    fn places_in(&self, mut rest: Range<usize>) -> impl Iterator<Item = Range<usize>> + Send {
        iter::from_fn(move || {
            let place = rest.start..rest.start + first_length(&self.bytes[rest.clone()]);
            rest.start = place.end;
            (!place.is_empty()).then_some(place)
        })
    }
}

impl fmt::Debug for LargeTree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // It may be a secret.
        write!(f, "LargeTree({} bytes)", self.bytes.len())
    }
}

/// Returns how many of these bytes the next pack gets.
fn first_length(bytes: &[u8]) -> usize {
    let (mut length, end) = (MIN_PACK_CONTENT, bytes.len().min(MAX_PACK_CONTENT));
    let mut hash = 0_u64;
    while length < end {
        hash = (hash << 1).wrapping_add(GEAR[bytes[length] as usize]);
        length += 1;
        if hash >> (u64::BITS - BOUNDARY_BITS) == 0 {
            return length;
        }
    }
    end
}

/// The packs of a tree.
#[derive(Debug)]
pub struct Packs {
    /// What its secret gets.
    pub list: PackList,
    tree: LargeTree,
    places: BTreeMap<Digest, (Pack, Range<usize>)>,
}

impl Packs {
    /// Lists them, each once.
    pub fn blobs(&self) -> impl Iterator<Item = Blob> {
        self.places.values().map(|(pack, _)| pack.blob())
    }

    /// Returns the bytes that the managers store for one.
    ///
    /// # Errors
    /// It is none of these packs, or cannot be encrypted.
    pub fn sealed(&self, digest: &Digest) -> io::Result<Vec<u8>> {
        let (pack, place) = self.places.get(digest).ok_or(io::ErrorKind::NotFound)?;
        pack.seal(&self.tree.bytes[place.clone()])
    }
}

/// Reads the content of packs, with one of them in memory at a time. `read` returns a pack as it is stored.
pub fn join(packs: Vec<Pack>, read: impl FnMut(&Blob) -> io::Result<Vec<u8>>) -> impl BufRead {
    Joined { packs: packs.into_iter(), read, content: Cursor::default() }
}

struct Joined<F> {
    packs: vec::IntoIter<Pack>,
    read: F,
    content: Cursor<Vec<u8>>,
}

impl<F: FnMut(&Blob) -> io::Result<Vec<u8>>> BufRead for Joined<F> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.content.fill_buf()?.is_empty() {
            let Some(pack) = self.packs.next() else { break };
            self.content = Cursor::new(pack.open((self.read)(&pack.blob())?)?);
        }
        self.content.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        self.content.consume(amount);
    }
}

impl<F: FnMut(&Blob) -> io::Result<Vec<u8>>> Read for Joined<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.fill_buf()?;
        self.content.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outline::MAX_OUTLINE_BYTES;
    use crate::{DataPaths, Item, ItemKind};
    use std::collections::BTreeSet;
    use std::path::PathBuf;
    use weft_proto::packs::MAX_PACKS;

    /// Bytes that look random, and depend only on the seed.
    fn noise(seed: u64, length: usize) -> Vec<u8> {
        let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005) ^ 1);
        let states = std::iter::successors(Some(seed + 2), next).skip(3);
        let words = states.map(|state| (state ^ (state >> 32)).to_be_bytes());
        words.take(length / 8).collect::<Vec<_>>().concat()
    }

    /// 8 MB in 400 files.
    fn site() -> Tree {
        let mut tree = Tree::of(Item::public(ItemKind::Directory));
        for number in 0..400 {
            let file = Item::public(ItemKind::File(noise(number * 1_000, 20_000)));
            tree.0.insert(format!("{number:03}").into(), file);
        }
        tree
    }

    fn packs_of(tree: &Tree, data: &DataPaths) -> Packs {
        let large = LargeTree::new(tree, &Outline::of(tree, data.clone())).unwrap();
        large.cut(&Salt([1; 32])).unwrap()
    }

    #[test]
    fn a_tree_and_its_outline_are_joined_from_their_packs() {
        let (tree, data) = (site(), DataPaths([PathBuf::from("007")].into()));
        let packs = packs_of(&tree, &data);
        assert!(packs.list.archive.len() > 8, "{}", packs.list.archive.len());
        let joined = |list: &[Pack]| join(list.to_vec(), |blob| packs.sealed(&blob.digest));
        let outline = Outline::decode(joined(&packs.list.outline)).unwrap();
        assert_eq!(outline, Outline::of(&tree, data.clone()));
        assert_eq!(Tree::read(joined(&packs.list.archive)).unwrap(), (tree, data));
        assert!(Tree::read(join(packs.list.archive.clone(), |_| Ok(vec![0; 99]))).is_err());
    }

    #[test]
    fn a_new_file_changes_only_the_packs_around_it() {
        let mut tree = site();
        let before: BTreeSet<Blob> = packs_of(&tree, &DataPaths::default()).blobs().collect();
        tree.0.insert("100-new".into(), Item::public(ItemKind::File(noise(7, 3_000))));
        let after = packs_of(&tree, &DataPaths::default());
        let sent: u64 = after.blobs().filter(|it| !before.contains(it)).map(|it| it.size).sum();
        assert!((3_000..2_000_000).contains(&sent), "{sent}");
    }

    #[test]
    fn the_list_of_the_largest_tree_fits_into_a_secret() {
        let packs = (LARGEST.archive_bytes + MAX_OUTLINE_BYTES) / MIN_PACK_CONTENT as u64 + 2;
        assert!(usize::try_from(packs).unwrap() < MAX_PACKS);
    }
}

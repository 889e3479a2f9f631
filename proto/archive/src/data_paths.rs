//! Says which parts of a tree are data. A deployment gives those only to a volume that has no data
//! yet, and never changes or removes them.

use crate::tree::{LARGEST, invalid};
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Begins the list. That follows the end of the tar archive, where releases up to 0.6.0 stop reading.
const MAGIC: &[u8] = b"weft-data-paths\0";
/// Maximum length of the list, which also has paths of earlier trees.
pub(crate) const MAX_PATHS: usize = 2 * LARGEST.items;

/// Paths below the root of a tree, each with all that is in it. The tree need not have them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataPaths(pub BTreeSet<PathBuf>);

impl DataPaths {
    /// Says that a whole tree is data.
    pub fn all() -> Self {
        DataPaths([PathBuf::new()].into())
    }

    /// Checks whether a path is data.
    pub fn cover(&self, path: &Path) -> bool {
        path.ancestors().any(|path| self.0.contains(path))
    }

    /// Adds them to an archive. One without data keeps its bytes, so that it restarts no task.
    pub(crate) fn append_to(&self, archive: &mut Vec<u8>) {
        if self.0.is_empty() {
            return;
        }
        archive.extend(MAGIC);
        for path in &self.0 {
            archive.extend(path.as_os_str().as_bytes());
            archive.push(0);
        }
    }

    /// Reads them from what follows the last entry of an archive.
    pub(crate) fn read(rest: &[u8]) -> io::Result<Self> {
        let padding = rest.iter().take_while(|byte| **byte == 0).count();
        let Some(list) = rest[padding..].strip_prefix(MAGIC) else { return Ok(Self::default()) };
        let list = list.strip_suffix(&[0]).ok_or_else(|| invalid("its data paths are cut off"))?;
        let paths = || list.split(|byte| *byte == 0);
        if paths().count() > MAX_PATHS {
            return Err(invalid("it has too many data paths"));
        }
        Ok(DataPaths(paths().map(|path| OsStr::from_bytes(path).into()).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Item, ItemKind, Tree};

    fn tree(size: usize) -> Tree {
        let mut tree = Tree::of(Item::public(ItemKind::Directory));
        tree.0.insert("a".into(), Item::public(ItemKind::File(vec![7; size])));
        tree
    }

    fn uploads() -> DataPaths {
        DataPaths(["a".into(), "up\nloads/2026".into()].into())
    }

    #[test]
    fn data_paths_survive_packing_with_and_without_compression() {
        for size in [0, 2 << 20] {
            for data in [DataPaths::default(), DataPaths::all(), uploads()] {
                let packed = tree(size).pack_with_data(&data).unwrap();
                assert_eq!(Tree::unpack_with_data(&packed).unwrap(), (tree(size), data));
            }
        }
    }

    #[test]
    fn a_reader_that_knows_no_data_paths_finds_the_same_entries() {
        let packed = tree(3).pack_with_data(&uploads()).unwrap();
        assert!(packed.starts_with(&tree(3).pack().unwrap()));
        let mut archive = tar::Archive::new(packed.as_slice());
        assert_eq!(archive.entries().unwrap().map(Result::unwrap).count(), 2);
    }

    #[test]
    fn a_list_that_is_cut_off_or_too_long_is_refused() {
        let mut packed = tree(3).pack_with_data(&uploads()).unwrap();
        packed.pop();
        assert!(Tree::unpack(&packed).is_err());
        let many = DataPaths((0..=MAX_PATHS).map(|n| n.to_string().into()).collect());
        assert!(Tree::unpack(&tree(3).pack_with_data(&many).unwrap()).is_err());
    }

    #[test]
    fn a_path_covers_what_is_in_it() {
        let covered = ["a", "a/b", "ab", ""].map(|path| uploads().cover(Path::new(path)));
        assert_eq!(covered, [true, true, false, false]);
        assert!(DataPaths::all().cover(Path::new("a/b")));
    }
}

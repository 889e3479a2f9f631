//! Finds the data of a writable directory: what Git ignores in it, also among the files that other
//! machines have deployed.

use std::path::{Path, PathBuf};
use weft_archive::{DataPaths, Outline, is_placeholder};

/// Git's rules for a source, and what its services have of it.
pub(super) struct Ignored<'a> {
    /// Checks a path in the source, given whether it is a directory.
    pub(super) by_git: &'a dyn Fn(&Path, bool) -> bool,
    pub(super) deployed: &'a [&'a Outline],
}

impl Ignored<'_> {
    /// Returns the data paths that go with the files of this machine.
    pub(super) fn data_paths(&self, local: &Outline) -> DataPaths {
        let mut data = DataPaths::default();
        for outline in self.deployed.iter().copied().chain([local]) {
            let files = outline.shipped_files().map(|path| (path, false));
            let directories = outline.shipped_directories().map(|path| (path, true));
            let all = files.chain(directories);
            data.0.extend(all.filter_map(|(path, is_dir)| self.outermost(path, is_dir)));
        }
        // What the last deployment has added for earlier ones stays, or repeating it would restart tasks.
        for outline in self.deployed {
            let is_absent = |path: &&PathBuf| {
                !outline.files.contains(*path) && !outline.directories.contains(*path)
            };
            for path in outline.data.0.iter().filter(is_absent) {
                data.0.extend(self.outermost(path, false).or_else(|| self.outermost(path, true)));
            }
        }
        data
    }

    /// Checks whether the services have nothing but ignored files, which nodes do not yet know as data.
    pub(super) fn is_unmarked_data(&self) -> bool {
        let files = || {
            let shipped = self.deployed.iter().flat_map(|outline| outline.shipped_files());
            shipped.filter(|path| !is_placeholder(path))
        };
        files().next().is_some() && files().all(|path| (self.by_git)(path, false))
    }

    /// Returns the outermost ignored directory that a path is in, or else the path if that is ignored.
    fn outermost(&self, path: &Path, is_dir: bool) -> Option<PathBuf> {
        let ignored = path.ancestors().take_while(|it| (self.by_git)(it, is_dir || *it != path));
        ignored.last().map(Path::to_owned)
    }
}

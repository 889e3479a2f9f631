//! Decides who besides root can open the Docker socket.
//!
//! By default those who can open the engine's socket, usually the group `docker`. They are root on
//! the node already, so no node gives anybody more than before, and a task that runs as a member of
//! that group can use either socket.

use nix::unistd::Group;
use rustix::fs::{XattrFlags, removexattr, setxattr};
use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;
use std::str::FromStr;
use std::{fs, io};

const OWNER: u32 = 0o600;
const GROUP: u32 = 0o060;
const OTHERS: u32 = 0o006;
const GROUP_SEARCH: u32 = 0o010;
const OTHERS_SEARCH: u32 = 0o001;

/// The extended attribute that holds a file's access control list.
const ACL: &str = "system.posix_acl_access";

/// The value of `--docker-group`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SocketGroup {
    /// The same as for the engine's socket.
    Auto,
    /// Only root.
    None,
    /// The group with this ID.
    Id(u32),
}

impl FromStr for SocketGroup {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match (text, text.parse()) {
            ("auto", _) => Ok(Self::Auto),
            ("none", _) => Ok(Self::None),
            // To chown, the highest number means "unchanged".
            (_, Ok(id)) if id != u32::MAX => Ok(Self::Id(id)),
            (name, _) => match Group::from_name(name) {
                Ok(Some(group)) => Ok(Self::Id(group.gid.as_raw())),
                Ok(None) => {
                    Err("no such group: create it, or give its ID, auto or none".to_owned())
                }
                Err(errno) => Err(format!("cannot look up the group: {errno}")),
            },
        }
    }
}

/// The group and the permission bits of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Access {
    pub(super) gid: u32,
    pub(super) mode: u32,
}

impl Access {
    pub(super) const ROOT: Self = Self { gid: 0, mode: OWNER };

    fn of(file: &fs::Metadata) -> Self {
        Self { gid: file.gid(), mode: file.mode() & 0o7777 }
    }

    /// Gives the socket this access, and lets the group through its directory.
    pub(super) fn apply(self, socket: &Path) -> io::Result<()> {
        let chmod = |path, mode| fs::set_permissions(path, Permissions::from_mode(mode));
        if fs::metadata(socket)?.gid() != self.gid {
            // The new group must not get the old permissions in between.
            chmod(socket, OWNER)?;
            chown(socket, None, Some(self.gid))?;
        }
        chmod(socket, self.mode)?;
        let dir = socket.parent().unwrap_or(socket);
        if self.mode & GROUP == 0 {
            // Usually there is none.
            let _ = removexattr(dir, ACL);
        } else if fs::metadata(dir)?.mode() & OTHERS_SEARCH == 0 {
            // Not by its group: if that differs, systemd gives everything in the directory to root
            // before it starts the daemon, and fails on the mounts of namespaces.
            setxattr(dir, ACL, &search_acl(self.gid), XattrFlags::empty())?;
        }
        Ok(())
    }
}

/// Encodes an ACL that gives the owner everything, and lets one group search (posix_acl_xattr.h).
fn search_acl(gid: u32) -> Vec<u8> {
    const VERSION: u32 = 2;
    const NO_ID: u32 = u32::MAX;
    // Tag, permissions and ID of the owner, its group, the named group, the mask and others.
    let entries: [(u16, u16, u32); 5] =
        [(0x01, 7, NO_ID), (0x04, 0, NO_ID), (0x08, 1, gid), (0x10, 1, NO_ID), (0x20, 0, NO_ID)];
    let mut acl = VERSION.to_le_bytes().to_vec();
    for (tag, permissions, id) in entries {
        acl.extend([tag.to_le_bytes(), permissions.to_le_bytes()].as_flattened());
        acl.extend(id.to_le_bytes());
    }
    acl
}

impl SocketGroup {
    /// Returns the access that the socket should have; `None` while the engine's is not known.
    pub(super) fn access(self, engine: Option<&Path>) -> Option<Access> {
        match self {
            Self::None => Some(Access::ROOT),
            Self::Id(gid) => Some(Access { gid, mode: OWNER | GROUP }),
            Self::Auto => {
                let engine = engine?.canonicalize().ok()?;
                let socket = fs::metadata(&engine).ok()?;
                let dirs =
                    engine.ancestors().skip(1).map(|dir| Some(Access::of(&dir.metadata().ok()?)));
                Some(like_engine(
                    socket.uid(),
                    Access::of(&socket),
                    &dirs.collect::<Option<Vec<_>>>()?,
                ))
            }
        }
    }
}

/// Admits those who can open a socket with this `owner` and access, below these directories.
fn like_engine(owner: u32, socket: Access, dirs: &[Access]) -> Access {
    // The users of a rootless engine are not root.
    if owner != 0 {
        return Access::ROOT;
    }
    let is_open = |dir: &Access| dir.mode & OTHERS_SEARCH != 0;
    let is_open_to_group = |dir: &Access| {
        if dir.gid == socket.gid { dir.mode & GROUP_SEARCH != 0 } else { is_open(dir) }
    };
    let group = if dirs.iter().all(is_open_to_group) { GROUP } else { 0 };
    let others = if dirs.iter().all(is_open) { OTHERS } else { 0 };
    match socket.mode & (group | others) {
        0 => Access::ROOT,
        bits => Access { gid: socket.gid, mode: OWNER | bits },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::CommandExt;

    fn access(gid: u32, mode: u32) -> Access {
        Access { gid, mode }
    }

    #[test]
    fn nobody_is_admitted_who_cannot_use_the_engine_as_root() {
        let (open, closed) = (access(0, 0o755), access(0, 0o700));
        for (owner, socket, dir, wanted) in [
            (0, access(110, 0o660), open, access(110, 0o660)),
            (0, access(110, 0o666), open, access(110, 0o666)),
            (0, access(110, 0o666), access(110, 0o750), access(110, 0o660)),
            (0, access(110, 0o600), open, Access::ROOT),
            (0, access(110, 0o660), closed, Access::ROOT),
            (1000, access(110, 0o660), open, Access::ROOT),
        ] {
            assert_eq!(like_engine(owner, socket, &[dir, open]), wanted, "{socket:?} in {dir:?}");
        }
        assert_eq!(SocketGroup::Auto.access(None), None);
    }

    #[test]
    fn a_group_gets_through_the_run_directory_until_it_is_taken_away() {
        let dir = tempfile::tempdir_in("/dev/shm").unwrap();
        fs::set_permissions(dir.path(), Permissions::from_mode(0o700)).unwrap();
        let socket = dir.path().join("docker.sock");
        fs::write(&socket, "").unwrap();
        let opens = |option: &str, gid| {
            option.parse::<SocketGroup>().unwrap().access(None).unwrap().apply(&socket).unwrap();
            assert_eq!(dir.path().metadata().unwrap().gid(), 0, "systemd expects its own");
            let mut open = std::process::Command::new("cat");
            open.arg(&socket).uid(65534).gid(gid).output().unwrap().status.success()
        };
        assert!(opens("4242", 4242));
        assert!(!opens("4242", 4243));
        assert!(!opens("none", 4242));
    }

    #[test]
    fn a_group_is_named_or_numbered_and_must_exist() {
        assert_eq!("root".parse(), Ok(SocketGroup::Id(0)));
        for wrong in ["no-such-group", "", "-1", "4294967295"] {
            assert!(wrong.parse::<SocketGroup>().is_err(), "{wrong}");
        }
    }
}

//! Writes link settings that only sysfs has. A mounted sysfs shows the links of the namespace in
//! which it was mounted, so a new one is mounted for each write, without a mount point.

use std::fs::File;
use std::io;
use std::io::Write;

use rustix::fs::{Mode, OFlags, openat};
use rustix::mount::{FsMountFlags, FsOpenFlags, MountAttrFlags, fsconfig_create, fsmount, fsopen};

use crate::netlink::IfName;
use crate::netns::{Netns, NetnsError, NetnsLocation};

/// Error while writing a setting.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "each variant is described by its error message")]
pub enum SysfsError {
    #[error("failed to access the settings of link {link}")]
    Enter {
        link: IfName,
        #[source]
        cause: NetnsError,
    },
    #[error("failed to set {attribute} of link {link} to {value} in {location}")]
    Write {
        link: IfName,
        attribute: &'static str,
        value: u32,
        location: NetnsLocation,
        #[source]
        cause: io::Error,
    },
}

/// Writes `/sys/class/net/<link>/<attribute>` of a link in `netns`.
///
/// # Errors
/// Fails if the link or the attribute does not exist, if the kernel rejects the value, or if
/// mounting is not permitted, as in some containers.
pub fn set(
    netns: &Netns,
    link: &IfName,
    attribute: &'static str,
    value: u32,
) -> Result<(), SysfsError> {
    netns
        .run_in(|| {
            let path = format!("class/net/{link}/{attribute}");
            let file = openat(mount()?, path, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
            File::from(file).write_all(value.to_string().as_bytes())
        })
        .map_err(|cause| SysfsError::Enter { link: link.clone(), cause })?
        .map_err(|cause| SysfsError::Write {
            link: link.clone(),
            attribute,
            value,
            location: netns.location().clone(),
            cause,
        })
}

/// Mounts the sysfs of the calling thread's namespace; it is unmounted with the handle.
fn mount() -> io::Result<rustix::fd::OwnedFd> {
    let made = fsopen("sysfs", FsOpenFlags::FSOPEN_CLOEXEC)?;
    fsconfig_create(&made)?;
    let safe = MountAttrFlags::MOUNT_ATTR_NOSUID
        | MountAttrFlags::MOUNT_ATTR_NODEV
        | MountAttrFlags::MOUNT_ATTR_NOEXEC;
    Ok(fsmount(&made, FsMountFlags::FSMOUNT_CLOEXEC, safe)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::netlink::Netlink;

    #[tokio::test]
    async fn a_setting_applies_to_the_link_in_the_given_namespace() {
        let dir = tempfile::tempdir().unwrap();
        let netns = Netns::ensure(dir.path().join("settings")).unwrap();
        let lo = IfName::new("lo").unwrap();
        set(&netns, &lo, "mtu", 1400).unwrap();
        let mtu = async |netlink: Netlink| netlink.link(&lo).await.unwrap().unwrap().mtu;
        assert_eq!(mtu(Netlink::open(&netns).unwrap()).await, 1400);
        assert_ne!(mtu(Netlink::current().unwrap()).await, 1400);
        let refused = set(&netns, &IfName::new("wg0").unwrap(), "mtu", 1400);
        assert!(matches!(refused, Err(SysfsError::Write { .. })));
        Netns::delete(dir.path().join("settings")).unwrap();
    }
}

//! Computes the capabilities of a task from its options. Pure.

use super::setup_error::SetupError;
use crate::LaunchOptions;
use rustix::thread::CapabilitySet;

/// Capabilities that root in a task keeps: Docker's default set without `MKNOD`. Docker can leave
/// that in since it also restricts devices by cgroup; here a device file created by a task would
/// give access to the host's disk.
const DEFAULT: CapabilitySet = CapabilitySet::CHOWN
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::FSETID)
    .union(CapabilitySet::FOWNER)
    .union(CapabilitySet::NET_RAW)
    .union(CapabilitySet::SETGID)
    .union(CapabilitySet::SETUID)
    .union(CapabilitySet::SETFCAP)
    .union(CapabilitySet::SETPCAP)
    .union(CapabilitySet::NET_BIND_SERVICE)
    .union(CapabilitySet::SYS_CHROOT)
    .union(CapabilitySet::KILL)
    .union(CapabilitySet::AUDIT_WRITE);

/// The capabilities of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Capabilities {
    /// The capabilities of root, which no process can exceed.
    pub(super) bounding: CapabilitySet,
    /// The capabilities of other users: only those that were added explicitly.
    pub(super) added: CapabilitySet,
}

/// Applies `--cap-add` and `--cap-drop` to the default set by Docker's rules: `ALL` in one list
/// means everything not in the other.
pub(super) fn of(options: &LaunchOptions) -> Result<Capabilities, SetupError> {
    let (add, drop) = (parse(&options.cap_add)?, parse(&options.cap_drop)?);
    let bounding = match (add, drop) {
        (Set::All, Set::All) => CapabilitySet::empty(),
        (Set::All, Set::Of(drop)) => CapabilitySet::all() - drop,
        (Set::Of(add), Set::All) => add,
        (Set::Of(add), Set::Of(drop)) => (DEFAULT - drop) | add,
    };
    let added = match add {
        Set::All => bounding,
        Set::Of(add) => add,
    };
    Ok(Capabilities { bounding, added })
}

#[derive(Clone, Copy)]
enum Set {
    All,
    Of(CapabilitySet),
}

fn parse(names: &[String]) -> Result<Set, SetupError> {
    let mut set = CapabilitySet::empty();
    for name in names {
        let upper = name.to_ascii_uppercase();
        let plain = upper.strip_prefix("CAP_").unwrap_or(&upper);
        if plain == "ALL" {
            return Ok(Set::All);
        }
        let known = CapabilitySet::from_name(plain);
        set |= known.ok_or_else(|| SetupError::NoSuchCapability(name.clone()))?;
    }
    Ok(Set::Of(set))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bounding(add: &[&str], drop: &[&str]) -> CapabilitySet {
        let words = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect();
        let options = LaunchOptions {
            cap_add: words(add),
            cap_drop: words(drop),
            ..LaunchOptions::default()
        };
        of(&options).unwrap().bounding
    }

    #[test]
    fn capabilities_are_added_and_dropped_as_docker_does() {
        assert_eq!(bounding(&[], &[]), DEFAULT);
        let admin = CapabilitySet::NET_ADMIN;
        assert_eq!(bounding(&["net_admin"], &[]), DEFAULT | admin);
        assert_eq!(bounding(&[], &["CAP_CHOWN"]), DEFAULT - CapabilitySet::CHOWN);
        assert_eq!(bounding(&["CAP_NET_ADMIN"], &["ALL"]), admin);
        assert_eq!(bounding(&["ALL"], &["NET_ADMIN"]), CapabilitySet::all() - admin);
    }

    #[test]
    fn an_unknown_capability_is_rejected() {
        let options =
            LaunchOptions { cap_add: vec!["NET_ADMIM".to_owned()], ..LaunchOptions::default() };
        assert!(
            matches!(of(&options), Err(SetupError::NoSuchCapability(name)) if name == "NET_ADMIM")
        );
    }
}

//! Drops the capabilities and privileges of a task, whichever user it runs as.

use super::capabilities::Capabilities;
use super::setup_error::{SetupError, step};
use crate::shim::user_and_groups::Account;
use nix::unistd::{Gid, Uid};
use rustix::io::Errno;
use rustix::thread::{CapabilitySet, CapabilitySets};

/// Drops all other capabilities irrevocably, and switches to the user.
pub(super) fn drop_to(account: &Account, capabilities: Capabilities) -> Result<(), SetupError> {
    rustix::thread::set_no_new_privs(true).map_err(step("cannot forbid new privileges"))?;
    rustix::thread::clear_ambient_capability_set()
        .map_err(step("cannot clear ambient capabilities"))?;
    for bit in 0..64 {
        let capability = CapabilitySet::from_bits_retain(1 << bit);
        if capabilities.bounding.contains(capability) {
            continue;
        }
        match rustix::thread::remove_capability_from_bounding_set(capability) {
            Ok(()) => {}
            Err(Errno::INVAL) => break, // beyond the last capability of this kernel
            Err(error) => return Err(step("cannot drop capabilities")(error)),
        }
    }

    let failed = || format!("cannot become user {} group {}", account.uid, account.gid);
    let groups: Vec<Gid> = account.groups.iter().copied().map(Gid::from_raw).collect();
    let (uid, gid) = (Uid::from_raw(account.uid), Gid::from_raw(account.gid));
    // Without this a user other than root would lose what was added for it.
    rustix::thread::set_keep_capabilities(true).map_err(step(failed()))?;
    nix::unistd::setgroups(&groups).map_err(step(failed()))?;
    nix::unistd::setresgid(gid, gid, gid).map_err(step(failed()))?;
    nix::unistd::setresuid(uid, uid, uid).map_err(step(failed()))?;

    let known = known_capabilities();
    let (kept, ambient) = match account.uid {
        0 => (capabilities.bounding & known, CapabilitySet::empty()),
        // The next exec keeps only ambient ones for a user other than root.
        _ => (capabilities.added & known, capabilities.added & known),
    };
    let sets = CapabilitySets { effective: kept, permitted: kept, inheritable: ambient };
    rustix::thread::set_capabilities(None, sets).map_err(step("cannot set capabilities"))?;
    for capability in ambient.iter() {
        rustix::thread::configure_capability_in_ambient_set(capability, true)
            .map_err(step("cannot raise ambient capabilities"))?;
    }
    Ok(())
}

/// Returns the capabilities that this process may have: an older kernel knows fewer, and a
/// container may have been denied some.
fn known_capabilities() -> CapabilitySet {
    let held = rustix::thread::capabilities(None);
    held.map_or(CapabilitySet::all(), |held| held.permitted)
}

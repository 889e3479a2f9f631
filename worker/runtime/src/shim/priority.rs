//! Starts tasks at a lower CPU priority than the daemon's, so that hundreds of starts do not delay
//! a manager's heartbeats.

use rustix::process::setpriority_process;
use rustix::thread::CapabilitySet;

/// The nice value of a task's processes until its command is executed: a third of the daemon's
/// share.
const WHILE_STARTING: i32 = 5;

/// Lowers the priority of this process, if it can be raised again. Best effort.
pub(super) fn lower() {
    let held = rustix::thread::capabilities(None);
    if held.is_ok_and(|held| held.effective.contains(CapabilitySet::SYS_NICE)) {
        let _ = setpriority_process(None, WHILE_STARTING);
    }
}

/// Sets the normal priority, whatever the daemon's own is. Best effort.
pub(super) fn reset() {
    let _ = setpriority_process(None, 0);
}

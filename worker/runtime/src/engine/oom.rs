//! Finds out from the kernel's log whether a container ran out of memory, as the kubelet does.
//! Podman, and Docker on cgroup v2, often do not report it, and the container's cgroup is gone when
//! its exit is known.

use nix::fcntl::OFlag;
use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Read};
use std::os::unix::fs::OpenOptionsExt;

const KERNEL_LOG: &str = "/dev/kmsg";
const MEMORY_COUNTERS: &str = "/proc/vmstat";
/// Size in bytes of the longest record. Each read returns one, and fails if it does not fit.
const RECORD_BYTES: usize = 8 << 10;

/// Returns true if the kernel's log says that the OOM killer killed a process of the container.
pub(super) fn was_killed(container: &str) -> bool {
    // Reading the log takes milliseconds, and an update may end every container with SIGKILL.
    if fs::read_to_string(MEMORY_COUNTERS).is_ok_and(|counters| has_killed_nothing(&counters)) {
        return false;
    }
    let opened =
        OpenOptions::new().read(true).custom_flags(OFlag::O_NONBLOCK.bits()).open(KERNEL_LOG);
    let Ok(mut log) = opened else {
        return false;
    };
    let mut record = [0; RECORD_BYTES];
    loop {
        match log.read(&mut record) {
            Ok(0) => return false,
            Ok(length) if is_kill(&String::from_utf8_lossy(&record[..length]), container) => {
                return true;
            }
            Ok(_) => {}
            // Records were overwritten in the meantime.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {}
            Err(_) => return false,
        }
    }
}

/// The counter includes the kills in control groups.
fn has_killed_nothing(counters: &str) -> bool {
    counters.lines().any(|line| line == "oom_kill 0")
}

fn is_kill(record: &str, container: &str) -> bool {
    let names_victim = |field: &str| field.starts_with("task_memcg=") && field.contains(container);
    record.contains("oom-kill:") && record.split(',').any(names_victim)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_is_read_unless_the_kernel_has_counted_no_kill() {
        assert!(has_killed_nothing("pgrotated 7\noom_kill 0\npgmigrate_success 0\n"));
        assert!(!has_killed_nothing("pgrotated 0\noom_kill 10\n"));
        assert!(!has_killed_nothing("pgrotated 0\n"));
    }

    #[test]
    fn only_the_victim_of_the_oom_killer_ran_out_of_memory() {
        let record = "6,9,1,-;oom-kill:constraint=CONSTRAINT_NONE,cpuset=libpod-aa11,global_oom,\
                      task_memcg=/machine.slice/libpod-bb22.scope/container,task=sh,pid=7,uid=0";
        assert!(is_kill(record, "bb22"));
        assert!(!is_kill(record, "aa11"), "it only asked for the memory");
    }
}

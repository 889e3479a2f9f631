//! Detects whether a task that does not handle its stop signal is idle.
//!
//! Default signal actions do not apply to PID 1 of a namespace, so `sleep` would use up its whole
//! grace period for nothing. But a shell that wraps a server ignores the signal in the same way,
//! and so does a server without a handler in the middle of a request.

use super::Shared;
use crate::cgroup::Group;
use crate::process::ports;
use procfs::process::Process;
use weft_proto::TaskId;

/// A sample of a task's activity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Activity {
    processes: usize,
    connections: usize,
    /// Context switches of its init process. Unchanged while that only sleeps.
    switches: u64,
}

impl Activity {
    /// Returns true if the task has neither children nor connections, and its process has slept
    /// since `before`.
    pub(super) fn is_idle(&self, before: Option<&Self>) -> bool {
        self.processes <= 1 && self.connections == 0 && before == Some(self)
    }
}

impl Shared {
    /// Samples a running task; `None` if that fails, such as when it is exiting.
    pub(super) fn activity(&self, task: TaskId, pid: u32) -> Option<Activity> {
        let processes = self.cgroups.processes(Group::Task(task)).ok()?.len();
        let own_network = self.tasks.launch(task)?.netns.is_some();
        Some(Activity {
            processes,
            connections: ports::connections(pid, own_network).ok()?,
            switches: switches(pid)?,
        })
    }
}

fn switches(pid: u32) -> Option<u64> {
    let process = Process::new(i32::try_from(pid).ok()?).ok()?;
    Some(
        process
            .tasks()
            .ok()?
            .filter_map(|thread| thread.ok()?.status().ok())
            .filter_map(|status| status.voluntary_ctxt_switches)
            .sum(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const ASLEEP: Activity = Activity { processes: 1, connections: 0, switches: 7 };

    #[test]
    fn only_a_sleeping_task_without_children_and_connections_is_idle() {
        assert!(ASLEEP.is_idle(Some(&ASLEEP)));
        assert!(!ASLEEP.is_idle(None), "one look cannot tell");
        let busy = [Activity { processes: 2, ..ASLEEP }, Activity { connections: 1, ..ASLEEP }];
        for busy in busy {
            assert!(!busy.is_idle(Some(&busy)), "{busy:?}");
        }
        let awake = Activity { switches: 8, ..ASLEEP };
        assert!(!awake.is_idle(Some(&ASLEEP)));
    }

    #[test]
    fn the_activity_of_all_threads_counts() {
        let own = || switches(std::process::id()).unwrap();
        let before = own();
        std::thread::sleep(std::time::Duration::from_millis(1));
        assert!(own() > before);
    }
}

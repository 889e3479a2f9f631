//! Pauses tasks with the cgroup freezer, which takes a few milliseconds. `docker pause` takes hundreds.

use super::detect;
use super::usage::group_of;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Thaws when its input ends, as when the daemon dies, or after `$1` seconds. The other arguments are
/// pairs of a value and the file that takes it.
const WATCHDOG: &str = r#"trap '' HUP INT TERM; timeout -s KILL --foreground "$1" cat; shift
while [ $# -gt 0 ]; do echo "$1" >"$2"; shift 2; done"#;

#[derive(Debug)]
enum Group {
    V1(PathBuf),
    V2(PathBuf),
}

impl Group {
    /// Returns the file that sets the state, with the values for frozen and thawed.
    fn switch(&self) -> (PathBuf, &'static str, &'static str) {
        match self {
            Group::V1(dir) => (dir.join("freezer.state"), "FROZEN", "THAWED"),
            Group::V2(dir) => (dir.join("cgroup.freeze"), "1", "0"),
        }
    }

    fn is_frozen(&self) -> io::Result<bool> {
        let (file, line) = match self {
            Group::V1(dir) => (dir.join("freezer.state"), "FROZEN"),
            Group::V2(dir) => (dir.join("cgroup.events"), "frozen 1"),
        };
        Ok(fs::read_to_string(file)?.lines().any(|found| found == line))
    }
}

/// Frozen tasks. They are thawed when this is dropped, and by another process if that takes too long.
#[derive(Debug)]
pub struct Frozen {
    groups: Vec<Group>,
    watchdog: Child,
}

impl Frozen {
    /// Freezes tasks for at most `limit`. Each is given by one of its processes, and by the ID that its
    /// cgroup is named after. Blocks until all are frozen.
    ///
    /// # Errors
    /// A task has no cgroup that can be frozen, or does not freeze in time.
    pub fn freeze(tasks: &[(u32, String)], limit: Duration) -> io::Result<Self> {
        let mounted = detect::parse(&fs::read_to_string("/proc/self/mountinfo")?);
        let find = |(pid, id): &(u32, String)| {
            let listed = fs::read_to_string(format!("/proc/{pid}/cgroup"))?;
            // Any other group has processes that are not the task's.
            let own = |controller| group_of(&listed, controller, id).filter(|it| it.contains(id));
            let v1 = || Some(Group::V1(mounted.v1.get("freezer")?.join(own("freezer")?)));
            let v2 = || Some(Group::V2(mounted.v2.as_ref()?.join(own("")?)));
            v1().or_else(v2).ok_or_else(|| {
                io::Error::other(
                    "a task is in no cgroup that can be frozen; one that an older release has started \
                     needs \"weft service update --force\"",
                )
            })
        };
        let groups: Vec<Group> = tasks.iter().map(find).collect::<io::Result<_>>()?;
        let mut watchdog = Command::new("sh");
        watchdog.args(["-c", WATCHDOG, "weft-thaw", &limit.as_secs_f64().to_string()]);
        for (file, _, thawed) in groups.iter().map(Group::switch) {
            watchdog.arg(thawed).arg(file);
        }
        // Before the watchdog's time begins, so that nothing is frozen after that has run out.
        let deadline = Instant::now() + limit;
        watchdog.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let frozen = Frozen { groups, watchdog: watchdog.spawn()? };
        while !frozen.is_frozen() {
            if Instant::now() >= deadline {
                return Err(io::ErrorKind::TimedOut.into());
            }
            // Version 1 gives up on processes that are busy in the kernel, unless it is told again.
            for (file, value, _) in frozen.groups.iter().map(Group::switch) {
                fs::write(file, value)?;
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(frozen)
    }

    /// Checks whether all tasks are still frozen.
    pub fn is_frozen(&self) -> bool {
        self.groups.iter().all(|group| group.is_frozen().unwrap_or(false))
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        for (file, _, thawed) in self.groups.iter().map(Group::switch) {
            // The watchdog tries again.
            drop(fs::write(file, thawed));
        }
        // This closes its input. It must be gone before the next freeze.
        drop(self.watchdog.wait());
    }
}

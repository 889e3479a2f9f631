//! Finds the process of a task on a host.

use std::fs;
use std::path::{Path, PathBuf};

use crate::contract;

/// Search depth for a task's directory below those of a daemon.
const DEPTH: usize = 4;

/// Returns the PID, on this machine, of the command of task `id`, if its record is below one of
/// `dirs`.
pub fn process<P: AsRef<Path>>(dirs: &[P], id: &str) -> Option<i32> {
    let record = dirs.iter().find_map(|dir| find_record(dir.as_ref(), id, DEPTH))?;
    let record = serde_json::from_slice(&fs::read(record).ok()?).ok()?;
    contract::task_pid(&record)
}

/// The record in the directory called `id` somewhere below `dir`.
fn find_record(dir: &Path, id: &str, depth: usize) -> Option<PathBuf> {
    let direct = dir.join(id).join(contract::TASK_RECORD);
    if direct.exists() {
        return Some(direct);
    }
    if depth == 0 {
        return None;
    }
    fs::read_dir(dir)
        .ok()?
        .flatten()
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .into_iter()
        .find_map(|entry| find_record(&entry.path(), id, depth - 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tasks_record_is_found_below_the_daemons_directories() {
        let temp = tempfile::tempdir().unwrap();
        let task = temp.path().join("worker/tasks/abc");
        fs::create_dir_all(&task).unwrap();
        fs::write(task.join("running.json"), r#"{"pid": 7}"#).unwrap();
        assert_eq!(process(&[temp.path()], "abc"), Some(7));
        assert_eq!(process(&[temp.path()], "abd"), None);
    }
}

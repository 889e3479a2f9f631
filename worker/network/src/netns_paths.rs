//! Maps tasks and networks to the paths at which their network namespaces are mounted.

use std::path::{Path, PathBuf};
use weft_proto::{NetworkId, TaskId};

/// Paths of the mounted namespaces. Names contain whole identifiers, so that a restarted daemon
/// recognizes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetnsPaths {
    dir: PathBuf,
}

impl NetnsPaths {
    /// Returns the paths below `<run_dir>/netns`.
    pub fn below(run_dir: &Path) -> Self {
        Self { dir: run_dir.join("netns") }
    }

    /// Returns the directory that contains them.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the path of a task's namespace.
    pub fn task(&self, task: TaskId) -> PathBuf {
        self.dir.join(format!("task-{task}"))
    }

    /// Returns the path of the namespace of a task's gateway.
    pub fn gateway(&self, task: TaskId) -> PathBuf {
        self.dir.join(format!("gateway-{task}"))
    }

    /// Returns the path of the file which shows that a task's namespace is that of a standalone
    /// container.
    pub fn borrowed_marker(&self, task: TaskId) -> PathBuf {
        self.dir.join(format!("borrowed-{task}"))
    }

    /// Returns the path of a network's namespace.
    pub fn network(&self, network: NetworkId) -> PathBuf {
        self.dir.join(format!("net-{network}"))
    }

    /// Parses the task out of the path of its namespace.
    pub fn task_at(path: &Path) -> Option<TaskId> {
        let name = path.file_name()?.to_str()?;
        name.strip_prefix("task-")?.parse().ok()
    }

    /// Parses the task out of the path of its gateway's namespace.
    pub fn gateway_at(path: &Path) -> Option<TaskId> {
        let name = path.file_name()?.to_str()?;
        name.strip_prefix("gateway-")?.parse().ok()
    }

    /// Parses the network out of the path of its namespace.
    pub fn network_at(path: &Path) -> Option<NetworkId> {
        let name = path.file_name()?.to_str()?;
        name.strip_prefix("net-")?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_identifies_its_task_or_network() {
        let paths = NetnsPaths::below(Path::new("/run/weft"));
        let (task, network) = (TaskId::from_entropy(7), NetworkId::from_entropy(7));
        assert_eq!(NetnsPaths::task_at(&paths.task(task)), Some(task));
        assert_eq!(NetnsPaths::network_at(&paths.network(network)), Some(network));
        assert_eq!(NetnsPaths::network_at(&paths.task(task)), None);
        assert_eq!(NetnsPaths::task_at(Path::new("/run/weft/netns/task-x")), None);
    }
}

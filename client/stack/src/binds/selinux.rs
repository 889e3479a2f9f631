//! Says what to do instead of `:z` and `:Z`, which are not passed on to the engines.
//!
//! They would relabel a tree for good, on every node that a task ever reaches. `:Z` gives it to the
//! newest container alone, which locks out other replicas and the task that an update replaces. And
//! Docker takes both only in the syntax that turns a missing source into an empty directory.

use crate::Stack;
use crate::binds::host_paths::SYSTEM_PATHS;
use crate::report::Report;
use std::path::Path;
use weft_proto::wire::mount::Kind;

/// More trees whose labels the node's own programs depend on.
const SYSTEM_TREES: [&str; 6] =
    ["/etc", "/usr", "/run", "/var/run", "/var/log", "/var/lib/containers"];
/// Directories whose direct children the system shares out, such as `/var/lib` and users' homes.
const SYSTEM_PARENTS: [&str; 2] = ["/var", "/home"];
/// Directories that may contain an application's data, but are not an application's own.
const SHARED_DIRS: [&str; 9] =
    ["/", "/home", "/media", "/mnt", "/opt", "/root", "/srv", "/tmp", "/var"];

/// Hints at the mounts that are still paths of a node. Volumes and deployed files have a label already.
pub(super) fn hint(stack: &Stack, report: &Report) {
    for bind in stack.binds.iter().filter(|bind| bind.asks_for_relabeling) {
        let mount = stack
            .services
            .iter()
            .filter(|service| service.name == bind.service)
            .flat_map(|service| &service.spec.task)
            .flat_map(|task| &task.mounts)
            .find(|mount| mount.target == bind.target && mount.kind() == Kind::Bind);
        let Some(mount) = mount else { continue };
        let path = &mount.source;
        let cure = if belongs_to_system(Path::new(path)) {
            format!(
                "add \"security_opt: [label=disable]\" to service {}, since the node needs the \
                 labels of {path}",
                bind.service
            )
        } else {
            format!("run \"chcon -R -t container_file_t '{}'\" there", path.replace('\'', r"'\''"))
        };
        report.hint(
            &bind.place,
            format!("the options z and Z relabel nothing: if a node enforces SELinux, {cure}"),
        );
    }
}

fn belongs_to_system(path: &Path) -> bool {
    SYSTEM_PATHS.iter().chain(&SYSTEM_TREES).any(|tree| path.starts_with(tree))
        || SYSTEM_PARENTS.iter().any(|parent| path.parent() == Some(Path::new(parent)))
        || SHARED_DIRS.iter().any(|dir| path == Path::new(dir))
        || path.iter().any(|part| part == ".ssh")
}

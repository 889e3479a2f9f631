//! Finds the reasons why a task cannot start that already show on the node, without setting it up.
//!
//! A task sees the node's files or fewer, except where something is mounted. So what is missing
//! here, and not below a mount, is missing in the task too.

use super::init::environment;
use super::private_paths::PrivatePaths;
use super::rootfs::{OWN_DIRS, existing_dirs};
use super::setup_error::{SetupError, step};
use super::{capabilities, command, mounts, user_and_groups};
use crate::{Origin, TaskLaunch};
use std::path::Path;

/// Checks the task's bind mounts, user, capabilities, working directory and command.
///
/// # Errors
/// The message for users, the same as its start would give.
pub(crate) fn check(launch: &TaskLaunch) -> Result<(), String> {
    find_mistake(launch).map_err(|error| error.message())
}

fn find_mistake(launch: &TaskLaunch) -> Result<(), SetupError> {
    let hidden = existing_dirs(&launch.hidden_dirs)?;
    for bind in &launch.mounts {
        // Missing directories are created at the start.
        if !matches!(bind.origin, Origin::Host { create: true, .. }) || bind.source.exists() {
            mounts::check_source(bind, &hidden)?;
        }
    }
    PrivatePaths::find(launch)?.check(launch, &launch.files)?;
    capabilities::of(&launch.options)?;
    let targets: Vec<_> = (launch.mounts.iter().map(|bind| bind.target.as_path()))
        .chain(launch.options.tmpfs.iter().map(|tmpfs| tmpfs.target.as_path()))
        .chain(launch.files.iter().map(|file| file.target.as_path()))
        .chain(OWN_DIRS.map(Path::new))
        .map(mounts::resolve_existing)
        .collect();
    // Mounting also creates the parents of a target, and a link may lead into a mount.
    let may_differ = |path: &Path| {
        let resolved = mounts::resolve_existing(path);
        path.ancestors().any(|path| path.is_symlink() && !path.exists())
            || targets.iter().any(|to| resolved.starts_with(to) || to.starts_with(&resolved))
    };
    if !["/etc/passwd", "/etc/group"].map(Path::new).into_iter().any(may_differ) {
        user_and_groups::find(launch.user.as_deref(), &launch.options.groups)?;
    }
    let dir = &launch.working_dir;
    if !may_differ(dir) {
        nix::sys::stat::stat(dir).map_err(step(format!("working directory {}", dir.display())))?;
    }
    let name = launch.command.first().map_or("", String::as_str);
    let env = environment(launch, "/");
    let path = env.get("PATH").filter(|_| !name.contains('/')).map_or("", String::as_str);
    let mut candidates = path.split(':').map(|dir| Path::new(dir).join(name));
    if candidates.all(|file| file.is_absolute() && !may_differ(&file)) {
        command::find(name, path)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Bind;
    use crate::fixture::task_id;

    fn launch(command: &str, binds: &[(&str, &str)]) -> TaskLaunch {
        let bind = |(source, target): &(&str, &str)| Bind {
            source: source.into(),
            target: target.into(),
            read_only: true,
            origin: Origin::Host { create: false, follow: false },
        };
        let mounts = binds.iter().map(bind).collect();
        TaskLaunch { mounts, ..TaskLaunch::new(task_id(1), vec![command.to_owned()]) }
    }

    #[test]
    fn mistakes_are_found_before_the_start() {
        let sh = || launch("sh", &[]);
        assert_eq!(check(&sh()), Ok(()));
        for (launch, words) in [
            (launch("ngnix", &[]), "command \"ngnix\" not found"),
            (launch("/no/such", &[]), "command \"/no/such\" does not exist"),
            (launch("sh", &[("/no/such", "/d")]), "mount source /no/such"),
            (TaskLaunch { user: Some("no-such".into()), ..sh() }, "user \"no-such\""),
            (TaskLaunch { working_dir: "/no/such".into(), ..sh() }, "working directory /no/such"),
        ] {
            let why = check(&launch).unwrap_err();
            assert!(why.contains(words), "{why}");
        }
    }

    #[test]
    fn what_a_mount_may_provide_is_not_missing() {
        let binds = [("/usr", "/no/such"), ("/etc/passwd", "/etc/passwd")];
        let launch = TaskLaunch {
            user: Some("no-such".into()),
            working_dir: "/no".into(),
            ..launch("/no/such/program", &binds)
        };
        assert_eq!(check(&launch), Ok(()));
    }
}

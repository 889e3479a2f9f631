//! Checks images, mounts and container options: whether the caller may use them, and whether all
//! managers support them. Pure.

use crate::api::error::ApiError;
use crate::api::feature_gate;
use crate::request_context::Scope;
use crate::store::State;
use weft_proto::Name;
use weft_proto::spec::{MountSource, TaskSpec};

/// The only security option that reduces privileges.
const NO_NEW_PRIVILEGES: &str = "no-new-privileges";

/// Checks a task's spec for this cluster and caller. `old`: the spec that it replaces.
pub(super) fn check(
    state: &State,
    scope: &Scope,
    spec: &TaskSpec,
    old: Option<&TaskSpec>,
) -> Result<(), ApiError> {
    feature_gate::check_task_options(state, spec)?;
    // Scaling or restarting a service does not change the privileges of its tasks.
    let restarted = |old: &TaskSpec| TaskSpec { force_update: spec.force_update, ..old.clone() };
    let changed = old.is_none_or(|old| restarted(old) != *spec);
    match scope.only().filter(|_| changed) {
        Some(stack) => match beyond_stack(spec, stack) {
            Some(what) => Err(ApiError::RootOnNode { what, stack: stack.clone() }),
            None => Ok(()),
        },
        None => Ok(()),
    }
}

/// Finds an option that would let a task escape its isolation or access the data of other stacks.
fn beyond_stack(spec: &TaskSpec, stack: &Name) -> Option<String> {
    let options = &spec.options;
    let mounts = spec.mounts.iter().find_map(|mount| match &mount.source {
        MountSource::Bind(bind) => Some(format!("directory {} of the node", bind.path)),
        // The options of a volume may name any directory or device of the node.
        MountSource::Volume(volume)
            if volume.driver.is_some() || !volume.driver_options.is_empty() =>
        {
            Some(format!("options for the volume at {}", mount.target))
        }
        MountSource::Volume(volume) => {
            let name = volume.name.as_ref()?;
            let own = name.strip_prefix(stack.as_str()).is_some_and(|rest| rest.starts_with('_'));
            (!own).then(|| format!("volume {name}, whose name does not start with {stack}_"))
        }
        MountSource::Tmpfs(_) => None,
    });
    let security = options
        .security_opt
        .iter()
        .find(|option| !option.starts_with(NO_NEW_PRIVILEGES) || option.ends_with("false"));
    let network = options.host_network.then(|| "the network of the node".to_owned());
    let device = options.devices.first();
    let capability = options.cap_add.first();
    mounts
        .or_else(|| options.privileged.then(|| "privileged mode".to_owned()))
        .or(network)
        .or_else(|| device.map(|device| format!("device {}", device.source)))
        .or_else(|| capability.map(|name| format!("capability {name}")))
        .or_else(|| security.map(|option| format!("security option {option}")))
        .or_else(|| options.log_driver.as_ref().map(|driver| format!("log driver {}", driver.name)))
        .or_else(|| {
            options
                .oom_score_adj
                .filter(|score| *score < 0)
                .map(|score| format!("OOM score {score}"))
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::spec::{BindSource, Mount, VolumeSource};

    fn with(change: impl FnOnce(&mut TaskSpec)) -> Option<String> {
        let mut spec = TaskSpec::of(["true"]);
        change(&mut spec);
        beyond_stack(&spec, &"shop".parse().unwrap())
    }

    fn volume(name: &str, options: &[(&str, &str)]) -> MountSource {
        let options = options.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        MountSource::Volume(VolumeSource {
            name: Some(name.to_owned()),
            driver_options: options.collect(),
            ..VolumeSource::default()
        })
    }

    #[test]
    fn stack_users_cannot_use_options_that_grant_root_on_a_node() {
        let mounted = |source| {
            let mount = Mount { target: "/data".to_owned(), read_only: false, source };
            with(|spec| spec.mounts = vec![mount])
        };
        let bind = BindSource { path: "/".to_owned(), ..BindSource::default() };
        assert!(mounted(MountSource::Bind(bind)).is_some());
        assert_eq!(mounted(volume("shop_db", &[])), None);
        assert_eq!(mounted(volume("shop_{{.Task.Slot}}", &[])), None);
        for other in ["db", "shop-admin_db", "shopping_db"] {
            assert!(mounted(volume(other, &[])).is_some(), "{other}");
        }
        assert!(mounted(volume("shop_db", &[("device", "/etc")])).is_some());
        assert!(with(|spec| spec.options.privileged = true).is_some());
        assert!(with(|spec| spec.options.host_network = true).is_some());
        assert!(with(|spec| spec.options.cap_add = vec!["CAP_SYS_ADMIN".to_owned()]).is_some());
        let opt = |text: &str| with(|spec| spec.options.security_opt = vec![text.to_owned()]);
        assert!(opt("seccomp=unconfined").is_some());
        assert_eq!(opt("no-new-privileges"), None);
        assert_eq!(with(|spec| spec.options.read_only = true), None);
    }
}

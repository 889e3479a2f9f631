//! Translates a launch configuration into the engine's request to create a container. Pure.

use crate::TaskLaunch;
use crate::engine::client::EngineKind;
use crate::engine::container_files::{FileMount, StartGuard};
use crate::engine::image_pull::ImageDetails;
use crate::engine::info::EngineInfo;
use crate::engine::{ImageLaunch, RUNTIME};
use bollard::models::{
    ContainerCreateBody, DeviceMapping, DeviceRequest, HealthConfig, HostConfig,
    Mount as EngineMount, MountBindOptions, MountBindOptionsPropagationEnum, MountTmpfsOptions,
    MountType, MountVolumeOptions, MountVolumeOptionsDriverConfig, ResourcesUlimits,
};
use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use weft_proto::label::KnownLabel;
use weft_proto::spec::{
    Device, Labels, Mount, MountSource, Propagation, RUN_LABEL, VolumeSource, is_kept_image_volume,
};

/// Label with the task's ID, by which its container is found.
pub(super) const TASK_LABEL: &str = KnownLabel::TaskId.key();
/// Label with the ID of the node: several nodes may share an engine.
pub(super) const NODE_LABEL: &str = KnownLabel::NodeId.key();
/// Label of a volume with the slot that it belongs to.
const SLOT_LABEL: &str = "weft.slot";

/// Driver of volumes on the node's own disk.
pub(super) const LOCAL: &str = "local";

/// Kernel parameters that Docker sets, and Podman does not: any user may listen on low ports and
/// send pings.
const NETWORK_SYSCTLS: [(&str, &str); 2] =
    [("net.ipv4.ip_unprivileged_port_start", "0"), ("net.ipv4.ping_group_range", "0 2147483647")];

/// Decides what keeps a container from being started by hand. `program` is this daemon's.
pub(super) fn start_guard(launch: &TaskLaunch, engine: &EngineInfo, program: &Path) -> StartGuard {
    // Docker may still be configured with the binary of an earlier installation. A container on the
    // host's network keeps Docker's default runtime if that is a special one.
    let is_own = engine.runtime.as_deref() == Some(program);
    if is_own && (launch.netns.is_some() || !engine.custom_runtime) {
        StartGuard::Runtime
    } else {
        StartGuard::Mount
    }
}

/// Builds the request. `files` are the task's own, such as resolv.conf and secrets.
pub(super) fn create_body(
    launch: &TaskLaunch,
    container: &ImageLaunch,
    kind: EngineKind,
    guard: StartGuard,
    node: &str,
    facts: &ImageDetails,
    files: &[FileMount],
) -> ContainerCreateBody {
    let image = &container.image;
    let options = &container.options;
    let labels = [(TASK_LABEL, launch.id.to_string()), (NODE_LABEL, node.to_owned())];
    let labels = labels.map(|(key, value)| (key.to_owned(), value));
    // Later ones win, so a service cannot pass its containers off as another's.
    let all = options
        .labels
        .iter()
        .chain(&container.labels)
        .map(|(key, value)| (key.clone(), value.clone()));
    ContainerCreateBody {
        hostname: Some(launch.hostname.clone()),
        user: launch.user.clone(),
        tty: Some(launch.attached.map_or(options.tty, |streams| streams.terminal.is_some())),
        open_stdin: Some(launch.attached.map_or(options.open_stdin, |streams| streams.input)),
        // Otherwise the end of the client's input would not reach the command.
        stdin_once: launch.attached.map(|streams| streams.input),
        env: Some(launch.env.iter().map(|(name, value)| format!("{name}={value}")).collect()),
        cmd: Some(launch.command.clone()).filter(|command| !command.is_empty()),
        // To Docker, an empty list means the image's entrypoint, and a single empty string means
        // none.
        entrypoint: image
            .entrypoint
            .clone()
            .map(|words| if words.is_empty() { vec![String::new()] } else { words }),
        // The reconciler checks health, for containers and processes alike.
        healthcheck: Some(HealthConfig {
            test: Some(vec!["NONE".to_owned()]),
            ..HealthConfig::default()
        }),
        image: Some(facts.name.clone()),
        working_dir: container.working_dir.clone(),
        // With Weft's network there is none for the engine to manage.
        network_disabled: (kind == EngineKind::Docker && launch.netns.is_some()).then_some(true),
        labels: Some(all.chain(labels).collect()),
        stop_signal: container.stop_signal.clone(),
        stop_timeout: i64::try_from(container.stop_grace.as_secs()).ok(),
        host_config: Some(host_config(launch, container, kind, guard, facts, files)),
        ..ContainerCreateBody::default()
    }
}

/// Refuses a container that lacks a limit. Where the kernel has no controller for one, engines drop it
/// with a mere warning.
pub(super) fn check_limits(asked: &HostConfig, given: &HostConfig) -> Result<(), String> {
    let limits =
        [("memory", asked.memory, given.memory), ("pids", asked.pids_limit, given.pids_limit)];
    for (name, asked, given) in limits {
        if asked > Some(0) && given <= Some(0) {
            return Err(format!(
                "this node cannot enforce the {name} limit, since its kernel has no {name} \
                 controller: add \"cgroup_enable={name}\" to its kernel command line, or remove the \
                 limit"
            ));
        }
    }
    Ok(())
}

/// Adds ulimits, by name, where the task has none of its own.
pub(super) fn add_ulimits(body: &mut ContainerCreateBody, limits: &[(&'static str, i64)]) {
    let host = body.host_config.get_or_insert_default();
    let own = host.ulimits.get_or_insert_default();
    for (name, max) in limits {
        if !own.iter().any(|limit| limit.name.as_deref() == Some(*name)) {
            own.push(ResourcesUlimits {
                name: Some((*name).to_owned()),
                soft: Some(*max),
                hard: Some(*max),
            });
        }
    }
}

fn host_config(
    launch: &TaskLaunch,
    container: &ImageLaunch,
    kind: EngineKind,
    guard: StartGuard,
    facts: &ImageDetails,
    files: &[FileMount],
) -> HostConfig {
    let options = &container.options;
    let netns = launch.netns.as_deref().map(Path::display);
    let (network_mode, runtime) = match (kind, netns) {
        // Our OCI runtime puts the container into the namespace, which Docker cannot do itself.
        (EngineKind::Docker, Some(_)) => ("none".to_owned(), Some(RUNTIME.to_owned())),
        (EngineKind::Podman, Some(path)) => (format!("ns:{path}"), None),
        (_, None) => {
            ("host".to_owned(), (guard == StartGuard::Runtime).then(|| RUNTIME.to_owned()))
        }
    };
    let mut sysctls = options.sysctls.clone();
    if kind == EngineKind::Podman && launch.netns.is_some() {
        for (name, value) in NETWORK_SYSCTLS {
            sysctls.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }
    let (binds, mut mounts) = split_binds(kind, mounts(container, facts, files));
    let tmpfs = tmpfs_with_options(container);
    mounts.retain(|mount| mount.target.as_ref().is_none_or(|target| !tmpfs.contains_key(target)));
    let memory = launch.limits.memory_bytes.map(signed);
    let (by_path, by_name): (Vec<&Device>, Vec<&Device>) =
        options.devices.iter().partition(|device| device.source.starts_with('/'));
    let pids = launch.limits.pids.unwrap_or(options.pids_limit);
    HostConfig {
        network_mode: Some(network_mode),
        runtime,
        memory,
        // Without swap, as for processes.
        memory_swap: memory,
        nano_cpus: launch.limits.cpu.map(|cpu| signed(cpu.0)),
        pids_limit: (pids > 0).then(|| pids.into()),
        init: options.init,
        pid_mode: options.host_pid.then(|| "host".to_owned()),
        ipc_mode: options.host_ipc.then(|| "host".to_owned()),
        // A user namespace has no privileges over a network namespace that it did not create.
        userns_mode: (kind == EngineKind::Docker).then(|| "host".to_owned()),
        readonly_rootfs: Some(options.read_only),
        privileged: Some(options.privileged),
        group_add: some(&options.groups),
        cap_add: some(&options.cap_add),
        cap_drop: some(&options.cap_drop),
        security_opt: some(&options.security_opt),
        sysctls: some_map(&sysctls),
        ulimits: Some(
            options
                .ulimits
                .iter()
                .map(|limit| ResourcesUlimits {
                    name: Some(limit.name.clone()),
                    soft: Some(limit.soft),
                    hard: Some(limit.hard),
                })
                .collect(),
        ),
        shm_size: (options.shm_bytes > 0).then(|| signed(options.shm_bytes)),
        oom_score_adj: options.oom_score_adj.map(Into::into),
        devices: Some(
            by_path
                .into_iter()
                .map(|device| DeviceMapping {
                    path_on_host: Some(device.source.clone()),
                    path_in_container: Some(device.target.clone()),
                    cgroup_permissions: Some(device.permissions.clone()),
                })
                .collect(),
        ),
        device_requests: (!by_name.is_empty()).then(|| {
            vec![DeviceRequest {
                driver: Some("cdi".to_owned()),
                device_ids: Some(by_name.iter().map(|device| device.source.clone()).collect()),
                ..DeviceRequest::default()
            }]
        }),
        storage_opt: (options.disk_bytes > 0)
            .then(|| HashMap::from([("size".to_owned(), options.disk_bytes.to_string())])),
        binds: some(&binds),
        mounts: Some(mounts),
        tmpfs: some_map(&tmpfs),
        ..HostConfig::default()
    }
}

/// Lists the mounts that have to be given in the syntax of `--tmpfs`, the only one with an owner.
fn tmpfs_with_options(container: &ImageLaunch) -> BTreeMap<String, String> {
    let entry = |mount: &Mount| {
        let MountSource::Tmpfs(tmpfs) = mount.source else { return None };
        let options = [
            Some(if mount.read_only { "ro" } else { "rw" }.to_owned()),
            Some(if tmpfs.exec { "exec" } else { "noexec" }.to_owned()),
            (tmpfs.size_bytes > 0).then(|| format!("size={}", tmpfs.size_bytes)),
            tmpfs.mode.map(|mode| format!("mode={mode:o}")),
            tmpfs.owner.map(|(uid, gid)| format!("uid={uid},gid={gid}")),
        ];
        let options: Vec<String> = options.into_iter().flatten().collect();
        tmpfs.has_mount_options().then(|| (mount.target.clone(), options.join(",")))
    };
    container.mounts.iter().filter_map(entry).collect()
}

/// Separates the mounts that have to be given in the syntax of `--volume`, the only one in which
/// Podman honors `nocopy`.
fn split_binds(kind: EngineKind, mut mounts: Vec<EngineMount>) -> (Vec<String>, Vec<EngineMount>) {
    let mut binds = Vec::new();
    mounts.retain(|mount| {
        if kind == EngineKind::Podman
            && let Some(MountVolumeOptions { no_copy: Some(true), subpath: None, .. }) =
                mount.volume_options
            && let (Some(name), Some(target)) = (&mount.source, &mount.target)
            && !target.contains(':')
        {
            let access = if mount.read_only == Some(true) { "ro" } else { "rw" };
            binds.push(format!("{name}:{target}:{access},nocopy"));
            return false;
        }
        true
    });
    (binds, mounts)
}

fn mounts(container: &ImageLaunch, facts: &ImageDetails, files: &[FileMount]) -> Vec<EngineMount> {
    let own = files.iter().map(|file| EngineMount {
        typ: Some(MountType::BIND),
        source: Some(file.source.display().to_string()),
        target: Some(file.target.display().to_string()),
        read_only: Some(file.read_only),
        ..EngineMount::default()
    });
    let requested = container.mounts.iter().map(|mount| engine_mount(mount, container));
    // For the others that the image declares, and all of a one-off task, the engine creates an
    // anonymous volume, which is removed with the container.
    let labels = &container.options.labels;
    let declared = facts
        .volumes
        .iter()
        .filter(|path| !labels.contains_key(RUN_LABEL) && is_kept_image_volume(labels, path))
        .filter(|path| {
            !container.mounts.iter().any(|mount| Path::new(&mount.target) == Path::new(path))
        })
        .map(|path| Mount {
            target: path.clone(),
            read_only: false,
            source: MountSource::Volume(VolumeSource::default()),
        })
        .map(|mount| engine_mount(&mount, container));
    own.chain(requested).chain(declared).collect()
}

fn engine_mount(mount: &Mount, container: &ImageLaunch) -> EngineMount {
    let common = EngineMount {
        target: Some(mount.target.clone()),
        read_only: Some(mount.read_only),
        ..EngineMount::default()
    };
    match &mount.source {
        MountSource::Bind(bind) => EngineMount {
            typ: Some(MountType::BIND),
            source: Some(bind.path.clone()),
            bind_options: Some(MountBindOptions {
                propagation: propagation(bind.propagation),
                ..MountBindOptions::default()
            }),
            ..common
        },
        MountSource::Volume(volume) => {
            let slot =
                volume.name.is_none().then(|| (SLOT_LABEL.to_owned(), container.slot.clone()));
            let labels = volume.labels.clone().into_iter().chain(slot);
            EngineMount {
                typ: Some(MountType::VOLUME),
                source: Some(volume_name(volume, &mount.target, &container.slot)),
                volume_options: Some(MountVolumeOptions {
                    no_copy: Some(volume.no_copy),
                    labels: Some(labels.collect()),
                    driver_config: Some(MountVolumeOptionsDriverConfig {
                        name: Some(volume.driver.clone().unwrap_or_else(|| LOCAL.to_owned())),
                        options: Some(map(&volume.driver_options)),
                    }),
                    subpath: volume.subpath.clone(),
                }),
                ..common
            }
        }
        MountSource::Tmpfs(tmpfs) => EngineMount {
            typ: Some(MountType::TMPFS),
            tmpfs_options: Some(MountTmpfsOptions {
                size_bytes: (tmpfs.size_bytes > 0).then(|| signed(tmpfs.size_bytes)),
                mode: tmpfs.mode.map(Into::into),
                options: None,
            }),
            ..common
        },
    }
}

/// Returns a volume's name. An anonymous volume belongs to the slot, and is named after its path in
/// the task.
pub(super) fn volume_name(volume: &VolumeSource, target: &str, slot: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() { c } else { '-' };
    match &volume.name {
        Some(name) => name.clone(),
        None => {
            let path: String = target.chars().map(plain).collect();
            format!("{slot}{path}")
        }
    }
}

fn propagation(of: Propagation) -> Option<MountBindOptionsPropagationEnum> {
    Some(match of {
        // Docker refuses to be told so for a source that contains its data directory, such as `/`.
        // By default it uses rslave for those, and rprivate for all others.
        Propagation::Rprivate => return None,
        Propagation::Private => MountBindOptionsPropagationEnum::PRIVATE,
        Propagation::Rshared => MountBindOptionsPropagationEnum::RSHARED,
        Propagation::Shared => MountBindOptionsPropagationEnum::SHARED,
        Propagation::Rslave => MountBindOptionsPropagationEnum::RSLAVE,
        Propagation::Slave => MountBindOptionsPropagationEnum::SLAVE,
    })
}

fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn some(texts: &[String]) -> Option<Vec<String>> {
    (!texts.is_empty()).then(|| texts.to_vec())
}

fn map(labels: &Labels) -> HashMap<String, String> {
    labels.clone().into_iter().collect()
}

fn some_map(labels: &BTreeMap<String, String>) -> Option<HashMap<String, String>> {
    (!labels.is_empty()).then(|| map(labels))
}

#[cfg(test)]
#[path = "container_config_tests.rs"]
mod tests;

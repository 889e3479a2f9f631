//! Formats images, mounts and container options.

use crate::render::{time, unit};
use weft_proto::object::{FOLLOW_TAG_LABEL, Service};
use weft_proto::spec::{Image, Mount, MountSource, PullPolicy, TaskSpec};

/// Formats how a service follows the tag of its image; empty if it does not.
pub(crate) fn followed_tag(service: &Service) -> String {
    let Some(interval) = service.spec.labels.get(FOLLOW_TAG_LABEL) else {
        return String::new();
    };
    let running = service.spec.task.image.as_ref().and_then(|image| image.digest.as_ref());
    let note = service.followed.as_ref().and_then(|followed| match followed.failing_since {
        Some(since) => {
            Some(format!("; failing since {}: {}", time::rfc3339(since), followed.error))
        }
        None => {
            let skipped = followed.digest.as_ref().filter(|digest| Some(*digest) != running)?;
            Some(format!("; sha256:{} was tried, and is not deployed again", skipped.short()))
        }
    });
    format!("every {interval}{}", note.unwrap_or_default())
}

/// Formats the image with its digest: `nginx:1.27 (sha256:0123456789ab), always pulled`.
pub(crate) fn image(image: Option<&Image>) -> String {
    let Some(image) = image else {
        return String::new();
    };
    let digest = image.digest.as_ref().filter(|_| image.reference.digest().is_none());
    // As many digits as Docker shows.
    let digest =
        digest.map(|digest| format!(" ({})", digest.as_str().get(..19).unwrap_or_default()));
    let pull = match image.pull {
        _ if image.stored.is_some() => ", stored by the managers",
        PullPolicy::Missing => "",
        PullPolicy::Always => ", always pulled",
        PullPolicy::Never => ", never pulled",
    };
    let entrypoint =
        image.entrypoint.as_ref().map(|words| format!(", entrypoint: {}", words.join(" ")));
    format!(
        "{}{}{pull}{}",
        image.reference,
        digest.unwrap_or_default(),
        entrypoint.unwrap_or_default()
    )
}

/// Formats mounts: `volume db at /data, /srv at /srv (read-only)`.
pub(crate) fn mounts(mounts: &[Mount]) -> String {
    let texts = mounts.iter().map(|mount| {
        let source = match &mount.source {
            MountSource::Bind(bind) => bind.path.clone(),
            MountSource::Volume(volume) => match &volume.name {
                Some(name) => format!("volume {name}"),
                None => "volume of the slot".to_owned(),
            },
            MountSource::Tmpfs(_) => "tmpfs".to_owned(),
        };
        let read_only = if mount.read_only { " (read-only)" } else { "" };
        format!("{source} at {}{read_only}", mount.target)
    });
    texts.collect::<Vec<_>>().join(", ")
}

/// Formats the options that are not the default, by the names of their flags.
pub(crate) fn options(task: &TaskSpec) -> String {
    let options = &task.options;
    let switches = [
        ("read-only", options.read_only),
        ("init", options.init == Some(true)),
        ("tty", options.tty),
        ("pid host", options.host_pid),
        ("ipc host", options.host_ipc),
        ("privileged", options.privileged),
        ("network host", options.host_network),
        ("node-access", options.node_access_label() == Some(true)),
    ];
    let switches = switches.into_iter().filter(|(_, on)| *on);
    let limits =
        options.ulimits.iter().map(|limit| format!("{}={}:{}", limit.name, limit.soft, limit.hard));
    let sysctls = options.sysctls.iter().map(|(key, value)| format!("{key}={value}"));
    let hosts = options.extra_hosts.iter().map(|host| format!("{}:{}", host.name, host.addr));
    let pids = Some(options.pids_limit).filter(|limit| *limit > 0);
    let shm = Some(options.shm_bytes).filter(|bytes| *bytes > 0);
    let lists = [
        ("group", listed(&options.groups)),
        ("cap-add", listed(&options.cap_add)),
        ("cap-drop", listed(&options.cap_drop)),
        ("security-opt", listed(&options.security_opt)),
        ("device", listed(options.devices.iter().map(|device| &device.source))),
        ("gpus", listed(&options.gpus)),
        ("ulimit", listed(limits)),
        ("sysctl", listed(sysctls)),
        ("host", listed(hosts)),
        ("dns", listed(&options.dns.servers)),
        ("limit-pids", listed(pids)),
        ("shm-size", listed(shm.map(unit::rounded_bytes))),
        ("log-driver", listed(options.log_driver.iter().map(|driver| &driver.name))),
    ];
    let lists = lists.into_iter().filter(|(_, values)| !values.is_empty());
    switches
        .map(|(name, _)| name.to_owned())
        .chain(lists.map(|(name, values)| format!("{name} {values}")))
        .collect::<Vec<_>>()
        .join("; ")
}

fn listed<T: ToString>(values: impl IntoIterator<Item = T>) -> String {
    let texts: Vec<String> = values.into_iter().map(|value| value.to_string()).collect();
    texts.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::spec::VolumeSource;

    #[test]
    fn an_image_shows_its_resolved_digest() {
        let mut shown = Image::of("nginx:1.27".parse().unwrap());
        assert_eq!(image(Some(&shown)), "nginx:1.27");
        shown.digest = format!("sha256:{}", "0123456789abcdef".repeat(4)).parse().ok();
        shown.pull = PullPolicy::Always;
        assert_eq!(image(Some(&shown)), "nginx:1.27 (sha256:0123456789ab), always pulled");
    }

    #[test]
    fn mounts_and_options_are_listed_in_a_line() {
        let mut task = TaskSpec::of(["true"]);
        assert_eq!((mounts(&task.mounts), options(&task)), Default::default());
        task.mounts = vec![Mount {
            target: "/data".to_owned(),
            read_only: true,
            source: MountSource::Volume(VolumeSource::default()),
        }];
        task.options.read_only = true;
        task.options.cap_drop = vec!["ALL".to_owned()];
        assert_eq!(mounts(&task.mounts), "volume of the slot at /data (read-only)");
        assert_eq!(options(&task), "read-only; cap-drop ALL");
    }
}

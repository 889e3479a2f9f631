//! Options of images and containers.

use crate::command::service::list_changes::{Warnings, keep_order};
use crate::value::label::Label;
use crate::value::mount;
use anyhow::bail;
use clap::{Args, ValueEnum};
use std::net::IpAddr;
use std::path::Path;
use weft_proto::convert::capability_name;
use weft_proto::spec::ImageRef;
use weft_proto::{defaults, wire};

/// When nodes pull the image.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Pull {
    /// If the node does not have it
    Missing,
    /// Before each task
    Always,
    /// Never: it must be on the node
    Never,
}

/// Options with a single value, shared by `create` and `update`.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Container options")]
pub(super) struct ContainerFlags {
    /// Container image to run, e.g. nginx:1.27; the command then consists of its arguments, and
    /// other settings that are not given are the image's own [default: a program of the node]
    #[arg(long, value_name = "IMAGE")]
    image: Option<ImageRef>,
    /// Replace the entrypoint of the image, split at whitespace; empty: none [default: the image's]
    #[arg(long, value_name = "COMMAND")]
    entrypoint: Option<String>,
    /// When to pull the image [default: missing]
    #[arg(long, value_enum, value_name = "WHEN")]
    pull: Option<Pull>,
    /// Mount the root file system as read only
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    read_only: Option<bool>,
    /// Run an init process that forwards signals and reaps processes
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    init: Option<bool>,
    /// Allocate a terminal
    #[arg(short, long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    tty: Option<bool>,
    /// Give all capabilities and devices of the node
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    privileged: Option<bool>,
    /// Limit the number of processes; 0: unlimited [default: 0]
    #[arg(long, value_name = "N")]
    limit_pids: Option<u32>,
    /// Size of /dev/shm, e.g. 1G; 0: the default [default: 64M]
    #[arg(long, value_name = "BYTES", value_parser = weft_units::bytes)]
    shm_size: Option<u64>,
    /// Preference of the kernel to end the tasks when memory is short, from -1000 to 1000 (first)
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    oom_score_adj: Option<i32>,
    /// Log driver of the container engine; empty: the engine's default [default: empty]
    #[arg(long, value_name = "DRIVER")]
    log_driver: Option<String>,
    /// Option of the log driver (repeatable; replaces all)
    #[arg(long, value_name = "KEY=VALUE")]
    log_opt: Vec<Label>,
}

impl ContainerFlags {
    /// Reports whether an image was given.
    pub(super) fn has_image(&self) -> bool {
        self.image.is_some()
    }

    /// Applies the options that were given to `task`.
    ///
    /// # Errors
    /// An option requires another one.
    pub(super) fn apply(self, task: &mut wire::TaskSpec) -> anyhow::Result<()> {
        if let Some(reference) = self.image {
            set_image(task, &reference);
        }
        match &mut task.image {
            Some(image) => {
                if let Some(text) = self.entrypoint {
                    let words = text.split_whitespace().map(str::to_owned).collect();
                    image.entrypoint = Some(wire::Words { words });
                }
                if let Some(pull) = self.pull {
                    image.set_pull(match pull {
                        Pull::Missing => wire::PullPolicy::Missing,
                        Pull::Always => wire::PullPolicy::Always,
                        Pull::Never => wire::PullPolicy::Never,
                    });
                }
            }
            None if self.entrypoint.is_some() || self.pull.is_some() => {
                bail!("--entrypoint and --pull are for images: specify one with --image");
            }
            None => {}
        }
        let mut options = task.options.take().unwrap_or_default();
        options.init = self.init.or(options.init);
        options.read_only = self.read_only.unwrap_or(options.read_only);
        options.tty = self.tty.unwrap_or(options.tty);
        options.privileged = self.privileged.unwrap_or(options.privileged);
        options.pids_limit = self.limit_pids.unwrap_or(options.pids_limit);
        options.shm_bytes = self.shm_size.unwrap_or(options.shm_bytes);
        options.oom_score_adj = self.oom_score_adj.or(options.oom_score_adj);
        if let Some(name) = self.log_driver {
            options.log_driver =
                (!name.is_empty()).then(|| wire::LogDriver { name, options: Vec::new() });
        }
        if !self.log_opt.is_empty() {
            let Some(driver) = &mut options.log_driver else {
                bail!("--log-opt is for a log driver: specify one with --log-driver");
            };
            driver.options = self.log_opt.into_iter().map(Into::into).collect();
        }
        task.options = given(options);
        Ok(())
    }
}

/// Leaves out a message without content, as older managers do not know it.
fn given<T: Default + PartialEq>(message: T) -> Option<T> {
    (message != T::default()).then_some(message)
}

/// Sets the image. A service that ran a program of the node gives up what was meant for that.
fn set_image(task: &mut wire::TaskSpec, reference: &ImageRef) {
    if task.image.is_none() {
        task.command.clear();
        if task.stop_signal == defaults::STOP_SIGNAL {
            task.stop_signal.clear();
        }
    }
    task.set_runtime(wire::Runtime::Container);
    let image = task.image.get_or_insert_default();
    image.reference = reference.to_string();
    image.digest.clear();
}

/// Lists at `weft service create`.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Container options")]
pub(super) struct ContainerLists {
    /// Mount a volume, a directory of the node or a file system in memory, as in Docker, e.g.
    /// type=volume,source=data,target=/data or type=bind,source=/srv,target=/srv,readonly
    /// (repeatable)
    #[arg(long, value_name = "MOUNT", value_parser = mount::parse)]
    mount: Vec<wire::Mount>,
    /// Mount a volume or a directory of the node: [SOURCE:]TARGET[:ro] (repeatable)
    #[arg(short, long, value_name = "VOLUME", value_parser = mount::parse_short)]
    volume: Vec<wire::Mount>,
    #[command(flatten)]
    capabilities: CapabilityFlags,
    /// Add a supplementary group of the user, by name or GID (repeatable)
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,
    /// Add a security option, e.g. no-new-privileges or seccomp=unconfined (repeatable)
    #[arg(long, value_name = "OPTION")]
    security_opt: Vec<String>,
    /// Add a device of the node: SOURCE[:TARGET[:rwm]], or a CDI name such as nvidia.com/gpu=0
    /// (repeatable)
    #[arg(long, value_name = "DEVICE", value_parser = device)]
    device: Vec<wire::Device>,
    /// Add or update a ulimit, e.g. nofile=1024:2048; -1: unlimited (repeatable)
    #[arg(long, value_name = "NAME=SOFT[:HARD]", value_parser = ulimit)]
    ulimit: Vec<wire::Ulimit>,
    /// Add or update a kernel parameter of the tasks' own namespaces, e.g. net.core.somaxconn=1024
    /// (repeatable)
    #[arg(long, value_name = "NAME=VALUE")]
    sysctl: Vec<Label>,
    /// Add an entry to /etc/hosts (repeatable)
    #[arg(long, value_name = "NAME:IP", value_parser = host)]
    host: Vec<wire::ExtraHost>,
    /// Ask this DNS server for names outside of the cluster, instead of the node's (repeatable)
    #[arg(long, value_name = "IP")]
    dns: Vec<IpAddr>,
    /// Add a DNS search domain (repeatable)
    #[arg(long, value_name = "DOMAIN")]
    dns_search: Vec<String>,
    /// Add a DNS option, e.g. ndots:2 (repeatable)
    #[arg(long, value_name = "OPTION")]
    dns_option: Vec<String>,
    /// Add or update a label of the containers (repeatable)
    #[arg(long, value_name = "KEY=VALUE")]
    container_label: Vec<Label>,
}

/// Changes of lists at `weft service update`. Removals are applied first.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Container options")]
pub(super) struct ContainerChanges {
    /// Add or update a mount, in the format of "service create --mount" (repeatable)
    #[arg(long, value_name = "MOUNT", value_parser = mount::parse)]
    mount_add: Vec<wire::Mount>,
    /// Remove a mount by its target path (repeatable)
    #[arg(long, value_name = "TARGET")]
    mount_rm: Vec<String>,
    #[command(flatten)]
    capabilities: CapabilityFlags,
    /// Add a supplementary group of the user, by name or GID (repeatable)
    #[arg(long, value_name = "GROUP")]
    group_add: Vec<String>,
    /// Remove a supplementary group (repeatable)
    #[arg(long, value_name = "GROUP")]
    group_rm: Vec<String>,
    /// Add a security option, e.g. no-new-privileges or seccomp=unconfined (repeatable)
    #[arg(long, value_name = "OPTION")]
    security_opt_add: Vec<String>,
    /// Remove a security option (repeatable)
    #[arg(long, value_name = "OPTION")]
    security_opt_rm: Vec<String>,
    /// Add a device of the node: SOURCE[:TARGET[:rwm]], or a CDI name such as nvidia.com/gpu=0
    /// (repeatable)
    #[arg(long, value_name = "DEVICE", value_parser = device)]
    device_add: Vec<wire::Device>,
    /// Remove a device by its path on the node (repeatable)
    #[arg(long, value_name = "SOURCE")]
    device_rm: Vec<String>,
    /// Add or update a ulimit, e.g. nofile=1024:2048; -1: unlimited (repeatable)
    #[arg(long, value_name = "NAME=SOFT[:HARD]", value_parser = ulimit)]
    ulimit_add: Vec<wire::Ulimit>,
    /// Remove a ulimit (repeatable)
    #[arg(long, value_name = "NAME")]
    ulimit_rm: Vec<String>,
    /// Add or update a kernel parameter of the tasks' own namespaces, e.g. net.core.somaxconn=1024
    /// (repeatable)
    #[arg(long, value_name = "NAME=VALUE")]
    sysctl_add: Vec<Label>,
    /// Remove a kernel parameter (repeatable)
    #[arg(long, value_name = "NAME")]
    sysctl_rm: Vec<String>,
    /// Add an entry to /etc/hosts (repeatable)
    #[arg(long, value_name = "NAME:IP", value_parser = host)]
    host_add: Vec<wire::ExtraHost>,
    /// Remove the entries of a host, or one of them (repeatable)
    #[arg(long, value_name = "NAME[:IP]")]
    host_rm: Vec<String>,
    /// Ask this DNS server for names outside of the cluster, instead of the node's (repeatable)
    #[arg(long, value_name = "IP")]
    dns_add: Vec<IpAddr>,
    /// Remove a DNS server (repeatable)
    #[arg(long, value_name = "IP")]
    dns_rm: Vec<String>,
    /// Add a DNS search domain (repeatable)
    #[arg(long, value_name = "DOMAIN")]
    dns_search_add: Vec<String>,
    /// Remove a DNS search domain (repeatable)
    #[arg(long, value_name = "DOMAIN")]
    dns_search_rm: Vec<String>,
    /// Add a DNS option, e.g. ndots:2 (repeatable)
    #[arg(long, value_name = "OPTION")]
    dns_option_add: Vec<String>,
    /// Remove a DNS option (repeatable)
    #[arg(long, value_name = "OPTION")]
    dns_option_rm: Vec<String>,
    /// Add or update a label of the containers (repeatable)
    #[arg(long, value_name = "KEY=VALUE")]
    container_label_add: Vec<Label>,
    /// Remove a container label (repeatable)
    #[arg(long, value_name = "KEY")]
    container_label_rm: Vec<String>,
}

/// Capabilities, which `update` adds and drops by the same names as `create`.
#[derive(Debug, Default, Args)]
struct CapabilityFlags {
    /// Add a capability of Linux, e.g. NET_ADMIN, or ALL (repeatable)
    #[arg(long, value_name = "CAPABILITY", value_parser = capability)]
    cap_add: Vec<String>,
    /// Drop a capability of Linux, or ALL (repeatable)
    #[arg(long, value_name = "CAPABILITY", value_parser = capability)]
    cap_drop: Vec<String>,
}

impl From<ContainerLists> for ContainerChanges {
    fn from(lists: ContainerLists) -> Self {
        Self {
            mount_add: [lists.mount, lists.volume].concat(),
            capabilities: lists.capabilities,
            group_add: lists.group,
            security_opt_add: lists.security_opt,
            device_add: lists.device,
            ulimit_add: lists.ulimit,
            sysctl_add: lists.sysctl,
            host_add: lists.host,
            dns_add: lists.dns,
            dns_search_add: lists.dns_search,
            dns_option_add: lists.dns_option,
            container_label_add: lists.container_label,
            ..Self::default()
        }
    }
}

impl ContainerChanges {
    /// Applies the changes to `task`.
    pub(super) fn apply(self, task: &mut wire::TaskSpec, warnings: &mut Warnings) {
        let by_key = |old: &wire::Label, new: &wire::Label| old.key == new.key;
        let has_key = |label: &wire::Label, key: &str| label.key == key;
        let mut options = task.options.take().unwrap_or_default();
        let mut dns = options.dns.take().unwrap_or_default();
        let mut list = ListChange { warnings };
        list.change(
            ("mount at", &mut task.mounts),
            (self.mount_add, &self.mount_rm),
            |mount, target| same_path(&mount.target, target),
            |old, new| same_path(&old.target, &new.target),
        );
        let groups = (self.group_add, &self.group_rm);
        list.change_words("supplementary group", &mut options.groups, groups);
        let security = (self.security_opt_add, &self.security_opt_rm);
        list.change_words("security option", &mut options.security_opt, security);
        list.change(
            ("device", &mut options.devices),
            (self.device_add, &self.device_rm),
            |device, source| device.source == source,
            |old, new| old.source == new.source,
        );
        list.change(
            ("ulimit", &mut options.ulimits),
            (self.ulimit_add, &self.ulimit_rm),
            |limit, name| limit.name == name,
            |old, new| old.name == new.name,
        );
        let sysctls = (labels(self.sysctl_add), self.sysctl_rm.as_slice());
        let kind = ("kernel parameter", &mut options.sysctls);
        list.change(kind, sysctls, has_key, by_key);
        // A host may have several addresses, as in any hosts file.
        list.change(
            ("host entry", &mut options.extra_hosts),
            (self.host_add, &self.host_rm),
            |entry, gone| entry.name == gone || host(gone).is_ok_and(|gone| *entry == gone),
            |old, new| old == new,
        );
        let container_labels =
            (labels(self.container_label_add), self.container_label_rm.as_slice());
        let kind = ("container label", &mut options.labels);
        list.change(kind, container_labels, has_key, by_key);
        let servers = self.dns_add.iter().map(ToString::to_string).collect();
        list.change_words("DNS server", &mut dns.servers, (servers, &self.dns_rm));
        let search = (self.dns_search_add, &self.dns_search_rm);
        list.change_words("DNS search domain", &mut dns.search, search);
        let dns_options = (self.dns_option_add, &self.dns_option_rm);
        list.change_words("DNS option", &mut dns.options, dns_options);
        options.dns = given(dns);
        // What is added is no longer dropped, and the other way round.
        let (added, dropped) = (&mut options.cap_add, &mut options.cap_drop);
        put(self.capabilities.cap_add, added, dropped);
        put(self.capabilities.cap_drop, dropped, added);
        task.options = given(options);
    }
}

fn put(names: Vec<String>, to: &mut Vec<String>, from: &mut Vec<String>) {
    for name in names {
        from.retain(|other| *other != name);
        if !to.contains(&name) {
            to.push(name);
        }
    }
}

/// Changes lists as those of [`ListChanges`](super::list_changes::ListChanges) are: removals come
/// first, and what is replaced keeps its place.
struct ListChange<'a> {
    warnings: &'a mut Warnings,
}

impl ListChange<'_> {
    /// Removes the items that `is` named so, and adds others, each in place of the `same` one.
    fn change<T: Clone>(
        &mut self,
        (kind, list): (&str, &mut Vec<T>),
        (added, gone): (Vec<T>, &[String]),
        is: impl Fn(&T, &str) -> bool,
        same: impl Fn(&T, &T) -> bool,
    ) {
        let before = list.clone();
        for gone in gone {
            self.warnings.remove(list, kind, gone, |item| is(item, gone));
        }
        for item in added {
            match list.iter_mut().find(|old| same(old, &item)) {
                Some(old) => *old = item,
                None => list.push(item),
            }
        }
        keep_order(list, &before, same);
    }

    fn change_words(
        &mut self,
        kind: &str,
        list: &mut Vec<String>,
        changes: (Vec<String>, &Vec<String>),
    ) {
        let is = |item: &String, gone: &str| item == gone;
        let (added, gone) = changes;
        self.change((kind, list), (added, gone), is, |old, new| old == new);
    }
}

/// Whether two paths are one: `/data/` is `/data`.
fn same_path(one: &str, other: &str) -> bool {
    Path::new(one) == Path::new(other)
}

fn labels(labels: Vec<Label>) -> Vec<wire::Label> {
    labels.into_iter().map(Into::into).collect()
}

fn capability(text: &str) -> Result<String, String> {
    capability_name(text)
        .map(str::to_owned)
        .ok_or_else(|| "expected a capability such as NET_ADMIN, or ALL".to_owned())
}

fn device(text: &str) -> Result<wire::Device, String> {
    let parts: Vec<&str> = text.split(':').collect();
    let (source, target, permissions) = match parts.as_slice() {
        [source] => (*source, "", ""),
        [source, target] if target.starts_with('/') => (*source, *target, ""),
        [source, permissions] => (*source, "", *permissions),
        [source, target, permissions] => (*source, *target, *permissions),
        _ => return Err("expected e.g. /dev/fuse or /dev/sda:/dev/xvda:r".to_owned()),
    };
    Ok(wire::Device {
        source: source.to_owned(),
        target: target.to_owned(),
        permissions: permissions.to_owned(),
    })
}

fn ulimit(text: &str) -> Result<wire::Ulimit, String> {
    let wrong = || "expected NAME=SOFT or NAME=SOFT:HARD, e.g. nofile=1024:2048".to_owned();
    let (name, limits) = text.split_once('=').ok_or_else(wrong)?;
    let (soft, hard) = limits.split_once(':').unwrap_or((limits, limits));
    let number = |text: &str| text.parse::<i64>().map_err(|_| wrong());
    Ok(wire::Ulimit { name: name.to_owned(), soft: number(soft)?, hard: number(hard)? })
}

/// Parses `NAME:IP` as in Docker; IPv6 addresses contain colons themselves.
fn host(text: &str) -> Result<wire::ExtraHost, String> {
    let wrong = || "expected NAME:IP, e.g. db:192.0.2.7".to_owned();
    let (name, addr) = text.split_once([':', '=']).ok_or_else(wrong)?;
    let addr: IpAddr = addr.trim_matches(['[', ']']).parse().map_err(|_| wrong())?;
    Ok(wire::ExtraHost { name: name.to_owned(), addr: addr.to_string() })
}

#[cfg(test)]
#[path = "container_tests.rs"]
mod tests;

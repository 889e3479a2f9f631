//! Converts and validates container options.

use crate::convert::capability::capability_name;
use crate::convert::field::shown;
use crate::convert::task_spec::without_nul;
use crate::convert::{ConvertError, field};
use crate::spec::{
    ContainerOptions, Device, DnsOptions, ExtraHost, HOST_GATEWAY, HostAddress, Labels, LogDriver,
    NetworkOwner, NodeAccess, Ulimit,
};
use crate::wire;
use std::ops::RangeInclusive;

/// Names of resource limits (getrlimit(2)), as Docker spells them.
const ULIMITS: [&str; 15] = [
    "core",
    "cpu",
    "data",
    "fsize",
    "locks",
    "memlock",
    "msgqueue",
    "nice",
    "nofile",
    "nproc",
    "rss",
    "rtprio",
    "rttime",
    "sigpending",
    "stack",
];
/// Range of `oom_score_adj` (proc(5)).
const OOM_SCORES: RangeInclusive<i32> = -1000..=1000;
/// Security options that Docker knows.
const SECURITY_OPTS: [&str; 6] =
    ["apparmor", "label", "no-new-privileges", "seccomp", "systempaths", "writable-cgroups"];
/// Kernel parameters of the IPC and UTS namespaces. Those of network namespaces all start with
/// `net.`.
const NAMESPACED_SYSCTLS: [&str; 9] = [
    "kernel.domainname",
    "kernel.msgmax",
    "kernel.msgmnb",
    "kernel.msgmni",
    "kernel.sem",
    "kernel.shm_rmid_forced",
    "kernel.shmall",
    "kernel.shmmax",
    "kernel.shmmni",
];

impl From<&ContainerOptions> for wire::ContainerOptions {
    fn from(options: &ContainerOptions) -> Self {
        wire::ContainerOptions {
            init: options.init,
            tty: options.tty,
            open_stdin: options.open_stdin,
            attached: options.attached.map(Into::into),
            host_pid: options.host_pid,
            host_ipc: options.host_ipc,
            gpus: options.gpus.as_ref().map(Into::into),
            read_only: options.read_only,
            groups: options.groups.clone(),
            cap_add: options.cap_add.clone(),
            cap_drop: options.cap_drop.clone(),
            security_opt: options.security_opt.clone(),
            privileged: options.privileged,
            ulimits: options
                .ulimits
                .iter()
                .map(|limit| wire::Ulimit {
                    name: limit.name.clone(),
                    soft: limit.soft,
                    hard: limit.hard,
                })
                .collect(),
            sysctls: field::wire_labels(&options.sysctls),
            pids_limit: options.pids_limit,
            shm_bytes: options.shm_bytes,
            devices: options
                .devices
                .iter()
                .map(|device| wire::Device {
                    source: device.source.clone(),
                    target: device.target.clone(),
                    permissions: device.permissions.clone(),
                })
                .collect(),
            oom_score_adj: options.oom_score_adj,
            extra_hosts: options
                .extra_hosts
                .iter()
                .map(|host| wire::ExtraHost {
                    name: host.name.clone(),
                    addr: host.addr.to_string(),
                })
                .collect(),
            granted_node_access: match options.granted_node_access {
                NodeAccess::None => wire::NodeAccess::Unspecified,
                NodeAccess::Own => wire::NodeAccess::Own,
                NodeAccess::All => wire::NodeAccess::All,
            }
            .into(),
            dns: (!options.dns.is_default()).then(|| wire::DnsOptions {
                servers: field::texts(&options.dns.servers),
                search: options.dns.search.clone(),
                options: options.dns.options.clone(),
            }),
            log_driver: options.log_driver.as_ref().map(|driver| wire::LogDriver {
                name: driver.name.clone(),
                options: field::wire_labels(&driver.options),
            }),
            labels: field::wire_labels(&options.labels),
            disk_bytes: options.disk_bytes,
            host_network: options.host_network,
            network_owner: options.network_owner.as_ref().map(|owner| wire::NetworkOwner {
                service: owner.service.to_string(),
                healthy: owner.healthy,
            }),
            shares_network: options.shares_network,
        }
    }
}

pub(super) fn read(wire: wire::ContainerOptions) -> Result<ContainerOptions, ConvertError> {
    let within = |field: &'static str| move |error: ConvertError| error.within(field);
    if let Some(score) = wire.oom_score_adj.filter(|score| !OOM_SCORES.contains(score)) {
        let problem = format!("invalid score {score}: expected -1000 to 1000");
        return Err(ConvertError::at("oom_score_adj", problem));
    }
    Ok(ContainerOptions {
        granted_node_access: match wire.granted_node_access() {
            wire::NodeAccess::Unspecified => NodeAccess::None,
            wire::NodeAccess::Own => NodeAccess::Own,
            wire::NodeAccess::All => NodeAccess::All,
        },
        init: wire.init,
        tty: wire.tty,
        open_stdin: wire.open_stdin,
        attached: wire.attached.map(Into::into),
        host_pid: wire.host_pid,
        host_ipc: wire.host_ipc,
        read_only: wire.read_only,
        groups: field::list("groups", wire.groups, |text| word("group", text))?,
        cap_add: field::list("cap_add", wire.cap_add, |text| read_capability(&text))?,
        cap_drop: field::list("cap_drop", wire.cap_drop, |text| read_capability(&text))?,
        security_opt: field::list("security_opt", wire.security_opt, read_security_opt)?,
        privileged: wire.privileged,
        ulimits: read_ulimits(wire.ulimits)?,
        sysctls: read_sysctls(wire.sysctls)?,
        pids_limit: wire.pids_limit,
        shm_bytes: wire.shm_bytes,
        devices: field::list("devices", wire.devices, read_device)?,
        gpus: wire.gpus.map(TryInto::try_into).transpose().map_err(within("gpus"))?,
        oom_score_adj: wire.oom_score_adj,
        extra_hosts: field::list("extra_hosts", wire.extra_hosts, |host| {
            Ok(ExtraHost {
                name: word("host name", host.name).map_err(within("name"))?,
                addr: match host.addr.as_str() {
                    HOST_GATEWAY => HostAddress::Gateway,
                    addr => HostAddress::Ip(field::ip("addr", addr)?),
                },
            })
        })?,
        dns: read_dns(wire.dns.unwrap_or_default()).map_err(within("dns"))?,
        log_driver: wire
            .log_driver
            .map(read_log_driver)
            .transpose()
            .map_err(within("log_driver"))?,
        labels: field::labels(wire.labels)?,
        disk_bytes: wire.disk_bytes,
        host_network: wire.host_network,
        network_owner: wire
            .network_owner
            .map(read_network_owner)
            .transpose()
            .map_err(within("network_owner"))?,
        shares_network: wire.shares_network,
    })
}

fn read_network_owner(wire: wire::NetworkOwner) -> Result<NetworkOwner, ConvertError> {
    Ok(NetworkOwner { service: field::parse("service", &wire.service)?, healthy: wire.healthy })
}

/// Validates a value for a whitespace-separated file: not empty, and without whitespace.
fn word(what: &str, text: String) -> Result<String, ConvertError> {
    let ends = |c: char| c.is_whitespace() || c.is_control();
    if text.is_empty() || text.contains(ends) {
        let text = shown(&text);
        let problem = format!("invalid {what} {text}: expected a word without white space");
        return Err(ConvertError::new(problem));
    }
    Ok(text)
}

fn read_capability(text: &str) -> Result<String, ConvertError> {
    let name = capability_name(text).ok_or_else(|| {
        let text = shown(text);
        ConvertError::new(format!(
            "invalid capability {text}: expected one like CAP_NET_ADMIN, or ALL"
        ))
    })?;
    Ok(name.to_owned())
}

fn read_security_opt(text: String) -> Result<String, ConvertError> {
    without_nul("", &text)?;
    let key = text.split(['=', ':']).next().unwrap_or_default();
    if !SECURITY_OPTS.contains(&key) {
        return Err(ConvertError::new(format!(
            "invalid security option {}: expected one of {}",
            shown(&text),
            SECURITY_OPTS.join(", ")
        )));
    }
    Ok(text)
}

fn read_ulimits(wire: Vec<wire::Ulimit>) -> Result<Vec<Ulimit>, ConvertError> {
    let limits = field::list("ulimits", wire, |limit| {
        let wire::Ulimit { name, soft, hard } = limit;
        if !ULIMITS.contains(&name.as_str()) {
            let known = ULIMITS.join(", ");
            let problem = format!("invalid limit {}: expected one of {known}", shown(&name));
            return Err(ConvertError::at("name", problem));
        }
        let rank = |limit: i64| if limit == -1 { i64::MAX } else { limit };
        if soft < -1 || hard < -1 || rank(soft) > rank(hard) {
            let problem = format!(
                "invalid limits {soft}:{hard} of {name}: expected a soft limit of at most the hard \
                 one; -1 means unlimited"
            );
            return Err(ConvertError::at("soft", problem));
        }
        Ok(Ulimit { name, soft, hard })
    })?;
    for (index, limit) in limits.iter().enumerate() {
        if limits.iter().take(index).any(|other| other.name == limit.name) {
            let field = format!("ulimits[{index}].name");
            return Err(ConvertError::at(&field, format!("{} is given twice", limit.name)));
        }
    }
    Ok(limits)
}

fn read_sysctls(wire: Vec<wire::Label>) -> Result<Labels, ConvertError> {
    let sysctls =
        field::labels(wire).map_err(|error| ConvertError::at("sysctls", error.problem()))?;
    let own = |name: &str| {
        name.starts_with("net.")
            || name.starts_with("fs.mqueue.")
            || NAMESPACED_SYSCTLS.contains(&name)
    };
    match sysctls.keys().find(|name| !own(name)) {
        None => Ok(sysctls),
        Some(name) => Err(ConvertError::at(
            "sysctls",
            format!(
                "{} is not namespaced and would affect the whole node: tasks can set net.*, \
                 fs.mqueue.* and {}",
                shown(name),
                NAMESPACED_SYSCTLS.join(", ")
            ),
        )),
    }
}

fn read_device(wire: wire::Device) -> Result<Device, ConvertError> {
    let wire::Device { source, target, permissions } = wire;
    without_nul("source", &source)?;
    // Container Device Interface: VENDOR/CLASS=NAME.
    let by_name = source.split_once('/').is_some_and(|(vendor, rest)| {
        !vendor.is_empty()
            && rest
                .split_once('=')
                .is_some_and(|(class, name)| !class.is_empty() && !name.is_empty())
    });
    if !source.starts_with('/') && !by_name {
        let problem = format!(
            "invalid device {}: expected a path like /dev/fuse or a name like nvidia.com/gpu=0",
            shown(&source)
        );
        return Err(ConvertError::at("source", problem));
    }
    without_nul("target", &target)?;
    // The default for a CDI name is that name, and specs are read again once they are stored.
    if !target.is_empty() && !target.starts_with('/') && target != source {
        let problem = format!("{} is relative: start it with '/'", shown(&target));
        return Err(ConvertError::at("target", problem));
    }
    if permissions.chars().any(|c| !"rwm".contains(c)) {
        let problem = format!(
            "invalid permissions {}: expected a combination of r, w and m",
            shown(&permissions)
        );
        return Err(ConvertError::at("permissions", problem));
    }
    let or = |text: String, default: &str| if text.is_empty() { default.to_owned() } else { text };
    Ok(Device { target: or(target, &source), permissions: or(permissions, "rwm"), source })
}

fn read_dns(wire: wire::DnsOptions) -> Result<DnsOptions, ConvertError> {
    Ok(DnsOptions {
        servers: field::list("servers", wire.servers, |text| field::ip("", &text))?,
        search: field::list("search", wire.search, |text| word("search domain", text))?,
        options: field::list("options", wire.options, |text| word("option", text))?,
    })
}

fn read_log_driver(wire: wire::LogDriver) -> Result<LogDriver, ConvertError> {
    Ok(LogDriver {
        name: word("log driver", wire.name).map_err(|error| error.within("name"))?,
        options: field::labels(wire.options)
            .map_err(|error| ConvertError::at("options", error.problem()))?,
    })
}

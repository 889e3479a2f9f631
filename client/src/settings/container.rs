//! Describes the options of a container.

use crate::settings::{Group, Value, flag, many, named, pairs, size};
use weft_proto::spec::{ContainerOptions, Device, DnsOptions, ExtraHost, Ulimit};
use weft_units::format;

/// Describes those that are not the default, most of them by the names of their flags.
pub(super) fn options(options: &ContainerOptions) -> Group {
    let ContainerOptions {
        init,
        tty,
        open_stdin,
        // Only for `weft run`, and only while it runs.
        attached: _,
        host_pid,
        host_ipc,
        read_only,
        groups,
        cap_add,
        cap_drop,
        security_opt,
        privileged,
        ulimits,
        sysctls,
        pids_limit,
        shm_bytes,
        devices,
        gpus,
        oom_score_adj,
        extra_hosts,
        // The managers fill it in.
        granted_node_access: _,
        dns: DnsOptions { servers, search, options: dns_options },
        log_driver,
        // They are listed with the service's.
        labels: _,
        disk_bytes,
        host_network,
        network_owner,
        shares_network,
    } = options;
    let ulimits = ulimits.iter().map(|Ulimit { name, soft, hard }| format!("{name}={soft}:{hard}"));
    let hosts = extra_hosts.iter().map(|ExtraHost { name, addr }| format!("{name}:{addr}"));
    let flags = [
        flag("read-only", *read_only),
        flag("init", *init == Some(true)),
        flag("tty", *tty),
        flag("pid host", *host_pid),
        flag("ipc host", *host_ipc),
        flag("privileged", *privileged),
        flag("network host", *host_network),
        named("network of", network_owner.iter().map(|owner| &owner.service)),
        flag("shares its network", *shares_network),
        flag("node-access", options.node_access_label() == Some(true)),
        named("group", groups),
        named("cap-add", cap_add),
        named("cap-drop", cap_drop),
        named("security-opt", security_opt),
        named("device", devices.iter().map(|device| &device.source)),
        named("gpus", gpus),
        named("ulimit", ulimits),
        named("sysctl", pairs(sysctls)),
        named("host", hosts),
        named("dns", servers),
        named("limit-pids", (*pids_limit > 0).then_some(pids_limit)),
    ];
    let mut flags = many(flags.into_iter().flatten());
    flags.extend(shm_size(*shm_bytes));
    flags.extend(many(named("log-driver", log_driver.iter().map(|driver| &driver.name))));
    vec![
        ("Options", flags),
        ("Init process", many(flag("none", *init == Some(false)))),
        ("Standard input", many(flag("open", *open_stdin))),
        ("Devices", many(devices.iter().map(device))),
        ("OOM score", many(oom_score_adj)),
        ("Disk limit", many(size(*disk_bytes))),
        ("DNS search", many(search)),
        ("DNS options", many(dns_options)),
        ("Log options", many(log_driver.iter().flat_map(|driver| pairs(&driver.options)))),
    ]
}

fn shm_size(bytes: u64) -> Option<Value> {
    let (rounded, exact) = (format::rounded_bytes(bytes), size(bytes)?);
    let is_exact = rounded.replace(".0", "") == exact;
    let details = (!is_exact).then(|| format!("exactly {exact}"));
    Some(Value::with_details(format!("shm-size {rounded}"), [details]))
}

fn device(Device { source, target, permissions }: &Device) -> String {
    format!("{source} at {target} ({permissions})")
}

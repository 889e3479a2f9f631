//! Describes a service's spec as named settings, each with a line for each of its values. Pure.

use crate::views::pairs;
use serde::Serialize;
use std::collections::BTreeMap;
use weft_client::terminal_text::command_line;
use weft_proto::wire;

/// Names of networks, by ID.
pub(super) type NetworkNames = BTreeMap<String, String>;

/// A setting that has a value. Its name is unique among all groups.
#[derive(Debug, Serialize)]
pub(super) struct Setting {
    group: &'static str,
    pub(super) name: &'static str,
    pub(super) values: Vec<Value>,
}

#[derive(Debug, Serialize)]
pub(super) struct Value {
    pub(super) text: String,
    /// The page of the object that it names, as in `volumes/db`; empty if there is none.
    link: String,
}

type Group = Vec<(&'static str, Vec<Value>)>;

/// Lists all settings that have a value.
pub(super) fn settings(spec: &wire::ServiceSpec, networks: &NetworkNames) -> Vec<Setting> {
    let task = spec.task.clone().unwrap_or_default();
    let options = task.options.clone().unwrap_or_default();
    let labels = vec![
        ("Service labels", many(pairs(&spec.labels))),
        ("Container labels", many(pairs(&options.labels))),
    ];
    let groups = [
        ("Program", program(&task)),
        ("Storage", storage(&task)),
        ("Network", network(spec, &task, &options, networks)),
        ("Resources and placement", placement(spec, &task, &options)),
        ("Life cycle", life_cycle(spec, &task)),
        ("Container", container(&options)),
        ("Labels", labels),
    ];
    let mut all = Vec::new();
    for (group, settings) in groups {
        all.extend(settings.into_iter().map(|(name, values)| Setting { group, name, values }));
    }
    all.retain(|setting| !setting.values.is_empty());
    all
}

fn program(task: &wire::TaskSpec) -> Group {
    let image = task.image.clone().unwrap_or_default();
    let pull = match image.pull() {
        wire::PullPolicy::Always => "always",
        wire::PullPolicy::Never => "never",
        wire::PullPolicy::Missing | wire::PullPolicy::Unspecified => "",
    };
    let entrypoint = image.entrypoint.as_ref().map(|it| match it.words.as_slice() {
        [] => "none".to_owned(),
        words => command_line(words),
    });
    vec![
        ("Image", one(&image.reference)),
        ("Digest", one(&image.digest)),
        ("Pull", one(pull)),
        ("Entrypoint", many(entrypoint)),
        ("Command", one(&command_line(&task.command))),
        ("Environment", many(task.env.clone())),
        ("Working directory", one(&task.working_dir)),
        ("User", one(&task.user)),
    ]
}

fn storage(task: &wire::TaskSpec) -> Group {
    let files = |kind: wire::MaterialKind, place: &str| -> Vec<Value> {
        let of_kind = task.files.iter().filter(|file| file.kind() == kind);
        let value = |file: &wire::FileReference| Value {
            text: listed([
                Some(format!("{} at {}", file.name, file.target)),
                Some(format!("version {}", file.version)),
                owner(file.uid, file.gid),
                file.mode.map(|mode| format!("mode {mode:04o}")),
            ]),
            link: format!("{place}/{}", file.material_id),
        };
        of_kind.map(value).collect()
    };
    vec![
        ("Mounts", task.mounts.iter().map(mount).collect()),
        ("Secrets", files(wire::MaterialKind::Secret, "secrets")),
        ("Configs", files(wire::MaterialKind::Config, "configs")),
    ]
}

fn mount(mount: &wire::Mount) -> Value {
    let name = &mount.source;
    let (source, link) = match mount.kind() {
        wire::mount::Kind::Volume if name.is_empty() => ("volume of the slot".to_owned(), None),
        // A template names another volume for each task.
        wire::mount::Kind::Volume => {
            (format!("volume {name}"), (!name.contains("{{")).then(|| format!("volumes/{name}")))
        }
        wire::mount::Kind::Tmpfs => ("tmpfs".to_owned(), None),
        wire::mount::Kind::Bind | wire::mount::Kind::Unspecified => (name.clone(), None),
    };
    let text = listed([
        Some(format!("{source} at {}", mount.target)),
        flag("read-only", mount.read_only),
        named("subpath", &mount.subpath),
        named("propagation", &mount.propagation),
        flag("created if missing", mount.create_source),
        named("driver", &mount.driver),
        named("options", &pairs(&mount.driver_options).join(" ")),
        named("labels", &pairs(&mount.labels).join(" ")),
        flag("nocopy", mount.no_copy),
        size("size", mount.size_bytes),
        mount.mode.map(|mode| format!("mode {mode:04o}")),
        owner(mount.uid, mount.gid),
        flag("exec", mount.exec),
    ]);
    Value { text, link: link.unwrap_or_default() }
}

fn network(
    spec: &wire::ServiceSpec,
    task: &wire::TaskSpec,
    options: &wire::ContainerOptions,
    names: &NetworkNames,
) -> Group {
    let attached = |on: &wire::NetworkAttachment| Value {
        text: listed([
            Some(names.get(&on.network_id).unwrap_or(&on.network_id).clone()),
            named("aliases", &on.aliases.join(" ")),
            named("address", &on.address),
        ]),
        link: format!("networks/{}", on.network_id),
    };
    let endpoint = match (spec.endpoint_mode(), spec.vip_scheduler()) {
        (wire::EndpointMode::Dnsrr, _) => "dnsrr",
        (_, wire::VipScheduler::Wrr) => "vip, wrr",
        (_, wire::VipScheduler::Lc) => "vip, lc",
        (_, wire::VipScheduler::Sh) => "vip, sh",
        (_, wire::VipScheduler::Rr | wire::VipScheduler::Unspecified) => "vip",
    };
    let hosts = options.extra_hosts.iter().map(|host| format!("{}:{}", host.name, host.addr));
    let dns = options.dns.clone().unwrap_or_default();
    vec![
        ("Networks", task.networks.iter().map(attached).collect()),
        ("Published ports", many(spec.ports.iter().map(port))),
        ("Host ports", many(task.host_ports.iter().map(port))),
        ("PROXY protocol", many(task.proxy_protocol.iter().map(|it| format!("{it}/tcp")))),
        ("Endpoint mode", one(endpoint)),
        ("Prefer", if spec.prefer == "none" { Vec::new() } else { one(&spec.prefer) }),
        ("Hostname", one(&task.hostname)),
        ("Extra hosts", many(hosts)),
        ("DNS servers", many(dns.servers)),
        ("DNS search", many(dns.search)),
        ("DNS options", many(dns.options)),
    ]
}

fn port(port: &wire::Port) -> String {
    let protocol = match port.protocol() {
        wire::Protocol::Udp => "udp",
        wire::Protocol::Sctp => "sctp",
        wire::Protocol::Tcp | wire::Protocol::Unspecified => "tcp",
    };
    let published = match port.published {
        0 => "any".to_owned(),
        number => number.to_string(),
    };
    let mapping = format!("{published}->{}/{protocol}", port.target);
    listed([Some(mapping), named("only on", &port.address)])
}

fn placement(
    spec: &wire::ServiceSpec,
    task: &wire::TaskSpec,
    options: &wire::ContainerOptions,
) -> Group {
    let mode = match (&spec.replicated, &spec.replicated_job, &spec.global_job) {
        (Some(mode), _, _) => format!("replicated, replicas {}", mode.replicas),
        (None, Some(job), _) => listed([
            Some(format!("job, completions {}", job.completions)),
            (job.max_concurrent > 0).then(|| format!("{} at a time", job.max_concurrent)),
        ]),
        (None, None, Some(_)) => "global job".to_owned(),
        (None, None, None) => "global".to_owned(),
    };
    let mut limits = resources(task.limits.as_ref());
    limits.extend((options.pids_limit > 0).then(|| format!("processes {}", options.pids_limit)));
    limits.extend(size("disk", options.disk_bytes));
    let mut reserved = resources(task.reservations.as_ref());
    reserved.extend(task.reserved_generic.iter().map(|it| format!("{}={}", it.name, it.count)));
    vec![
        ("Mode", one(&mode)),
        ("Limits", many(limits)),
        ("Reservations", many(reserved)),
        ("Constraints", many(task.constraints.clone())),
        ("Spread over", many(task.preferences.iter().map(|it| it.key.clone()))),
        (
            "Tasks per node",
            many((task.max_per_node > 0).then(|| format!("at most {}", task.max_per_node))),
        ),
    ]
}

fn resources(resources: Option<&wire::Resources>) -> Vec<String> {
    let (nano, memory) = resources.map_or((0, 0), |it| (it.nano_cpus, it.memory_bytes));
    let cpus = format!("{}.{:09}", nano / 1_000_000_000, nano % 1_000_000_000);
    let cpus = cpus.trim_end_matches('0').trim_end_matches('.');
    (nano > 0).then(|| format!("CPUs {cpus}")).into_iter().chain(size("memory", memory)).collect()
}

fn life_cycle(spec: &wire::ServiceSpec, task: &wire::TaskSpec) -> Group {
    let stop = listed([
        named("signal", &task.stop_signal),
        task.stop_grace_ms.map(|grace| format!("killed after {}", span(grace))),
    ]);
    vec![
        ("Schedule (UTC)", one(&spec.schedule)),
        ("Health check", many(task.health.as_ref().map(health_check).unwrap_or_default())),
        ("Restart", many(task.restart.as_ref().map(restart))),
        ("Stop", one(&stop)),
        ("Update", many(spec.update.as_ref().map(update))),
        ("Rollback", many(spec.rollback.as_ref().map(update))),
    ]
}

fn health_check(check: &wire::HealthCheck) -> Vec<String> {
    let command = match check.command.as_slice() {
        [] => "the image's command".to_owned(),
        [none] if none == "NONE" => return vec!["none".to_owned()],
        [shell, option, script] if shell == "/bin/sh" && option == "-c" => script.clone(),
        words => command_line(words),
    };
    let timing = listed([
        time("interval", check.interval_ms),
        time("timeout", check.timeout_ms),
        (check.retries > 0).then(|| format!("retries {}", check.retries)),
        time("start period", check.start_period_ms),
        time("start interval", check.start_interval_ms),
    ]);
    vec![command, timing]
}

fn restart(policy: &wire::RestartPolicy) -> String {
    let condition = match policy.condition() {
        wire::RestartCondition::None => return "never".to_owned(),
        wire::RestartCondition::OnFailure => "on failure",
        wire::RestartCondition::Any | wire::RestartCondition::Unspecified => "always",
    };
    listed([
        Some(condition.to_owned()),
        time("delay", policy.delay_ms),
        (policy.max_attempts > 0).then(|| format!("attempts {}", policy.max_attempts)),
        time("window", policy.window_ms),
    ])
}

fn update(config: &wire::UpdateConfig) -> String {
    let parallelism = match config.parallelism {
        0 => "all at once".to_owned(),
        count => format!("{count} at a time"),
    };
    let order = match config.order() {
        _ if config.automatic_order => "automatic order",
        wire::UpdateOrder::StartFirst => "start-first",
        wire::UpdateOrder::StopFirst | wire::UpdateOrder::Unspecified => "stop-first",
    };
    let action = match config.failure_action() {
        wire::FailureAction::Continue => "continue",
        wire::FailureAction::Rollback => "roll back",
        wire::FailureAction::Pause | wire::FailureAction::Unspecified => "pause",
    };
    let ratio = f64::from(config.max_failure_thousandths) / 1000.0;
    listed([
        Some(parallelism),
        time("delay", config.delay_ms),
        Some(order.to_owned()),
        config.monitor_ms.map(|monitor| format!("monitored for {}", span(monitor))),
        Some(format!("{action} on failure")),
        (ratio > 0.0).then(|| format!("max failure ratio {ratio}")),
    ])
}

fn container(options: &wire::ContainerOptions) -> Group {
    let switches = [
        flag("privileged", options.privileged),
        flag("read-only", options.read_only),
        options.init.map(|on| if on { "init" } else { "no init" }.to_owned()),
        flag("tty", options.tty),
        flag("open stdin", options.open_stdin),
        flag("pid host", options.host_pid),
        flag("ipc host", options.host_ipc),
        flag("network host", options.host_network),
        size("shm-size", options.shm_bytes),
        options.oom_score_adj.map(|score| format!("oom-score-adj {score}")),
    ];
    let ulimits = options.ulimits.iter().map(|it| format!("{}={}:{}", it.name, it.soft, it.hard));
    let devices = options.devices.iter().map(|it| {
        listed([Some(it.source.clone()), named("at", &it.target), Some(it.permissions.clone())])
    });
    let gpus = options.gpus.clone().and_then(|it| weft_proto::spec::GpuRequest::try_from(it).ok());
    let logs = options.log_driver.clone().unwrap_or_default();
    vec![
        ("Options", many(switches.into_iter().flatten())),
        ("Added capabilities", many(options.cap_add.clone())),
        ("Dropped capabilities", many(options.cap_drop.clone())),
        ("Security options", many(options.security_opt.clone())),
        ("Groups", many(options.groups.clone())),
        ("Devices", many(devices)),
        ("GPUs", many(gpus.map(|request| request.to_string()))),
        ("Ulimits", many(ulimits)),
        ("Sysctls", many(pairs(&options.sysctls))),
        ("Log driver", one(&logs.name)),
        ("Log options", many(pairs(&logs.options))),
    ]
}

fn one(text: &str) -> Vec<Value> {
    many([text.to_owned()])
}

/// Makes values of the texts that are not empty.
fn many(texts: impl IntoIterator<Item = String>) -> Vec<Value> {
    let given = texts.into_iter().filter(|text| !text.is_empty());
    given.map(|text| Value { text, link: String::new() }).collect()
}

/// Joins the parts that are given.
fn listed(parts: impl IntoIterator<Item = Option<String>>) -> String {
    parts.into_iter().flatten().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ")
}

fn flag(name: &str, on: bool) -> Option<String> {
    on.then(|| name.to_owned())
}

fn named(name: &str, value: &str) -> Option<String> {
    (!value.is_empty()).then(|| format!("{name} {value}"))
}

fn owner(uid: u32, gid: u32) -> Option<String> {
    ((uid, gid) != (0, 0)).then(|| format!("owner {uid}:{gid}"))
}

/// Formats bytes in the largest unit that divides them, so that no two sizes look alike.
fn size(name: &str, bytes: u64) -> Option<String> {
    let units: [(u32, &str); 3] = [(30, "GiB"), (20, "MiB"), (10, "KiB")];
    let fitting = units.into_iter().find(|(shift, _)| bytes.trailing_zeros() >= *shift);
    let (shift, unit) = fitting.unwrap_or((0, "B"));
    (bytes > 0).then(|| format!("{name} {} {unit}", bytes >> shift))
}

fn time(name: &str, millis: u64) -> Option<String> {
    (millis > 0).then(|| format!("{name} {}", span(millis)))
}

/// Formats milliseconds in the largest unit that divides them.
fn span(millis: u64) -> String {
    let units: [(u64, &str); 3] = [(3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let fitting =
        units.into_iter().find(|(length, _)| millis >= *length && millis.is_multiple_of(*length));
    let (length, unit) = fitting.unwrap_or((1, "ms"));
    format!("{}{unit}", millis / length)
}

//! Formats services.

use crate::render::port::{host_ports, ports};
use crate::render::{container, table, time, unit};
use serde::Serialize;
use std::collections::BTreeMap;
use std::net::Ipv6Addr;
use std::time::Duration;
use weft_client::terminal_text::command_line;
use weft_proto::object::{Network, Service, UpdateState};
use weft_proto::spec::{
    EndpointMode, FailureAction, HealthCheck, HostPort, ImageRef, Labels, Mode, Port, Ratio,
    Resources, RestartCondition, Schedule, TaskSpec, UpdateConfig, UpdateOrder, VipScheduler,
};
use weft_proto::time::Timestamp;
use weft_proto::{Name, NetworkId, ServiceId};

/// Task counts of a service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Counts {
    /// Running tasks.
    pub(crate) running: u32,
    /// Tasks that should run; for a job, that must complete.
    pub(crate) wanted: u32,
    /// Tasks that have succeeded and are not restarted; for a job, in the current run.
    pub(crate) completed: u32,
}

impl Counts {
    /// Checks whether a service in this mode has as many running or completed tasks as it needs.
    pub(crate) fn is_ready(self, mode: Mode) -> bool {
        let running = if mode.is_job() { 0 } else { self.running };
        running + self.completed >= self.wanted
    }
}

/// Service in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ServiceRow {
    pub(crate) id: ServiceId,
    pub(crate) name: Name,
    pub(crate) mode: String,
    /// Number of running tasks.
    pub(crate) running: u32,
    /// Number of tasks that should run; for a job, that must complete in the current run.
    pub(crate) replicas: u32,
    /// For a job: number of completed tasks; null for services.
    pub(crate) completed: Option<u32>,
    /// State of the last update; null before the first.
    pub(crate) update: Option<UpdateState>,
    /// Reason for that state, if any.
    pub(crate) update_message: String,
    pub(crate) runtime: &'static str,
    /// Container image, as specified; absent for host processes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) image: Option<ImageRef>,
    pub(crate) command: Vec<String>,
    pub(crate) ports: Vec<Port>,
    /// Ports published in host mode.
    pub(crate) host_ports: Vec<HostPort>,
    pub(crate) labels: Labels,
    /// Cron schedule of a job; null if it runs once.
    pub(crate) schedule: Option<Schedule>,
    /// Start of the next scheduled run, in milliseconds of Unix time.
    pub(crate) next_run: Option<Timestamp>,
    /// Whether the service was stopped with `weft service stop`.
    pub(crate) stopped: bool,
    /// Show the ID and command in full.
    #[serde(skip)]
    pub(crate) whole: bool,
}

/// Converts services to rows, by name.
pub(crate) fn rows(services: &[(Service, Counts)]) -> Vec<ServiceRow> {
    let mut rows: Vec<ServiceRow> = services.iter().map(row).collect();
    rows.sort_by(|a, b| a.name.cmp(&b.name));
    rows
}

fn row((service, counts): &(Service, Counts)) -> ServiceRow {
    let spec = &service.spec;
    ServiceRow {
        id: service.id,
        name: spec.name.clone(),
        mode: spec.mode.to_string(),
        running: counts.running,
        replicas: counts.wanted,
        completed: (spec.mode.is_job() || counts.completed > 0 && counts.running == 0)
            .then_some(counts.completed),
        update: service.update.as_ref().map(|status| status.state),
        runtime: spec.task.runtime.name(),
        update_message: service
            .update
            .as_ref()
            .map(|status| status.message.clone())
            .unwrap_or_default(),
        image: spec.task.image.as_ref().map(|image| image.reference.clone()),
        command: spec.task.command.clone(),
        ports: service.ports.clone(),
        host_ports: service.spec.task.host_ports.clone(),
        labels: spec.labels.clone(),
        schedule: spec.schedule.clone(),
        next_run: None,
        stopped: service.stopped,
        whole: false,
    }
}

/// Adds the next runs of scheduled jobs to rows.
pub(crate) fn schedule_runs(rows: &mut [ServiceRow], now: Timestamp) {
    for row in rows {
        let schedule = row.schedule.as_ref();
        row.next_run = schedule.and_then(|schedule| schedule.next_after(now));
    }
}

/// Formats the table, with the reasons why updates are paused below it.
pub(crate) fn table(rows: &[ServiceRow]) -> String {
    let mut text = columns(rows);
    let paused =
        rows.iter().filter_map(|row| Some((&row.name, paused(row.update?, &row.update_message)?)));
    for (index, (name, reason)) in paused.enumerate() {
        let gap = if index == 0 { "\n\n" } else { "\n" };
        text.push_str(&format!("{gap}{name}: {}", table::one_line(&reason)));
    }
    text
}

/// Returns why an update is paused; `None` if it is not.
fn paused(state: UpdateState, message: &str) -> Option<String> {
    let what = match state {
        UpdateState::Paused => "the update is paused",
        UpdateState::RollbackPaused => "the rollback is paused",
        UpdateState::Updating
        | UpdateState::Completed
        | UpdateState::RollingBack
        | UpdateState::RollbackCompleted => return None,
    };
    Some(match message {
        "" => what.to_owned(),
        message => format!("{what}: {message}"),
    })
}

/// Formats the notes that `weft service ps` prints below the tasks: the schedule, and why an update
/// is paused.
pub(crate) fn notes(service: &Service, now: Timestamp) -> Vec<String> {
    let name = &service.spec.name;
    let schedule = Some(schedule(service, now)).filter(|schedule| !schedule.is_empty());
    let paused = service.update.as_ref().and_then(|status| paused(status.state, &status.message));
    service
        .stopped
        .then(|| format!("stopped; \"weft service start {name}\" starts it"))
        .into_iter()
        .chain(schedule)
        .chain(paused)
        .map(|note| format!("{name}: {}", table::one_line(&note)))
        .collect()
}

fn columns(rows: &[ServiceRow]) -> String {
    let header = ["ID", "NAME", "MODE", "REPLICAS", "COMMAND", "PORTS"];
    let line = |row: &ServiceRow| {
        let command = image_and_command(row);
        [
            table::id(row.id.as_str(), row.whole),
            row.name.to_string(),
            row.mode.clone(),
            replicas(row),
            if row.whole { command } else { shortened(&command) },
            all_ports(row),
        ]
    };
    if rows.iter().all(|row| row.schedule.is_none()) {
        return table::table(header, rows.iter().map(line));
    }
    // Add the column only when needed, to keep the table narrow.
    let [id, name, mode, replicas, command, ports] = header;
    let header = [id, name, mode, replicas, "SCHEDULE", "NEXT RUN", command, ports];
    let line = |row: &ServiceRow| {
        let [id, name, mode, replicas, command, ports] = line(row);
        let schedule = row.schedule.as_ref().map(ToString::to_string);
        let next = row.next_run.map(time::rfc3339);
        let (schedule, next) = (schedule.unwrap_or_default(), next.unwrap_or_default());
        [id, name, mode, replicas, schedule, next, command, ports]
    };
    table::table(header, rows.iter().map(line))
}

/// Formats an image for templates; empty for host processes.
pub(crate) fn image(image: Option<&ImageRef>) -> String {
    image.map(ToString::to_string).unwrap_or_default()
}

/// Formats the command, after the image if there is one.
fn image_and_command(row: &ServiceRow) -> String {
    let image = row.image.iter().map(ToString::to_string);
    let command = Some(command_line(&row.command)).filter(|command| !command.is_empty());
    image.chain(command).collect::<Vec<_>>().join(" ")
}

/// Formats the replicas: `3/3`, `2/5 completed`, `2/3 updating`, `0/0 stopped`.
pub(crate) fn replicas(row: &ServiceRow) -> String {
    if row.stopped {
        return format!("{}/{} stopped", row.running, row.replicas);
    }
    let numbers = match row.completed {
        Some(completed) => format!("{completed}/{} completed", row.replicas),
        None => format!("{}/{}", row.running, row.replicas),
    };
    let through = [UpdateState::Completed, UpdateState::RollbackCompleted];
    match row.update {
        Some(state) if !through.contains(&state) => format!("{numbers} {state}"),
        Some(_) | None => numbers,
    }
}

/// Computes the start of a job's next scheduled run.
pub(crate) fn next_run(service: &Service, now: Timestamp) -> Option<Timestamp> {
    service.spec.schedule.as_ref()?.next_after(now)
}

/// Maximum length of a command in the table.
const MAX_COMMAND_LENGTH: usize = 40;

fn shortened(text: &str) -> String {
    if text.chars().count() <= MAX_COMMAND_LENGTH {
        return text.to_owned();
    }
    let head: String = text.chars().take(MAX_COMMAND_LENGTH - 3).collect();
    head + "..."
}

/// Formats the ports of both modes.
pub(crate) fn all_ports(row: &ServiceRow) -> String {
    let (mesh, hosts) = (ports(&row.ports), host_ports(&row.host_ports));
    [mesh, hosts].into_iter().filter(|text| !text.is_empty()).collect::<Vec<_>>().join(", ")
}

fn health(check: Option<&HealthCheck>) -> String {
    let Some(check) = check else {
        return String::new();
    };
    let command = match check.command.as_slice() {
        [shell, flag, script] if shell == "/bin/sh" && flag == "-c" => script.clone(),
        words => command_line(words),
    };
    let mut start = match check.start_period {
        Duration::ZERO => String::new(),
        period => format!(", start period {}", time::span(period)),
    };
    start.extend(check.start_interval.map(|it| format!(", start interval {}", time::span(it))));
    format!(
        "{command}, interval {}, timeout {}, {} retries{start}",
        time::span(check.interval),
        time::span(check.timeout),
        check.retries,
    )
}

fn resources(resources: Resources) -> String {
    let mut parts = Vec::new();
    if resources.nano_cpus > 0 {
        parts.push(format!("{} CPU", unit::cpus(resources.nano_cpus)));
    }
    if resources.memory_bytes > 0 {
        parts.push(format!("{} memory", unit::bytes(resources.memory_bytes)));
    }
    if parts.is_empty() { "none".to_owned() } else { parts.join(", ") }
}

/// Lines that are omitted when empty.
const OPTIONAL: [&str; 14] = [
    "Image",
    "Follow tag",
    "Mounts",
    "Options",
    "Files",
    "Prefer",
    "Host ports",
    "PROXY protocol",
    "Health check",
    "Placement",
    "Schedule",
    "Run",
    "Update status",
    "Previous command",
];

/// Networks by ID.
pub(crate) type Networks = BTreeMap<NetworkId, Network>;

/// Computes the IPv6 virtual IPs of a service, which are derived from the IPv4 ones.
pub(crate) fn vips6(service: &Service, networks: &Networks) -> BTreeMap<NetworkId, Ipv6Addr> {
    service
        .vips
        .iter()
        .filter_map(|(id, vip)| Some((*id, networks.get(id)?.derived_ipv6(*vip)?)))
        .collect()
}

/// Formats all details of a service.
pub(crate) fn inspect(
    service: &Service,
    counts: Counts,
    now: Timestamp,
    networks: &Networks,
) -> String {
    let spec = &service.spec;
    let task = &spec.task;
    let labels = spec.labels.iter().map(|(key, value)| format!("{key}={value}"));
    let vips6 = vips6(service, networks);
    let attached = task.networks.iter().map(|attachment| {
        let id = &attachment.id;
        let name = networks
            .get(id)
            .map(|network| network.spec.name.to_string())
            .unwrap_or_else(|| id.to_string());
        match (service.vips.get(id), vips6.get(id)) {
            (Some(vip), Some(vip6)) => format!("{name} ({vip}, {vip6})"),
            (Some(vip), None) => format!("{name} ({vip})"),
            (None, _) => name,
        }
    });
    let introduced = task.proxy_protocol.iter().map(|port| format!("{port}/tcp"));
    let constraints = task.constraints.iter().map(ToString::to_string);
    let attempts = match task.restart.max_attempts {
        0 => "unlimited attempts".to_owned(),
        n => format!("at most {n} attempts"),
    };
    let condition = match task.restart.condition {
        RestartCondition::None => "never".to_owned(),
        RestartCondition::OnFailure => {
            format!("on failure, delay {}, {attempts}", time::span(task.restart.delay))
        }
        RestartCondition::Any => {
            format!("always, delay {}, {attempts}", time::span(task.restart.delay))
        }
    };
    let endpoint = match spec.endpoint_mode {
        EndpointMode::Vip if spec.vip_scheduler == VipScheduler::Rr => "vip".to_owned(),
        EndpointMode::Vip => format!("vip, {}", spec.vip_scheduler),
        EndpointMode::Dnsrr => "dnsrr".to_owned(),
    };
    let pairs = [
        ("ID", service.id.to_string()),
        ("Name", spec.name.to_string()),
        ("Created", time::rfc3339(service.meta.created_at)),
        ("Updated", time::rfc3339(service.meta.updated_at)),
        ("Labels", labels.collect::<Vec<_>>().join(", ")),
        ("Mode", mode(service, counts)),
        ("Image", container::image(task.image.as_ref())),
        ("Follow tag", container::followed_tag(service)),
        ("Command", command_line(&task.command)),
        ("Environment", task.env.join(" ")),
        ("Runtime", task.runtime.name().to_owned()),
        ("Networks", attached.collect::<Vec<_>>().join(", ")),
        ("Files", files(task)),
        ("Mounts", container::mounts(&task.mounts)),
        ("Options", container::options(task)),
        ("Endpoint mode", endpoint),
        ("Prefer", if spec.prefer.is_none() { String::new() } else { spec.prefer.to_string() }),
        ("Ports", ports(&service.ports)),
        ("Host ports", host_ports(&task.host_ports)),
        ("PROXY protocol", introduced.collect::<Vec<_>>().join(", ")),
        ("Health check", health(task.health.as_ref())),
        ("Constraints", constraints.collect::<Vec<_>>().join(", ")),
        ("Placement", placement(task)),
        ("Limits", resources(task.limits)),
        ("Reservations", resources(task.reservations)),
        ("Restart", condition),
        ("Update", update_config(&spec.update)),
        ("Rollback", update_config(&spec.rollback)),
        ("Schedule", schedule(service, now)),
        ("Run", run(service)),
        ("Update status", update_status(service)),
        (
            "Previous command",
            service
                .previous
                .as_deref()
                .map(|previous| command_line(&previous.task.command))
                .unwrap_or_default(),
        ),
        (
            "Stop",
            format!(
                "{}, killed after {}",
                task.stop_signal.as_deref().unwrap_or("the image's signal"),
                time::span(task.stop_grace)
            ),
        ),
    ];
    // Only jobs have runs, and only updated services have an update status.
    let present =
        pairs.into_iter().filter(|(key, value)| !value.is_empty() || !OPTIONAL.contains(key));
    table::pairs(&present.collect::<Vec<_>>())
}

/// Formats placement preferences and limits: `spread=node.labels.zone, at most 2 per node, gpu=1`.
fn placement(task: &TaskSpec) -> String {
    let preferences = task.preferences.iter().map(ToString::to_string);
    let bound = task.max_per_node.map(|n| format!("at most {n} per node"));
    let counted = task.reserved_generic.iter().map(|(name, count)| format!("{name}={count}"));
    let parts: Vec<String> = preferences.chain(bound).chain(counted).collect();
    parts.join(", ")
}

/// Formats an update config: `1 at a time, 10s delay, stop-first, monitored for 5s, pause on failure`.
fn update_config(config: &UpdateConfig) -> String {
    let parallelism = match config.parallelism {
        0 => "all at once".to_owned(),
        n => format!("{n} at a time"),
    };
    let delay = match config.delay {
        Duration::ZERO => String::new(),
        delay => format!(", {} delay", time::span(delay)),
    };
    let order = match config.order {
        _ if config.automatic_order => "automatic order",
        UpdateOrder::StopFirst => "stop-first",
        UpdateOrder::StartFirst => "start-first",
    };
    let action = match config.failure_action {
        FailureAction::Pause => "pause",
        FailureAction::Continue => "continue",
        FailureAction::Rollback => "rollback",
    };
    let limit = match config.max_failure_ratio {
        Ratio::NONE => String::new(),
        ratio => format!(" (max failure ratio {ratio})"),
    };
    let monitor = time::span(config.monitor);
    format!("{parallelism}{delay}, {order}, monitored for {monitor}, {action} on failure{limit}")
}

/// Formats a job's schedule with its next run; empty if it has none.
fn schedule(service: &Service, now: Timestamp) -> String {
    let Some(schedule) = &service.spec.schedule else {
        return String::new();
    };
    match next_run(service, now) {
        Some(next) => format!("{schedule}, next run at {}", time::rfc3339(next)),
        None => format!("{schedule}, no further run"),
    }
}

/// Describes when a new scheduled job runs; `None` if it has no schedule.
pub(crate) fn first_run(service: &Service, now: Timestamp) -> Option<String> {
    let schedule = service.spec.schedule.as_ref()?;
    let name = &service.spec.name;
    Some(match next_run(service, now) {
        Some(next) => format!(
            "{name} runs once now, and next at {} on its schedule ({schedule}, UTC)",
            time::rfc3339(next)
        ),
        None => format!("{name} runs once now; its schedule ({schedule}) has no future run"),
    })
}

/// Formats the current run of a job.
fn run(service: &Service) -> String {
    let Some(run) = service.run else {
        return String::new();
    };
    let since = match run.started.as_millis() {
        0 => String::new(),
        _ => format!(" since {}", time::rfc3339(run.started)),
    };
    let skipped = run.skipped.map(|at| {
        format!(
            "; the run at {} was skipped, because this one had not completed",
            time::rfc3339(at)
        )
    });
    format!("{}{since}{}", run.iteration, skipped.unwrap_or_default())
}

/// Formats the status of the last update.
fn update_status(service: &Service) -> String {
    let Some(status) = &service.update else {
        return String::new();
    };
    let at = match (status.ended, status.started.as_millis()) {
        (Some(ended), _) => format!(" at {}", time::rfc3339(ended)),
        (None, 0) => String::new(),
        (None, _) => format!(" since {}", time::rfc3339(status.started)),
    };
    match status.message.as_str() {
        "" => format!("{}{at}", status.state),
        message => format!("{}{at}: {message}", status.state),
    }
}

fn mode(service: &Service, counts: Counts) -> String {
    let mode = service.spec.mode;
    let Counts { running, wanted, completed } = counts;
    match (mode.is_job(), mode.slots()) {
        (_, Some(slots)) if service.stopped => format!("{mode}, stopped; {slots} when started"),
        (_, None) if service.stopped => format!("{mode}, stopped"),
        (true, _) => format!("{mode}, {completed}/{wanted} completed, {running} running"),
        (false, _) => format!("{mode}, {running}/{wanted} running"),
    }
}
/// Formats secrets and configs, with their path and version.
fn files(task: &TaskSpec) -> String {
    task.files
        .iter()
        .map(|file| {
            let (kind, name, version) = (file.kind, &file.name, file.version);
            format!("{} ({kind} {name}, version {version})", file.target)
        })
        .collect::<Vec<_>>()
        .join(", ")
}

//! Formats services.

use crate::render::port::{host_ports, ports};
use crate::render::{table, time};
use serde::Serialize;
use std::collections::BTreeMap;
use std::net::Ipv6Addr;
use weft_client::in_use::InUse;
use weft_client::terminal_text::command_line;
use weft_proto::object::{Network, Service, UpdateState};
use weft_proto::spec::{HostPort, ImageRef, Labels, Mode, Port, Schedule};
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
    /// What tasks use instead of `image`, `command` and the newest secrets and configs.
    #[serde(flatten)]
    pub(crate) in_use: InUse,
    /// It is a scheduled job that has not run yet.
    #[serde(skip)]
    awaits_first_run: bool,
    /// Show the ID and command in full.
    #[serde(skip)]
    pub(crate) whole: bool,
}

/// Converts services to rows, by name.
pub(crate) fn rows(services: &[(Service, Counts, InUse)]) -> Vec<ServiceRow> {
    let mut rows: Vec<ServiceRow> = services.iter().map(row).collect();
    rows.sort_by(|a, b| a.name.cmp(&b.name));
    rows
}

fn row((service, counts, in_use): &(Service, Counts, InUse)) -> ServiceRow {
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
        in_use: in_use.clone(),
        awaits_first_run: service.awaits_first_run(),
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

/// Formats the table. Below it is why updates are paused, and what tasks run instead of their spec.
pub(crate) fn table(rows: &[ServiceRow]) -> String {
    let mut text = columns(rows);
    let notes = rows.iter().flat_map(|row| {
        let paused = row.update.and_then(|state| paused(state, &row.update_message));
        paused.into_iter().chain(row.in_use.program_note()).map(move |note| (&row.name, note))
    });
    for (index, (name, note)) in notes.enumerate() {
        let gap = if index == 0 { "\n\n" } else { "\n" };
        text.push_str(&format!("{gap}{name}: {}", table::one_line(&note)));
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

/// Formats the command that tasks run, after the image if there is one.
fn image_and_command(row: &ServiceRow) -> String {
    if row.in_use.runs_earlier_program() {
        return row.in_use.names();
    }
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
        _ if row.awaits_first_run => "0/0 not run yet".to_owned(),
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

pub(super) fn shortened(text: &str) -> String {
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

/// Formats a job's schedule with its next run; empty if it has none.
pub(super) fn schedule(service: &Service, now: Timestamp) -> String {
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
            "{name} first runs at {} on its schedule ({schedule}); \"weft job run {name}\" runs it now",
            time::rfc3339(next)
        ),
        None => format!("the schedule of {name} ({schedule}) has no future run"),
    })
}

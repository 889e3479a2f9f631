//! Options shared by `weft service create` and `weft service update`.

use crate::command::service::container_flags::ContainerFlags;
use crate::command::service::health_flags::HealthFlags;
use crate::command::service::update_flags::{RollbackFlags, UpdateFlags};
use crate::render::time;
use crate::value::amount;
use anyhow::bail;
use clap::{Args, ValueEnum};
use std::time::Duration;
use weft_proto::convert::signal_name;
use weft_proto::label::KnownLabel;
use weft_proto::spec::{Hostname, Prefer, Schedule};
use weft_proto::{defaults, wire};

/// Condition for restarting a task.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum RestartCondition {
    /// Never restart
    None,
    /// Restart if the task failed
    OnFailure,
    /// Always restart
    Any,
}

/// Service discovery mode.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum EndpointMode {
    /// A virtual IP that balances connections over the tasks
    Vip,
    /// DNS round-robin over the addresses of the tasks
    Dnsrr,
}

/// Load-balancing algorithm of the virtual IP.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum VipScheduler {
    /// Round-robin
    Rr,
    /// Weighted round-robin (all weights are the same)
    Wrr,
    /// Least connections (round-robin on nodes that balance with nftables)
    Lc,
    /// Source hashing: a client always reaches the same task
    Sh,
}

/// Options shared by `create` and `update`.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct ServiceFlags {
    /// Number of tasks; for a job, the number of tasks that must complete [default: 1]
    #[arg(long, value_name = "N", value_parser = amount::replicas, allow_hyphen_values = true)]
    replicas: Option<u32>,
    /// Number of job tasks to run concurrently (0 for all) [default: 0]
    #[arg(long, value_name = "N")]
    max_concurrent: Option<u32>,
    /// Cron schedule on which to run a job, e.g. "30 4 * * *" or @daily; in UTC, or in a time zone as in
    /// "CRON_TZ=Europe/Paris 30 4 * * *" (empty to remove the schedule) [default: run once]
    #[arg(long, value_name = "CRON", value_parser = schedule)]
    schedule: Option<String>,
    /// Time limit for each run of a scheduled job, e.g. 30m (0 for none) [default: 0]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::duration)]
    run_timeout: Option<Duration>,
    /// Check the image's tag at this interval, e.g. 5m, and update the service when the tag has moved
    /// (0 to stop) [default: 0]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::duration)]
    follow_tag: Option<Duration>,
    /// Maximum number of tasks per node (0 for unlimited) [default: 0]
    #[arg(long, value_name = "N")]
    replicas_max_per_node: Option<u32>,
    /// Working directory of the command [default: the image's WORKDIR, or /]
    #[arg(short, long, value_name = "DIR")]
    workdir: Option<String>,
    /// Username or UID, optionally followed by :GROUP [default: the image's USER, or root]
    #[arg(short, long, value_name = "USER")]
    user: Option<String>,
    /// Hostname of the tasks; may contain placeholders such as {{.Node.Hostname}} (empty for the
    /// task name) [default: the task name]
    #[arg(long, value_name = "NAME", value_parser = hostname)]
    hostname: Option<String>,
    /// Limit CPUs, e.g. 0.5 (0 for unlimited) [default: 0]
    #[arg(long, value_name = "CPUS", value_parser = amount::nano_cpus)]
    limit_cpu: Option<u64>,
    /// Limit memory, e.g. 64M or 1.5G (0 for unlimited) [default: 0]
    #[arg(long, value_name = "BYTES", value_parser = weft_units::bytes)]
    limit_memory: Option<u64>,
    /// Reserve CPUs, e.g. 0.5 [default: 0]
    #[arg(long, value_name = "CPUS", value_parser = amount::nano_cpus)]
    reserve_cpu: Option<u64>,
    /// Reserve memory, e.g. 64M or 1.5G [default: 0]
    #[arg(long, value_name = "BYTES", value_parser = weft_units::bytes)]
    reserve_memory: Option<u64>,
    /// Condition for restarting a task [default: any, or on-failure for a job]
    #[arg(long, value_enum, value_name = "CONDITION")]
    restart_condition: Option<RestartCondition>,
    /// Delay between restart attempts, e.g. 5s [default: 5s]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis)]
    restart_delay: Option<u64>,
    /// Maximum number of restarts within the restart window (0 for unlimited, or for 2 in each run of a
    /// scheduled job) [default: 0]
    #[arg(long, value_name = "N")]
    restart_max_attempts: Option<u32>,
    /// Window used to evaluate the restart policy, e.g. 1m (0 for unlimited) [default: 0]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis)]
    restart_window: Option<u64>,
    /// Signal to stop a task [default: the image's STOPSIGNAL, or SIGTERM]
    #[arg(long, value_name = "SIGNAL", value_parser = signal)]
    stop_signal: Option<String>,
    /// Time to wait before force killing a task, e.g. 30s [default: 10s]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis)]
    stop_grace_period: Option<u64>,
    /// Endpoint mode [default: vip]
    #[arg(long, value_enum, value_name = "MODE")]
    endpoint_mode: Option<EndpointMode>,
    /// Load-balancing algorithm of the virtual IP [default: rr]
    #[arg(long, value_enum, value_name = "SCHEDULER")]
    vip_scheduler: Option<VipScheduler>,
    /// Send new connections only to near tasks while one is ready: node (on the same node), label=KEY (on nodes with the same value of this label) or none [default: none]
    #[arg(long, value_name = "NEAR")]
    prefer: Option<Prefer>,
    /// Task runtime: process or container [default: container with --image, otherwise process]
    #[arg(long, value_name = "RUNTIME", value_parser = runtime)]
    runtime: Option<i32>,
    #[command(flatten)]
    pub(super) container: ContainerFlags,
    // Ends the heading of the container options.
    #[command(flatten, next_help_heading = None::<&str>)]
    health: HealthFlags,
    #[command(flatten)]
    update: UpdateFlags,
    #[command(flatten)]
    rollback: RollbackFlags,
}

fn signal(text: &str) -> Result<String, String> {
    signal_name(text).map(str::to_owned).ok_or_else(|| {
        "expected a signal name such as SIGTERM, or a number from 1 to 31".to_owned()
    })
}

fn runtime(text: &str) -> Result<i32, String> {
    match text {
        "process" => Ok(wire::Runtime::Process.into()),
        "container" | "docker" => Ok(wire::Runtime::Container.into()),
        _ => Err("expected process or container".to_owned()),
    }
}

fn set<T>(place: &mut T, value: Option<T>) {
    if let Some(value) = value {
        *place = value;
    }
}

/// Sets a label if its option was given. Zero removes it.
fn set_duration_label(spec: &mut wire::ServiceSpec, label: KnownLabel, value: Option<Duration>) {
    if let Some(duration) = value {
        spec.labels.retain(|other| other.key != label.key());
        let label = wire::Label { key: label.key().to_owned(), value: time::span(duration) };
        spec.labels.extend((!duration.is_zero()).then_some(label));
    }
}

impl ServiceFlags {
    /// Reports whether an image was given.
    pub(super) fn has_image(&self) -> bool {
        self.container.has_image()
    }

    /// Applies the options that were given to `spec`.
    ///
    /// # Errors
    /// An option requires another one.
    pub(super) fn apply(self, spec: &mut wire::ServiceSpec) -> anyhow::Result<()> {
        set_duration_label(spec, KnownLabel::FollowTag, self.follow_tag);
        set_duration_label(spec, KnownLabel::RunTimeout, self.run_timeout);
        let task = spec.task.get_or_insert_default();
        set(&mut task.working_dir, self.workdir);
        set(&mut task.user, self.user);
        set(&mut task.hostname, self.hostname);
        self.container.apply(task)?;
        // Apply this after the image, which resets a host process's default signal, so that the
        // flag wins.
        set(&mut task.stop_signal, self.stop_signal);
        set(&mut task.runtime, self.runtime);
        if task.runtime() == wire::Runtime::Container && task.image.is_none() {
            bail!("--runtime container is for images: specify one with --image");
        }
        if self.stop_grace_period.is_some() {
            task.stop_grace_ms = self.stop_grace_period;
        }
        let limits = task.limits.get_or_insert_default();
        set(&mut limits.nano_cpus, self.limit_cpu);
        set(&mut limits.memory_bytes, self.limit_memory);
        let reservations = task.reservations.get_or_insert_default();
        set(&mut reservations.nano_cpus, self.reserve_cpu);
        set(&mut reservations.memory_bytes, self.reserve_memory);

        // A job that succeeded is not restarted.
        let default = if spec.replicated_job.is_some() || spec.global_job.is_some() {
            &defaults::JOB_RESTART
        } else {
            &defaults::RESTART
        };
        let restart = task.restart.get_or_insert_with(|| wire::RestartPolicy::from(default));
        let condition = self.restart_condition.map(|condition| match condition {
            RestartCondition::None => wire::RestartCondition::None.into(),
            RestartCondition::OnFailure => wire::RestartCondition::OnFailure.into(),
            RestartCondition::Any => wire::RestartCondition::Any.into(),
        });
        set(&mut restart.condition, condition);
        set(&mut restart.delay_ms, self.restart_delay);
        set(&mut restart.max_attempts, self.restart_max_attempts);
        set(&mut restart.window_ms, self.restart_window);

        task.max_per_node = self.replicas_max_per_node.unwrap_or(task.max_per_node);
        if self.schedule.is_some() {
            spec.labels.retain(|label| !KnownLabel::Schedule.matches(&label.key));
        }
        set(&mut spec.schedule, self.schedule);
        self.health.apply(spec.task.get_or_insert_default())?;
        self.update.apply(spec);
        self.rollback.apply(spec);

        let endpoint = self.endpoint_mode.map(|mode| match mode {
            EndpointMode::Vip => wire::EndpointMode::Vip.into(),
            EndpointMode::Dnsrr => wire::EndpointMode::Dnsrr.into(),
        });
        set(&mut spec.endpoint_mode, endpoint);
        let vip_scheduler = self.vip_scheduler.map(|vip_scheduler| match vip_scheduler {
            VipScheduler::Rr => wire::VipScheduler::Rr.into(),
            VipScheduler::Wrr => wire::VipScheduler::Wrr.into(),
            VipScheduler::Lc => wire::VipScheduler::Lc.into(),
            VipScheduler::Sh => wire::VipScheduler::Sh.into(),
        });
        set(&mut spec.vip_scheduler, vip_scheduler);
        set(&mut spec.prefer, self.prefer.map(String::from));
        Ok(())
    }

    /// Applies the replica counts to the mode of `spec`.
    ///
    /// # Errors
    /// The mode does not support the option.
    pub(super) fn apply_counts(&self, spec: &mut wire::ServiceSpec) -> anyhow::Result<()> {
        if let Some(job) = &mut spec.replicated_job {
            set(&mut job.completions, self.replicas);
            set(&mut job.max_concurrent, self.max_concurrent);
            return Ok(());
        }
        if self.max_concurrent.is_some() {
            bail!("--max-concurrent can only be used with mode replicated-job");
        }
        match (&mut spec.replicated, self.replicas) {
            (Some(replicated), replicas) => set(&mut replicated.replicas, replicas),
            (None, None) => {}
            (None, Some(_)) => bail!(
                "--replicas can only be used with mode replicated or replicated-job: a global \
                 service runs one task on every eligible node"
            ),
        }
        Ok(())
    }
}

/// Parses a host name template; empty for the task's name.
fn hostname(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    let name: Hostname = text.parse().map_err(|err| format!("{err}"))?;
    Ok(name.to_string())
}

/// Parses a cron schedule; empty for none.
fn schedule(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    let schedule: Schedule = text.parse().map_err(|err| format!("{err}"))?;
    if !schedule.has_five_fields() {
        return Err("expected five fields, like \"30 4 * * *\" for 04:30 UTC every day".to_owned());
    }
    Ok(schedule.to_string())
}

//! Health check options.

use anyhow::bail;
use clap::Args;
use weft_proto::spec::HealthCheck;
use weft_proto::{defaults, wire};

/// Health check of a service's tasks.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct HealthFlags {
    /// Shell command to check the health of a task (exit code 0 means healthy); a task receives
    /// traffic only while it is healthy, and is replaced when it becomes unhealthy
    #[arg(long, value_name = "COMMAND")]
    health_cmd: Option<String>,
    /// Time between health checks, e.g. 10s [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis)]
    health_interval: Option<u64>,
    /// Maximum time to allow one check to run, e.g. 5s [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis)]
    health_timeout: Option<u64>,
    /// Consecutive failures needed to report a task as unhealthy [default: 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    health_retries: Option<u32>,
    /// Start period for a task to initialize before failed checks count, e.g. 1m [default: 0]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis)]
    health_start_period: Option<u64>,
    /// Time between health checks during the start period, e.g. 5s [default: 1s until one succeeds]
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis)]
    health_start_interval: Option<u64>,
    /// Disable the health check, including any HEALTHCHECK of the image
    #[arg(long, conflicts_with = "health_cmd")]
    no_healthcheck: bool,
}

impl HealthFlags {
    /// Applies the options that were given to `task`.
    ///
    /// # Errors
    /// An option was given for a service without a health check.
    pub(super) fn apply(self, task: &mut wire::TaskSpec) -> anyhow::Result<()> {
        let image = task.image.is_some();
        if self.no_healthcheck {
            // An image may define its own check, so disable it explicitly.
            task.health = image.then(|| (&HealthCheck::off()).into());
            return Ok(());
        }
        let times = [
            self.health_interval,
            self.health_timeout,
            self.health_start_period,
            self.health_start_interval,
        ];
        let message = times.iter().any(Option::is_some) || self.health_retries.is_some();
        if self.health_cmd.is_some() || (image && message) {
            task.health.get_or_insert_with(|| wire::HealthCheck {
                command: Vec::new(),
                interval_ms: millis(defaults::HEALTH_INTERVAL),
                timeout_ms: millis(defaults::HEALTH_TIMEOUT),
                retries: defaults::HEALTH_RETRIES,
                start_period_ms: 0,
                start_interval_ms: 0,
            });
        }
        if let (Some(command), Some(check)) = (self.health_cmd, &mut task.health) {
            check.command = ["/bin/sh", "-c", &command].map(str::to_owned).to_vec();
        }
        let Some(check) = &mut task.health else {
            if message {
                bail!("the service has no health check: specify its command with --health-cmd");
            }
            return Ok(());
        };
        let [interval, timeout, start_period, start_interval] = times;
        check.start_interval_ms = start_interval.unwrap_or(check.start_interval_ms);
        check.interval_ms = interval.unwrap_or(check.interval_ms);
        check.timeout_ms = timeout.unwrap_or(check.timeout_ms);
        check.start_period_ms = start_period.unwrap_or(check.start_period_ms);
        check.retries = self.health_retries.unwrap_or(check.retries);
        Ok(())
    }
}

fn millis(time: std::time::Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

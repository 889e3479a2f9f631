//! Describes how tasks are checked, restarted, stopped and updated.

use crate::settings::{Value, listed, many};
use crate::terminal_text::command_line;
use std::time::Duration;
use weft_proto::spec::{
    FailureAction, HealthCheck, Ratio, RestartCondition, RestartPolicy, UpdateConfig, UpdateOrder,
};
use weft_units::format::span;

/// Returns the command, and the times.
pub(super) fn health_check(check: &HealthCheck) -> Vec<Value> {
    let HealthCheck { command, interval, timeout, retries, start_period, start_interval } = check;
    let command = match command.as_slice() {
        [] => "the image's command".to_owned(),
        [shell, flag, script] if shell == "/bin/sh" && flag == "-c" => script.clone(),
        words => command_line(words),
    };
    let times = listed([
        Some(format!(
            "interval {}, timeout {}, {retries} retries",
            span(*interval),
            span(*timeout)
        )),
        time("start period", *start_period),
        start_interval.and_then(|interval| time("start interval", interval)),
    ]);
    many([command, times])
}

pub(super) fn restart(policy: &RestartPolicy) -> Value {
    let RestartPolicy { condition, delay, max_attempts, window } = policy;
    let condition = match condition {
        RestartCondition::None => return Value { text: "never".to_owned(), ..Value::default() },
        RestartCondition::OnFailure => "on failure",
        RestartCondition::Any => "always",
    };
    let attempts = match max_attempts {
        0 => "unlimited attempts".to_owned(),
        count => format!("at most {count} attempts"),
    };
    let text = format!("{condition}, delay {}, {attempts}", span(*delay));
    Value::with_details(text, [time("window", *window)])
}

pub(super) fn stop(signal: Option<&str>, grace: Duration) -> String {
    format!("{}, killed after {}", signal.unwrap_or("the image's signal"), span(grace))
}

/// Formats an update config: `1 at a time, 10s delay, stop-first, monitored for 5s, pause on failure`.
pub(super) fn update(config: &UpdateConfig) -> String {
    let UpdateConfig {
        parallelism,
        delay,
        order,
        automatic_order,
        monitor,
        failure_action,
        max_failure_ratio,
    } = *config;
    let parallelism = match parallelism {
        0 => "all at once".to_owned(),
        count => format!("{count} at a time"),
    };
    let delay = match delay {
        Duration::ZERO => String::new(),
        delay => format!(", {} delay", span(delay)),
    };
    let order = match order {
        _ if automatic_order => "automatic order",
        UpdateOrder::StopFirst => "stop-first",
        UpdateOrder::StartFirst => "start-first",
    };
    let action = match failure_action {
        FailureAction::Pause => "pause",
        FailureAction::Continue => "continue",
        FailureAction::Rollback => "rollback",
    };
    let limit = match max_failure_ratio {
        Ratio::NONE => String::new(),
        ratio => format!(" (max failure ratio {ratio})"),
    };
    let monitor = span(monitor);
    format!("{parallelism}{delay}, {order}, monitored for {monitor}, {action} on failure{limit}")
}

fn time(name: &str, duration: Duration) -> Option<String> {
    (!duration.is_zero()).then(|| format!("{name} {}", span(duration)))
}

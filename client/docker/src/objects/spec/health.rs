//! Converts health checks.

use crate::error::{ApiError, Result};
use crate::objects::merge::merge_value;
use crate::objects::units::{count, millis, nanos, positive};
use crate::objects::unknown_fields::Unknown;
use serde::{Deserialize, Serialize};
use weft_proto::wire;

const OFF: &str = "NONE";
const SHELL: [&str; 2] = ["/bin/sh", "-c"];

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Healthcheck {
    /// Empty to inherit from the image; `NONE`; `CMD` with arguments; or `CMD-SHELL` with a command
    /// line.
    test: Vec<String>,
    interval: i64,
    timeout: i64,
    /// Ansible treats a zero as a difference.
    #[serde(skip_serializing_if = "is_zero")]
    start_period: i64,
    retries: i64,
    #[serde(skip_serializing_if = "is_zero")]
    start_interval: i64,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

fn is_zero(time: &i64) -> bool {
    *time == 0
}

impl From<&wire::HealthCheck> for Healthcheck {
    fn from(check: &wire::HealthCheck) -> Self {
        let with = |first: &str, rest: &[String]| {
            let rest = rest.iter().cloned();
            [first.to_owned()].into_iter().chain(rest).collect()
        };
        let test = match check.command.as_slice() {
            [] => Vec::new(),
            [off] if off == OFF => with(OFF, &[]),
            [shell, option, line] if [shell, option] == SHELL => {
                with("CMD-SHELL", std::slice::from_ref(line))
            }
            words => with("CMD", words),
        };
        Healthcheck {
            test,
            interval: nanos(check.interval_ms),
            timeout: nanos(check.timeout_ms),
            start_period: nanos(check.start_period_ms),
            retries: check.retries.into(),
            start_interval: nanos(check.start_interval_ms),
            unknown: Unknown::default(),
        }
    }
}

impl Healthcheck {
    /// Converts it; `None` if it inherits everything from the image.
    pub(super) fn apply_to(
        &self,
        stored: Option<&wire::HealthCheck>,
    ) -> Result<Option<wire::HealthCheck>> {
        self.unknown.reject("Healthcheck")?;
        let shown = stored.map(Healthcheck::from);
        if let (true, Some(stored)) = (shown.as_ref() == Some(self), stored) {
            return Ok(Some(stored.clone()));
        }
        let shown = shown.unwrap_or_default();
        let nothing = Healthcheck { start_interval: self.start_interval, ..Healthcheck::default() };
        if *self == nothing {
            return Ok(None);
        }
        let stored = stored.cloned().unwrap_or_default();
        let command = match self.test.as_slice() {
            [] => Vec::new(),
            [off] if off == OFF => vec![OFF.to_owned()],
            [kind, words @ ..] if kind == "CMD" && !words.is_empty() => words.to_vec(),
            [kind, line] if kind == "CMD-SHELL" => {
                let line = line.clone();
                SHELL.map(str::to_owned).into_iter().chain([line]).collect()
            }
            _ => {
                return Err(ApiError::invalid(format!(
                    "invalid Healthcheck.Test {:?}: expected NONE, CMD with arguments, or \
                     CMD-SHELL with a command line",
                    self.test
                )));
            }
        };
        let time = |field: &str, sent: i64, shown: i64, stored: u64| {
            let field = format!("Healthcheck.{field}");
            merge_value(&sent, &shown, &stored, |sent| millis(&field, *sent))
        };
        Ok(Some(wire::HealthCheck {
            command: merge_value(&self.test, &shown.test, &stored.command, |_| Ok(command))?,
            interval_ms: time("Interval", self.interval, shown.interval, stored.interval_ms)?,
            timeout_ms: time("Timeout", self.timeout, shown.timeout, stored.timeout_ms)?,
            retries: count("Retries", positive("Retries", self.retries)?)?,
            start_interval_ms: time(
                "StartInterval",
                self.start_interval,
                shown.start_interval,
                stored.start_interval_ms,
            )
            .map(weft_proto::spec::HealthCheck::nearest_start_interval)?,
            start_period_ms: time(
                "StartPeriod",
                self.start_period,
                shown.start_period,
                stored.start_period_ms,
            )?,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loose_json;

    fn read(json: &str) -> Result<Option<wire::HealthCheck>> {
        loose_json::from_str::<Healthcheck>(json).unwrap().apply_to(None)
    }

    #[test]
    fn tests_have_the_same_format_as_in_an_image() {
        for (test, command) in [
            (r#"["CMD-SHELL","curl -f x || exit 1"]"#, "/bin/sh|-c|curl -f x || exit 1"),
            (r#"["CMD","curl","x"]"#, "curl|x"),
            (r#"["NONE"]"#, "NONE"),
        ] {
            let check = read(&format!(r#"{{"Test":{test}}}"#)).unwrap().unwrap();
            assert_eq!(check.command.join("|"), command);
            let shown = serde_json::to_value(Healthcheck::from(&check)).unwrap();
            assert_eq!(shown["Test"].to_string(), test);
        }
        assert!(read(r#"{"Test":["curl"]}"#).is_err());
    }

    #[test]
    fn a_start_interval_below_the_minimum_is_raised() {
        let check = read(r#"{"Test":["CMD","true"],"StartInterval":50000000}"#).unwrap().unwrap();
        assert_eq!(check.start_interval_ms, 100);
    }

    #[test]
    fn an_empty_check_is_none_and_a_missing_test_is_inherited() {
        assert_eq!(read(r#"{"Test":[],"Interval":0}"#).unwrap(), None);
        let own = read(r#"{"Interval":1000000000}"#).unwrap().unwrap();
        assert_eq!((own.command.len(), own.interval_ms), (0, 1000));
    }
}

//! Converts restart policies.

use crate::error::{ApiError, Result};
use crate::objects::merge::merge_value;
use crate::objects::units::{count, millis, nanos};
use crate::objects::unknown_fields::Unknown;
use serde::{Deserialize, Serialize};
use weft_proto::{defaults, wire};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct RestartPolicy {
    condition: String,
    delay: Option<i64>,
    max_attempts: Option<u64>,
    window: Option<i64>,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

impl From<&wire::RestartPolicy> for RestartPolicy {
    fn from(restart: &wire::RestartPolicy) -> Self {
        RestartPolicy {
            condition: match restart.condition() {
                wire::RestartCondition::Unspecified => "",
                wire::RestartCondition::None => "none",
                wire::RestartCondition::OnFailure => "on-failure",
                wire::RestartCondition::Any => "any",
            }
            .to_owned(),
            delay: Some(nanos(restart.delay_ms)),
            max_attempts: Some(restart.max_attempts.into()),
            window: Some(nanos(restart.window_ms)),
            unknown: Unknown::default(),
        }
    }
}

impl RestartPolicy {
    pub(super) fn apply_to(
        &self,
        stored: Option<&wire::RestartPolicy>,
    ) -> Result<wire::RestartPolicy> {
        self.unknown.reject("RestartPolicy")?;
        let shown = stored.map(RestartPolicy::from).unwrap_or_default();
        let stored = stored.copied().unwrap_or_default();
        let default = u64::try_from(defaults::RESTART_DELAY.as_millis()).unwrap_or(u64::MAX);
        let condition = match self.condition.as_str() {
            // Jobs and services have different defaults.
            "" => wire::RestartCondition::Unspecified,
            "none" => wire::RestartCondition::None,
            "on-failure" => wire::RestartCondition::OnFailure,
            "any" => wire::RestartCondition::Any,
            other => {
                return Err(ApiError::invalid(format!(
                    "invalid RestartPolicy.Condition {other:?}: expected none, on-failure or any"
                )));
            }
        };
        Ok(wire::RestartPolicy {
            condition: condition.into(),
            delay_ms: match self.delay {
                None => default,
                Some(delay) => merge_value(&Some(delay), &shown.delay, &stored.delay_ms, |_| {
                    millis("RestartPolicy.Delay", delay)
                })?,
            },
            max_attempts: count("MaxAttempts", self.max_attempts.unwrap_or_default())?,
            window_ms: match self.window {
                None => 0,
                Some(window) => {
                    merge_value(&Some(window), &shown.window, &stored.window_ms, |_| {
                        millis("RestartPolicy.Window", window)
                    })?
                }
            },
        })
    }
}

//! Converts the settings of rolling updates and rollbacks.

use crate::error::{ApiError, Result};
use crate::objects::merge::merge_value;
use crate::objects::units::{count, millis, nanos};
use crate::objects::unknown_fields::Unknown;
use serde::{Deserialize, Serialize};
use weft_proto::spec::Ratio;
use weft_proto::wire;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct UpdateConfig {
    parallelism: u64,
    delay: i64,
    failure_action: String,
    monitor: i64,
    max_failure_ratio: f32,
    order: String,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

impl From<&wire::UpdateConfig> for UpdateConfig {
    fn from(update: &wire::UpdateConfig) -> Self {
        let ratio = Ratio::from_thousandths(update.max_failure_thousandths).unwrap_or_default();
        UpdateConfig {
            parallelism: update.parallelism.into(),
            delay: nanos(update.delay_ms),
            failure_action: match update.failure_action() {
                wire::FailureAction::Unspecified | wire::FailureAction::Pause => "pause",
                wire::FailureAction::Continue => "continue",
                wire::FailureAction::Rollback => "rollback",
            }
            .to_owned(),
            monitor: update.monitor_ms.map(nanos).unwrap_or_default(),
            max_failure_ratio: f32::from(ratio.thousandths()) / 1000.0,
            order: match update.order() {
                // Any other value would come back as a stated order.
                _ if update.automatic_order => "",
                wire::UpdateOrder::Unspecified | wire::UpdateOrder::StopFirst => "stop-first",
                wire::UpdateOrder::StartFirst => "start-first",
            }
            .to_owned(),
            unknown: Unknown::default(),
        }
    }
}

impl UpdateConfig {
    /// Applies it to the stored settings. `field` is its name in error messages.
    pub(super) fn apply_to(
        &self,
        field: &str,
        stored: Option<&wire::UpdateConfig>,
    ) -> Result<wire::UpdateConfig> {
        self.unknown.reject(field)?;
        let stored = stored.copied().unwrap_or_default();
        let shown = UpdateConfig::from(&stored);
        let invalid = |name: &str, value: &str, expected: &str| {
            let problem = format!("invalid {field}.{name} {value:?}: expected {expected}");
            ApiError::invalid(problem)
        };
        let failure_action = match self.failure_action.as_str() {
            "" => wire::FailureAction::Unspecified,
            "pause" => wire::FailureAction::Pause,
            "continue" => wire::FailureAction::Continue,
            "rollback" => wire::FailureAction::Rollback,
            other => {
                let expected = "pause, continue or rollback";
                return Err(invalid("FailureAction", other, expected));
            }
        };
        let order = match self.order.as_str() {
            "" if stored.automatic_order => stored.order(),
            "" => wire::UpdateOrder::Unspecified,
            "stop-first" => wire::UpdateOrder::StopFirst,
            "start-first" => wire::UpdateOrder::StartFirst,
            other => return Err(invalid("Order", other, "stop-first or start-first")),
        };
        let ratio = format!("{:.3}", self.max_failure_ratio)
            .parse::<Ratio>()
            .map_err(|error| ApiError::invalid(format!("{field}: {error}")))?;
        Ok(wire::UpdateConfig {
            parallelism: count("Parallelism", self.parallelism)?,
            delay_ms: merge_value(&self.delay, &shown.delay, &stored.delay_ms, |delay| {
                millis("Delay", *delay)
            })?,
            order: order.into(),
            automatic_order: stored.automatic_order && self.order.is_empty(),
            monitor_ms: merge_value(
                &self.monitor,
                &shown.monitor,
                &stored.monitor_ms,
                |monitor| {
                    // Zero means the default.
                    let monitor = millis("Monitor", *monitor)?;
                    Ok((monitor > 0).then_some(monitor))
                },
            )?,
            failure_action: failure_action.into(),
            max_failure_thousandths: ratio.thousandths().into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loose_json;

    #[test]
    fn a_ratio_of_one_third_round_trips() {
        let sent = r#"{"Parallelism":2,"Delay":10000000000,"MaxFailureRatio":0.33333334}"#;
        let sent: UpdateConfig = loose_json::from_str(sent).unwrap();
        let read = sent.apply_to("UpdateConfig", None).unwrap();
        assert_eq!((read.max_failure_thousandths, read.delay_ms), (333, 10_000));
        assert_eq!(read.monitor_ms, None);
        let shown = serde_json::to_string(&UpdateConfig::from(&read)).unwrap();
        assert!(shown.contains(r#""MaxFailureRatio":0.333,"#), "{shown}");
    }

    #[test]
    fn errors_name_the_invalid_field() {
        let error = |json: &str| {
            let sent: UpdateConfig = loose_json::from_str(json).unwrap();
            sent.apply_to("UpdateConfig", None).unwrap_err().message
        };
        assert_eq!(
            error(r#"{"Order":"random"}"#),
            "invalid UpdateConfig.Order \"random\": expected stop-first or start-first"
        );
        assert!(error(r#"{"MaxFailureRatio":1.5}"#).contains("ratio"));
        assert!(error(r#"{"Delay":-1}"#).contains("negative"));
    }
}

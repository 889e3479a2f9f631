//! Converts the mode of a service.

use crate::error::{ApiError, Result};
use crate::objects::merge::merge_value;
use crate::objects::units::count;
use serde::{Deserialize, Serialize};
use weft_proto::wire;

/// Exactly one of these is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub(crate) struct Mode {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replicated: Option<Replicated>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) global: Option<NoOptions>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replicated_job: Option<ReplicatedJob>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) global_job: Option<NoOptions>,
}

/// A mode without options: `{}`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NoOptions {}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub(crate) struct Replicated {
    pub(crate) replicas: Option<u64>,
}

/// The Docker CLI needs both numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub(crate) struct ReplicatedJob {
    pub(crate) max_concurrent: Option<u64>,
    pub(crate) total_completions: Option<u64>,
}

impl From<&wire::ServiceSpec> for Mode {
    fn from(spec: &wire::ServiceSpec) -> Self {
        Mode {
            replicated: spec
                .replicated
                .map(|mode| Replicated { replicas: Some(mode.replicas.into()) }),
            global: spec.global.map(|_| NoOptions {}),
            replicated_job: spec.replicated_job.map(|mode| ReplicatedJob {
                max_concurrent: Some(match mode.max_concurrent {
                    0 => mode.completions.into(),
                    max => max.into(),
                }),
                total_completions: Some(mode.completions.into()),
            }),
            global_job: spec.global_job.map(|_| NoOptions {}),
        }
    }
}

impl Mode {
    /// Returns the name that filters use.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Mode { global: Some(_), .. } => "global",
            Mode { replicated_job: Some(_), .. } => "replicated-job",
            Mode { global_job: Some(_), .. } => "global-job",
            Mode { .. } => "replicated",
        }
    }

    /// Reports whether its tasks have slot numbers.
    pub(crate) fn has_slots(&self) -> bool {
        self.global.is_none() && self.global_job.is_none()
    }

    /// Reports whether its tasks run to completion.
    pub(crate) fn is_job(&self) -> bool {
        self.replicated_job.is_some() || self.global_job.is_some()
    }

    /// Applies it to a stored spec.
    pub(super) fn apply_to(&self, spec: &mut wire::ServiceSpec) -> Result<()> {
        let given = [
            self.replicated.is_some(),
            self.global.is_some(),
            self.replicated_job.is_some(),
            self.global_job.is_some(),
        ];
        if given.into_iter().filter(|given| *given).count() > 1 {
            return Err(ApiError::invalid("invalid Mode: several are given"));
        }
        let job = self.replicated_job.map(|job| job.apply_to(spec.replicated_job));
        spec.replicated = match (self.replicated, given.contains(&true)) {
            (None, true) => None,
            (mode, _) => Some(wire::ReplicatedMode {
                replicas: count("Replicas", mode.and_then(|mode| mode.replicas).unwrap_or(1))?,
            }),
        };
        spec.global = self.global.map(|_| wire::GlobalMode {});
        spec.replicated_job = job.transpose()?;
        spec.global_job = self.global_job.map(|_| wire::GlobalJobMode {});
        Ok(())
    }
}

impl ReplicatedJob {
    fn apply_to(self, stored: Option<wire::ReplicatedJobMode>) -> Result<wire::ReplicatedJobMode> {
        let shown = stored
            .map(|mode| wire::ServiceSpec {
                replicated_job: Some(mode),
                ..wire::ServiceSpec::default()
            })
            .and_then(|spec| Mode::from(&spec).replicated_job);
        let at_once = self.max_concurrent.unwrap_or(1);
        let completions = self.total_completions.unwrap_or(at_once);
        Ok(wire::ReplicatedJobMode {
            completions: count("TotalCompletions", completions)?,
            // Unlimited concurrency stays unlimited.
            max_concurrent: merge_value(
                &Some(at_once),
                &shown.and_then(|shown| shown.max_concurrent),
                &stored.unwrap_or_default().max_concurrent,
                |_| count("MaxConcurrent", at_once),
            )?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loose_json;

    fn applied(json: &str, stored: wire::ServiceSpec) -> Result<wire::ServiceSpec> {
        let mut spec = stored;
        loose_json::from_str::<Mode>(json).unwrap().apply_to(&mut spec)?;
        Ok(spec)
    }

    #[test]
    fn without_a_mode_there_is_one_replica() {
        for json in ["{}", r#"{"Replicated":{}}"#] {
            let spec = applied(json, wire::ServiceSpec::default()).unwrap();
            assert_eq!(spec.replicated.unwrap().replicas, 1, "{json}");
        }
        let spec = applied(r#"{"Global":{}}"#, wire::ServiceSpec::default()).unwrap();
        assert!(spec.global.is_some() && spec.replicated.is_none());
        assert!(applied(r#"{"Global":{},"Replicated":{}}"#, spec).is_err());
    }

    #[test]
    fn lower_case_modes_are_accepted() {
        let spec = applied(r#"{"replicated":{"Replicas":2}}"#, wire::ServiceSpec::default());
        assert_eq!(spec.unwrap().replicated.unwrap().replicas, 2);
        let spec = applied(r#"{"global":{}}"#, wire::ServiceSpec::default());
        assert!(spec.unwrap().global.is_some());
        assert!(loose_json::from_str::<Mode>(r#"{"Sometimes":{}}"#).is_err());
    }

    #[test]
    fn a_job_with_unlimited_concurrency_shows_a_number_and_stays_unlimited() {
        let stored = wire::ServiceSpec {
            replicated_job: Some(wire::ReplicatedJobMode { completions: 7, max_concurrent: 0 }),
            ..wire::ServiceSpec::default()
        };
        let json = serde_json::to_string(&Mode::from(&stored)).unwrap();
        assert_eq!(json, r#"{"ReplicatedJob":{"MaxConcurrent":7,"TotalCompletions":7}}"#);
        assert_eq!(applied(&json, stored.clone()).unwrap(), stored);
        let other = applied(r#"{"ReplicatedJob":{"MaxConcurrent":2}}"#, stored).unwrap();
        let job = other.replicated_job.unwrap();
        assert_eq!((job.completions, job.max_concurrent), (2, 2));
    }
}

//! Converts the mode of a service, which is one of four fields of its spec.

use crate::convert::ConvertError;
use crate::convert::limits::MAX_REPLICAS;
use crate::spec::Mode;
use crate::wire;

/// Writes the mode to `spec`.
pub(super) fn write(mode: Mode, spec: &mut wire::ServiceSpec) {
    match mode {
        Mode::Replicated { replicas } => {
            spec.replicated = Some(wire::ReplicatedMode { replicas });
        }
        Mode::Global => spec.global = Some(wire::GlobalMode {}),
        Mode::ReplicatedJob { completions, max_concurrent } => {
            spec.replicated_job = Some(wire::ReplicatedJobMode { completions, max_concurrent });
        }
        Mode::GlobalJob => spec.global_job = Some(wire::GlobalJobMode {}),
    }
}

/// Reads the mode; exactly one of the fields must be set.
pub(super) fn read(spec: &wire::ServiceSpec) -> Result<Mode, ConvertError> {
    let modes = [
        spec.replicated.map(|mode| Mode::Replicated { replicas: mode.replicas }),
        spec.global.map(|_| Mode::Global),
        spec.replicated_job.map(|mode| Mode::ReplicatedJob {
            completions: mode.completions,
            max_concurrent: mode.max_concurrent,
        }),
        spec.global_job.map(|_| Mode::GlobalJob),
    ];
    let mut modes = modes.into_iter().flatten();
    // No default: a mode from a newer version must not run as a different one here.
    let mode = modes.next().ok_or_else(|| {
        ConvertError::at("mode", "is missing: set replicated, global, replicated_job or global_job")
    })?;
    if let Some(other) = modes.next() {
        return Err(ConvertError::at(
            "mode",
            format!("is set twice: {mode} and {other}; use one of them"),
        ));
    }
    let slots = mode.slots().unwrap_or_default();
    if slots > MAX_REPLICAS {
        let field = match mode {
            Mode::ReplicatedJob { .. } => "replicated_job.completions",
            Mode::Replicated { .. } | Mode::Global | Mode::GlobalJob => "replicated.replicas",
        };
        return Err(ConvertError::at(
            field,
            format!("{slots} are too many: use at most {MAX_REPLICAS}"),
        ));
    }
    Ok(mode)
}

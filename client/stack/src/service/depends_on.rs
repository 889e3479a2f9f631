//! Reads `depends_on`, and makes jobs of the services whose completion others await.

use crate::field::Field;
use crate::scope::Scope;
use crate::yaml::{Content, Node};
use std::collections::BTreeSet;
use weft_proto::{defaults, wire};

const COMPLETED: &str = "service_completed_successfully";

/// A service that another one depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependency {
    /// Name in the file.
    pub service: String,
    /// What to wait for.
    pub condition: Condition,
    /// Whether its failure keeps the other service from being deployed.
    pub required: bool,
}

/// State of a service that another one waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The service has been created or updated.
    Started,
    /// The service's tasks are running and healthy.
    Healthy,
    /// The service's tasks have exited successfully.
    Completed,
}

impl Dependency {
    /// Checks whether the other service must not start without this one's work, such as a migration.
    pub(crate) fn is_required_job(&self) -> bool {
        self.required && self.condition == Condition::Completed
    }
}

/// Reads `depends_on`. Most mistakes are only hints: Docker ignores the key in stacks, so it may be
/// outdated.
pub(crate) fn read(field: Field<'_>, scope: &Scope<'_>) -> Vec<Dependency> {
    let entries = match &field.node.content {
        Content::Map(_) => field.named_fields(),
        Content::Null | Content::Text { .. } | Content::List(_) => field.one_or_more(),
    };
    let mut dependencies = Vec::new();
    let mut seen = BTreeSet::new();
    for entry in entries {
        let map = matches!(entry.node.content, Content::Map(_) | Content::Null);
        let name = if map { Some(entry.name) } else { entry.text() };
        let Some(name) = name.filter(|name| seen.insert(*name)) else {
            continue;
        };
        let mut dependency =
            Dependency { service: name.to_owned(), condition: Condition::Started, required: true };
        if map {
            let mut fields = entry.fields();
            let written = fields.get("condition").and_then(|field| field.parse(condition));
            dependency.condition = written.unwrap_or(Condition::Started);
            dependency.required = fields.get("required").is_none_or(Field::flag);
            fields.skip(&["restart"]);
            fields.finish();
        }
        if scope.services.contains(name) {
            dependencies.push(dependency);
        } else if dependency.is_required_job() {
            entry.reject(format!(
                "there is no service {name} to wait for: add it, or set required: false"
            ));
        } else if dependency.required {
            entry.hint(format!("there is no service {name} to depend on"));
        }
    }
    dependencies
}

fn condition(text: &str) -> Result<Condition, &'static str> {
    match text {
        "service_started" => Ok(Condition::Started),
        "service_healthy" => Ok(Condition::Healthy),
        COMPLETED => Ok(Condition::Completed),
        _ => Err("expected service_started, service_healthy or service_completed_successfully"),
    }
}

/// Returns the services whose completion is awaited. Inactive profiles count too, so that a
/// service's mode does not depend on the command line.
pub(crate) fn awaited<'a>(services: &[Field<'a>]) -> BTreeSet<&'a str> {
    services
        .iter()
        .filter_map(|service| service.node.get("depends_on"))
        .flat_map(Node::entries)
        .filter(|entry| entry.value.get("condition").and_then(Node::text) == Some(COMPLETED))
        .map(|entry| entry.key.as_str())
        .collect()
}

/// Turns an awaited service into a job. Such a service often inherits the settings of the server
/// whose image it uses, which a job has no use for.
pub(crate) fn make_job(entry: Field<'_>, spec: &mut wire::ServiceSpec) {
    if let Some(wire::ReplicatedMode { replicas }) = spec.replicated.take() {
        spec.replicated_job =
            Some(wire::ReplicatedJobMode { completions: replicas, max_concurrent: replicas });
    } else if spec.global.take().is_some() {
        spec.global_job = Some(wire::GlobalJobMode {});
    } else {
        return;
    }
    let name = entry.name;
    if !std::mem::take(&mut spec.ports).is_empty() {
        entry.hint(format!("{name} runs as a job, so its ports are not published"));
    }
    let task = spec.task.get_or_insert_default();
    // Compose does not stop an unhealthy container, and a migration does not answer like a server.
    task.health =
        Some(wire::HealthCheck { command: vec!["NONE".to_owned()], ..Default::default() });
    // As in Compose, it is not repeated unless the file says so.
    let once = wire::RestartCondition::None.into();
    let restart = task
        .restart
        .get_or_insert(wire::RestartPolicy { condition: once, ..(&defaults::RESTART).into() });
    if restart.condition() == wire::RestartCondition::Any {
        restart.set_condition(wire::RestartCondition::OnFailure);
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::{service, stack};
    use weft_proto::wire;
    use weft_proto::wire::RestartCondition::{Any, None as Never, OnFailure};

    const APP: &str =
        "app: {image: a, depends_on: {job: {condition: service_completed_successfully}}}";

    fn awaited(keys: &str) -> wire::ServiceSpec {
        let text = format!("services:\n  {APP}\n  job: {{image: a, {keys}}}");
        stack(&text).unwrap().services.remove(0).spec
    }

    fn restart(spec: wire::ServiceSpec) -> (wire::RestartCondition, u32) {
        let policy = spec.task.unwrap().restart.unwrap();
        (policy.condition(), policy.max_attempts)
    }

    #[test]
    fn an_awaited_service_is_a_job_that_is_not_repeated_after_success() {
        for (keys, expected) in [
            ("", (Never, 0)),
            ("restart: 'no'", (Never, 0)),
            ("restart: 'on-failure:4'", (OnFailure, 4)),
            ("restart: unless-stopped", (OnFailure, 0)),
            ("restart: 'no', deploy: {mode: replicated-job}", (Never, 0)),
        ] {
            let spec = awaited(keys);
            assert!(spec.replicated_job.is_some() && spec.replicated.is_none(), "{keys}");
            assert_eq!(restart(spec), expected, "{keys}");
        }
        assert!(awaited("deploy: {mode: global}").global_job.is_some());
    }

    #[test]
    fn an_awaited_service_drops_the_ports_and_the_health_check_of_a_server() {
        let spec = awaited("ports: ['80:80'], healthcheck: {test: 'curl localhost'}");
        assert_eq!(spec.ports, []);
        assert_eq!(spec.task.unwrap().health.unwrap().command, ["NONE"]);
    }

    #[test]
    fn a_required_job_must_be_deployed_too() {
        for (job, why) in [
            ("other: {image: a}", "no service job"),
            ("job: {image: a, profiles: [p]}", "--profile"),
        ] {
            let text = format!("services:\n  {APP}\n  {job}");
            assert!(stack(&text).unwrap_err().contains(why), "{job}");
            assert!(stack(&text.replace("{condition", "{required: false, condition")).is_ok());
        }
    }

    #[test]
    fn a_cycle_is_not_broken_by_skipping_a_job() {
        let text = format!("services:\n  {APP}\n  job: {{image: a, depends_on: [app]}}");
        assert!(stack(&text).unwrap_err().contains("cycle"));
    }

    #[test]
    fn a_restart_policy_takes_the_names_of_restart() {
        for (name, expected) in [("always", Any), ("unless-stopped", Any), ("'no'", Never)] {
            let keys = format!("deploy: {{restart_policy: {{condition: {name}}}}}");
            assert_eq!(restart(service(&keys).unwrap().0).0, expected);
        }
    }
}

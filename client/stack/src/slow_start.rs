//! Keeps the meaning of a health check that was written for Compose, which never stops a task for it.

use crate::Stack;
use crate::restart_default::Dialect;
use weft_proto::label::KnownLabel;
use weft_proto::wire;

const LABEL: &str = KnownLabel::SlowStart.key();

impl Stack {
    /// Lets the services start for longer than the retries of their checks, unless
    /// the file was written for Swarm mode, or the service has the label.
    pub fn allow_slow_starts(&mut self) {
        let mut dialects = self.services.iter().filter_map(|it| it.dialect).peekable();
        if dialects.peek().is_some() && dialects.all(|it| it == Dialect::Swarm) {
            return;
        }
        for service in &mut self.services {
            let has_check = service.spec.task.as_ref().is_some_and(states_check);
            let is_stated = service.spec.labels.iter().any(|label| label.key == LABEL);
            if has_check && !is_stated {
                service
                    .spec
                    .labels
                    .push(wire::Label { key: LABEL.to_owned(), value: true.to_string() });
            }
        }
    }
}

fn states_check(task: &wire::TaskSpec) -> bool {
    let mut labels = task.options.iter().flat_map(|options| &options.labels);
    task.health.is_some() || labels.any(|label| KnownLabel::HealthCheck.matches(&label.key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::stack;

    #[test]
    fn only_the_checks_of_a_file_for_swarm_limit_a_start() {
        for (keys, expected) in [
            ("user: app", Some("true")),
            ("restart: always", Some("true")),
            ("restart: always, deploy: {resources: {limits: {cpus: '0.2'}}}", Some("true")),
            ("deploy: {replicas: 2}", None),
            ("restart: always, deploy: {labels: {weft.slow-start: 'false'}}", Some("false")),
        ] {
            let mut stack = stack(&format!(
                "services: {{web: {{image: a, healthcheck: {{test: b}}, {keys}}}}}"
            ))
            .unwrap();
            stack.allow_slow_starts();
            let label = stack.services[0].spec.labels.iter().find(|label| label.key == LABEL);
            assert_eq!(label.map(|label| label.value.as_str()), expected, "{keys}");
        }
    }
}

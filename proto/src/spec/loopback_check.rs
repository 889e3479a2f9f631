//! Defines the label for a health check that the node makes itself, without a process in the task.

use crate::label::KnownLabel;
use crate::spec::{HealthCheck, ServiceSpec, TaskSpec};

const LABEL: &str = KnownLabel::HealthCheck.key();
/// Maximum length of the value in bytes, as for the label `weft.probe`.
const MAX_LENGTH: usize = 200;
/// What RFC 3986 allows in a path and a query, besides letters and digits.
const PATH_SIGNS: &str = "-._~!$&'()*+,;=:@/?%";

/// A health check of a port on the task's own loopback. It cannot name another host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoopbackCheck {
    /// The TCP port.
    pub port: u16,
    /// The path and query to request by HTTP; `None` if an accepted connection is enough.
    pub path: Option<String>,
}

/// Reasons why a service cannot have the label.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages are the documentation")]
pub enum LoopbackCheckError {
    #[error(
        "{LABEL} has no effect as a label of the service: use --container-label, and in a Compose \
         file put it under labels instead of deploy.labels"
    )]
    OfService,
    #[error(
        "invalid value {0:?} of the label {LABEL}: expected a URL on localhost, such as \
         http://localhost:8080/health or tcp://localhost:5432"
    )]
    Value(String),
    #[error(
        "{LABEL} is not supported on the host network, where localhost is the node and another \
         program could answer: use a command as the health check"
    )]
    HostNetwork,
    #[error("{LABEL} is not supported for tasks without an image: use --health-cmd")]
    NoImage,
}

impl LoopbackCheck {
    fn parse(text: &str) -> Option<Self> {
        let (scheme, rest) = text.split_once("://").filter(|_| text.len() <= MAX_LENGTH)?;
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let port = match authority.strip_prefix("localhost")? {
            "" => None,
            port => Some(port.strip_prefix(':')?.parse::<u16>().ok().filter(|it| *it > 0)?),
        };
        let is_in_path = |it: char| it.is_ascii_alphanumeric() || PATH_SIGNS.contains(it);
        match scheme {
            "tcp" if path.is_empty() => Some(Self { port: port?, path: None }),
            "http" if path.chars().all(is_in_path) => {
                let path = if path.is_empty() { "/" } else { path };
                Some(Self { port: port.unwrap_or(80), path: Some(path.to_owned()) })
            }
            _ => None,
        }
    }
}

impl TaskSpec {
    /// Returns the check that its label asks for, which replaces any command; `None` without the
    /// label. An error means that the task cannot be checked, and so is never healthy.
    pub fn loopback_check(&self) -> Option<Result<LoopbackCheck, LoopbackCheckError>> {
        let text = self.options.labels.get(LABEL)?;
        Some(if self.image.is_none() {
            Err(LoopbackCheckError::NoImage)
        } else if self.options.host_network {
            Err(LoopbackCheckError::HostNetwork)
        } else {
            LoopbackCheck::parse(text)
                .ok_or_else(|| LoopbackCheckError::Value(text.chars().take(80).collect()))
        })
    }

    /// Checks whether it has that label.
    pub fn has_loopback_check(&self) -> bool {
        self.options.labels.contains_key(LABEL)
    }

    /// Returns the health check that the spec itself asks for, by its settings or by the label.
    /// `None` if it leaves that to the image, or disables checks, as a one-off copy of a server does.
    pub fn stated_check(&self) -> Option<HealthCheck> {
        let by_label = || {
            let has_label = self.has_loopback_check();
            has_label.then(|| HealthCheck { command: Vec::new(), ..HealthCheck::off() })
        };
        self.health.clone().or_else(by_label).filter(|check| !check.is_off())
    }
}

pub(super) fn check(spec: &ServiceSpec) -> Result<(), LoopbackCheckError> {
    if spec.labels.contains_key(LABEL) {
        return Err(LoopbackCheckError::OfService);
    }
    spec.task.loopback_check().transpose().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::Service;
    use crate::spec::Image;
    use crate::{defaults, fixture, window};

    fn labeled() -> Service {
        let mut service = fixture::service(1, 1);
        service.spec.task = TaskSpec::of_image(Image::of("nginx".parse().unwrap())).into();
        service.spec.task.options.labels.insert(LABEL.to_owned(), "http://localhost".to_owned());
        service
    }

    #[test]
    fn a_check_names_a_port_of_localhost_and_nothing_else() {
        for (text, port, path) in [
            ("http://localhost", 80, Some("/")),
            ("http://localhost:8080/up?deep=1", 8080, Some("/up?deep=1")),
            ("tcp://localhost:5432", 5432, None),
        ] {
            let expected = LoopbackCheck { port, path: path.map(str::to_owned) };
            assert_eq!(LoopbackCheck::parse(text), Some(expected));
        }
        for text in [
            "",
            "curl localhost",
            "https://localhost/",
            "http://a.test/",
            "http://localhost.a.test/",
            "http://localhost:80@a.test/",
            "http://localhost:0/",
            "http://localhost:70000/",
            "http://localhost/a b",
            "http://localhost/{{.Task.Slot}}",
            "tcp://localhost",
            "tcp://localhost:80/up",
        ] {
            assert_eq!(LoopbackCheck::parse(text), None, "{text}");
        }
    }

    #[test]
    fn the_label_is_refused_where_it_would_not_check_the_task() {
        let changed = |change: fn(&mut ServiceSpec)| {
            let mut spec = labeled().spec;
            change(&mut spec);
            check(&spec)
        };
        assert_eq!(changed(|_| ()), Ok(()));
        let on_host = changed(|spec| spec.task.options.host_network = true);
        assert_eq!(on_host, Err(LoopbackCheckError::HostNetwork));
        assert_eq!(changed(|spec| spec.task.image = None), Err(LoopbackCheckError::NoImage));
        let misplaced = changed(|spec| spec.labels = spec.task.options.labels.clone());
        assert_eq!(misplaced, Err(LoopbackCheckError::OfService));
    }

    #[test]
    fn the_label_counts_as_a_health_check_unless_checks_are_disabled() {
        let mut spec = labeled().spec;
        assert_eq!(spec.task.stated_check().unwrap().interval, defaults::HEALTH_INTERVAL);
        assert_eq!(spec.allows_slow_start(), Ok(false));
        spec.task.health = Some(HealthCheck::off());
        assert_eq!(spec.task.stated_check(), None);
    }

    #[test]
    fn the_label_waits_for_the_end_of_an_upgrade() {
        assert!(window::new_field(&labeled().into()).is_some_and(|name| name.contains(LABEL)));
    }
}

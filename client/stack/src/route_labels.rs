//! Makes routes of the labels under `labels`, where proxies read them under Compose. Weft's router
//! reads those of services, as Traefik does in Swarm mode.

use crate::route_merge::{self, MergeError};
use crate::{Service, Stack};
use weft_proto::spec::KeptLabel;
use weft_proto::wire;

const TRAEFIK_ENABLE: &str = "traefik.enable";
const ROUTES_FROM_LABELS: &str = KeptLabel::RoutesFromLabels.key();

/// Checks whether a service mounts Docker's socket.
pub fn mounts_docker_socket(spec: &wire::ServiceSpec) -> bool {
    spec.task.iter().flat_map(|task| &task.mounts).any(|it| it.source.ends_with("/docker.sock"))
}

impl Service {
    /// Returns the route labels of its containers.
    pub fn container_route_labels(&self) -> Vec<wire::Label> {
        let labels = self.options().into_iter().flat_map(|options| &options.labels);
        labels.filter(|label| weft_routes::is_route_label(&label.key)).cloned().collect()
    }

    /// Checks whether its image is Traefik.
    pub fn runs_traefik(&self) -> bool {
        let image = self.spec.task.as_ref().and_then(|task| task.image.as_ref());
        let name = image.and_then(|image| image.reference.split('@').next()?.rsplit('/').next());
        name.is_some_and(|name| name.split(':').next() == Some("traefik"))
    }
}

/// Services have route labels that would not be in force beside others that are.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.join("\n"))]
pub struct UnreadRouteLabels(Vec<String>);

/// Why the route labels of a service's containers define no route.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum Obstacle {
    /// The file says so, or nothing could be served: there is nothing to tell.
    #[error("they are not meant to")]
    Unwanted,
    #[error(
        "it has others under deploy.labels, which would be served without {0}: put all of them in \
         one place, or move those for Compose into an override file"
    )]
    StatesRoutes(String),
    #[error("add {TRAEFIK_ENABLE}=true to publish it")]
    NotEnabled,
    #[error("they are left to the stack's own Traefik; remove {0} to let Weft's router serve them")]
    OwnTraefik(String),
    #[error("the router does not reach the host network")]
    HostNetwork,
    #[error(
        "{ROUTES_FROM_LABELS} is false for it; to publish it, set {ROUTES_FROM_LABELS}: \"true\" \
         under deploy.labels, or remove that label"
    )]
    TurnedOff,
    #[error(transparent)]
    Merge(#[from] MergeError),
}

impl Stack {
    /// Copies the route labels of containers to their services, or to those whose network they use:
    /// all of a service's or none, so that a route never loses its password. Only those of
    /// services that `may_publish` are copied. Returns hints about the others.
    ///
    /// # Errors
    /// Other labels would define routes to the same tasks, without what these say.
    pub fn copy_route_labels(
        &mut self,
        may_publish: impl Fn(&Service) -> bool,
    ) -> Result<Vec<String>, UnreadRouteLabels> {
        let mut hints = Vec::new();
        let mut refusals = Vec::new();
        for at in 0..self.services.len() {
            let labels = self.services[at].container_route_labels();
            if labels.is_empty() {
                continue;
            }
            let copied = self.routed_for(at, &labels, &may_publish).and_then(|routed| {
                Ok(route_merge::add(&mut self.services[routed].spec.labels, labels, routed != at)?)
            });
            let Service { place, name, .. } = &self.services[at];
            match copied {
                Ok(()) | Err(Obstacle::Unwanted) => {}
                Err(why @ (Obstacle::StatesRoutes(_) | Obstacle::Merge(_))) => {
                    refusals
                        .push(format!("{place}: the route labels of {name} cannot apply: {why}"));
                }
                Err(
                    why @ (Obstacle::NotEnabled
                    | Obstacle::OwnTraefik(_)
                    | Obstacle::HostNetwork
                    | Obstacle::TurnedOff),
                ) => hints.push(format!("{place}: the labels of {name} define no route: {why}")),
            }
        }
        if refusals.is_empty() { Ok(hints) } else { Err(UnreadRouteLabels(refusals)) }
    }

    /// Returns the position of the service that gets the `labels` of the one `at` this position.
    fn routed_for(
        &self,
        at: usize,
        labels: &[wire::Label],
        may_publish: impl Fn(&Service) -> bool,
    ) -> Result<usize, Obstacle> {
        let service = &self.services[at];
        let owner = service.options().and_then(|options| options.network_owner.as_ref());
        let routed = owner
            .and_then(|owner| self.services.iter().position(|it| it.spec.name == owner.service))
            .unwrap_or(at);
        let is_for_traefik = labels.iter().any(|label| label.key.starts_with("traefik."));
        let switch = labels.iter().find(|label| label.key == TRAEFIK_ENABLE);
        let is_enabled = |label: &wire::Label| {
            // Managers report a value that they cannot read.
            let only = [(label.key.clone(), label.value.clone())].into();
            weft_routes::is_traefik_enabled(&only).unwrap_or(true)
        };
        let is_job = service.spec.replicated_job.is_some() || service.spec.global_job.is_some();
        let is_disabled = switch.is_some_and(|label| !is_enabled(label));
        let proxy = self.services.iter().find(|it| it.runs_traefik());
        if service.states_routes {
            let stated = &self.services[routed].spec.labels;
            let unread = labels.iter().filter(|it| !stated.contains(it));
            let keys = Vec::from_iter(unread.map(|it| it.key.as_str())).join(", ");
            Err(if keys.is_empty() { Obstacle::Unwanted } else { Obstacle::StatesRoutes(keys) })
        } else if is_job || is_disabled && labels.iter().all(|it| it.key.starts_with("traefik.")) {
            Err(Obstacle::Unwanted)
        } else if let Some(proxy) = proxy {
            // One hint says it for the whole stack. With Docker's socket, that is the deployment's.
            let first = self.services.iter().position(|it| !it.container_route_labels().is_empty());
            let is_told = first != Some(at) || mounts_docker_socket(&proxy.spec);
            Err(if is_told { Obstacle::Unwanted } else { Obstacle::OwnTraefik(proxy.name.clone()) })
        } else if service.options().is_some_and(|options| options.host_network) {
            Err(Obstacle::HostNetwork)
        } else if !may_publish(service) {
            Err(Obstacle::TurnedOff)
        } else if is_for_traefik && switch.is_none() {
            // Many installations hide all other containers.
            Err(Obstacle::NotEnabled)
        } else {
            Ok(routed)
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    const SITE: &str = "traefik.http.routers.web.rule: 'Host(`a.test`)', \
                        traefik.http.routers.web.middlewares: password";

    /// Returns the number of route labels of each service, and the hints.
    fn copied(services: &str, may_publish: bool) -> (Vec<usize>, String) {
        let mut stack = stack(&format!("services: {{{services}}}")).unwrap();
        let hints = stack.copy_route_labels(|_| may_publish).unwrap().join("\n");
        let count = |service: &crate::Service| {
            service.spec.labels.iter().filter(|it| weft_routes::is_route_label(&it.key)).count()
        };
        (stack.services.iter().map(count).collect(), hints)
    }

    fn refusal(services: &str) -> String {
        let mut stack = stack(&format!("services: {{{services}}}")).unwrap();
        stack.copy_route_labels(|_| true).unwrap_err().to_string()
    }

    fn web(keys: &str) -> String {
        format!("web: {{image: a, labels: {{traefik.enable: 'true', {SITE}}}, {keys}}}")
    }

    #[test]
    fn all_labels_of_an_enabled_service_are_copied() {
        assert_eq!(copied(&web(""), true), (vec![3], String::new()));
        let own = "web: {image: a, labels: [weft.http.host=a.test]}";
        assert_eq!(copied(own, true), (vec![1], String::new()));
    }

    #[test]
    fn those_of_a_joiner_go_to_its_owner() {
        let services = format!("vpn: {{image: a}}, {}", web("network_mode: 'service:vpn'"));
        assert!(refusal(&services).contains("which port"));
        let port = "traefik.http.services.web.loadbalancer.server.port: 80, traefik.enable";
        assert_eq!(
            copied(&services.replace("traefik.enable", port), true),
            (vec![5, 0], String::new())
        );
    }

    #[test]
    fn only_the_service_with_the_labels_is_asked_and_not_its_owner() {
        let file = "services: {vpn: {image: a}, web: {image: a, network_mode: 'service:vpn', \
                    labels: [weft.http.host=a.test, weft.http.port=80]}}";
        for (publisher, is_published) in [("web", true), ("vpn", false)] {
            let mut stack = stack(file).unwrap();
            let hints = stack.copy_route_labels(|it| it.name == publisher).unwrap();
            let mut labels = stack.services[0].spec.labels.iter();
            assert_eq!(labels.any(|it| weft_routes::is_route_label(&it.key)), is_published);
            assert_eq!(hints.is_empty(), is_published, "{hints:?}");
        }
    }

    #[test]
    fn otherwise_none_is_copied_and_a_hint_says_why() {
        for (services, may_publish, count, reason) in [
            (web(""), false, 0, "weft.routes-from-labels: \"true\" under deploy.labels"),
            (format!("web: {{image: a, labels: {{{SITE}}}}}"), true, 0, "traefik.enable=true"),
            (web("network_mode: host"), true, 0, "host network"),
            (web("") + ", proxy: {image: 'hub.test:5000/traefik:v3'}", true, 0, "remove proxy"),
        ] {
            let (counts, hints) = copied(&services, may_publish);
            assert!(counts[0] == count && hints.contains(reason), "{services}: {hints}");
        }
    }

    #[test]
    fn a_route_is_refused_if_its_password_is_among_the_labels_that_would_not_apply() {
        let router = "traefik.enable=true, 'traefik.http.routers.web.rule=Host(`a.test`)'";
        let password = "traefik.http.routers.web.middlewares=password";
        let split = |name: &str, labels: &str| {
            format!("{name}: {{image: a, labels: [{labels}], deploy: {{labels: [{router}]}}}}")
        };
        for labels in [password, "weft.http.users=staff", "traefik.enable=false"] {
            let said = refusal(&format!("{}, {}", split("web", labels), split("api", labels)));
            let (key, _) = labels.split_once('=').unwrap();
            assert_eq!(said.lines().filter(|line| line.contains(key)).count(), 2, "{said}");
        }
        assert_eq!(copied(&split("web", router), true), (vec![2], String::new()));

        let joiner = "vpn: {image: a, deploy: {labels: [weft.http.host=a.test]}}, \
                      web: {image: a, network_mode: 'service:vpn', labels: [weft.http.users=staff]}";
        assert!(refusal(joiner).contains("owns the network"));
    }

    #[test]
    fn a_disabled_service_and_a_job_need_no_hint() {
        for services in
            [web("").replace("'true'", "'false'"), web("deploy: {mode: replicated-job}")]
        {
            assert_eq!(copied(&services, true), (vec![0], String::new()));
        }
    }
}

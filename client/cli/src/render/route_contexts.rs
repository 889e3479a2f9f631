//! Reads the routes of services in the contexts that routers have for them.

use std::collections::BTreeMap;
use weft_proto::object::Service;
use weft_proto::spec::stack_of;
use weft_proto::wire;
use weft_routes::{Context, Owner, Problem, Reading};

/// What a manager has said about the contexts of route labels.
#[derive(Debug, Default)]
pub(crate) struct RouteContexts {
    /// By the ID of a service, with the reasons why something is missing from it.
    services: BTreeMap<String, (Context, Vec<Problem>)>,
    /// What the cluster offers to any service.
    pub(crate) cluster: Context,
}

impl RouteContexts {
    pub(crate) fn of(response: &wire::ListServicesResponse) -> Self {
        let problem = |label: &wire::Label| Problem {
            label: label.key.clone(),
            message: label.value.clone(),
            fatal: false,
            is_mistake: false,
        };
        let of_service = |one: &wire::RouteContext| {
            (one.service_id.clone(), (decode(one), one.problems.iter().map(problem).collect()))
        };
        RouteContexts {
            services: response.route_contexts.iter().map(of_service).collect(),
            cluster: response.cluster_route_context.as_ref().map(decode).unwrap_or_default(),
        }
    }

    /// Reads the routes of a service.
    pub(crate) fn read(&self, service: &Service) -> Reading {
        // Only services with route labels have one.
        let Some((context, problems)) = self.services.get(service.id.as_str()) else {
            return Reading::default();
        };
        let mut reading = weft_routes::read(&service.spec.labels, context);
        reading.problems.splice(..0, problems.iter().cloned());
        reading
    }

    /// Returns whose service it is. Managers tell that only of services with route labels.
    pub(crate) fn owner(&self, service: &Service) -> Owner {
        let stack = || stack_of(&service.spec.labels).map(str::to_owned);
        let known = self.services.get(service.id.as_str());
        known
            .map_or_else(|| Owner { stack: stack(), confined: false }, |(one, _)| one.owner.clone())
    }
}

fn decode(wire: &wire::RouteContext) -> Context {
    let ports: Vec<u16> = wire.ports.iter().filter_map(|port| (*port).try_into().ok()).collect();
    let pairs = wire.context.iter().map(|label| (label.key.clone(), label.value.clone()));
    Context::decode(&ports, &pairs.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_are_read_in_the_context_of_the_manager() {
        let mut web = weft_proto::fixture::service(1, 1);
        web.spec.labels = [("weft.http.host".to_owned(), "a.test".to_owned())].into();
        assert_eq!(weft_routes::ports(&RouteContexts::default().read(&web)), [].into());
        let route_contexts = vec![wire::RouteContext {
            service_id: web.id.to_string(),
            ports: vec![8080],
            context: Vec::new(),
            problems: vec![wire::Label { key: "a".to_owned(), value: "ambiguous".to_owned() }],
        }];
        let response = wire::ListServicesResponse { route_contexts, ..Default::default() };
        let reading = RouteContexts::of(&response).read(&web);
        assert_eq!(weft_routes::ports(&reading), [8080].into());
        assert_eq!(reading.problems[0].to_string(), "label a: ambiguous");
    }
}

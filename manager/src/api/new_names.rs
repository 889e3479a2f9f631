//! Refuses names and constraints that nodes of the first release cannot read, while the cluster has
//! such nodes. In the log of a manager they would look like damage, and an agent would take no
//! assignments.

use crate::api::error::ApiError;
use crate::store::{State, address_constraint, new_name_of_network, new_name_of_service};
use weft_proto::object::Feature;
use weft_proto::spec::{NetworkSpec, ServiceSpec};

/// Checks the names and constraints in the spec of a service.
pub(super) fn check_service(state: &State, spec: &ServiceSpec) -> Result<(), ApiError> {
    let constraint = address_constraint(&spec.task);
    if let (Some(constraint), Some(node)) =
        (constraint, state.node_without(Feature::AddressConstraints))
    {
        return Err(ApiError::ConstraintTooNew {
            constraint: constraint.clone(),
            node: node.description.hostname.clone(),
        });
    }
    if let Some(label) = weft_routes::label_with_extended_units(&spec.labels)
        && let Some(node) = state.node_without(Feature::LabelUnits)
    {
        return Err(ApiError::LabelTooNew {
            label: label.to_owned(),
            node: node.description.hostname.clone(),
        });
    }
    check(state, new_name_of_service(spec))
}

/// Checks the names in the spec of a network.
pub(super) fn check_network(state: &State, spec: &NetworkSpec) -> Result<(), ApiError> {
    check(state, new_name_of_network(spec))
}

fn check(state: &State, name: Option<&str>) -> Result<(), ApiError> {
    match (name, state.node_without(Feature::Names)) {
        (Some(name), Some(node)) => Err(ApiError::NameTooNew {
            name: name.to_owned(),
            node: node.description.hostname.clone(),
        }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use weft_proto::object::Object;

    #[test]
    fn names_that_older_nodes_cannot_read_wait_for_their_upgrade() {
        let names = ["shop_db", "Shop", "shop"];
        let specs = names.map(|name| NetworkSpec::named(fixture::name(name)));
        let [new, old] = [1, 2].map(fixture::node);
        let mut old = old;
        let taken = |nodes: Vec<Object>| {
            let state = fixture::state(nodes);
            specs.iter().map(|spec| check_network(&state, spec).is_ok()).collect::<Vec<_>>()
        };
        assert_eq!(taken(vec![new.clone().into(), old.clone().into()]), [true; 3]);
        old.description.features.clear();
        assert_eq!(taken(vec![new.into(), old.into()]), [false, false, true]);
    }

    #[test]
    fn a_fraction_in_a_route_label_waits_until_every_node_can_read_it() {
        let mut spec = fixture::service(1, 1).spec;
        spec.labels.insert("weft.http.timeout".to_owned(), "1.5s".to_owned());
        let mut node = fixture::node(1);
        assert!(check_service(&fixture::state(vec![node.clone().into()]), &spec).is_ok());
        node.description.features.remove(&Feature::LabelUnits);
        let error = check_service(&fixture::state(vec![node.into()]), &spec).unwrap_err();
        assert!(error.to_string().starts_with("n1 cannot read"), "{error}");
    }

    #[test]
    fn every_name_in_the_spec_of_a_service_counts() {
        let mut old = fixture::node(1);
        old.description.features.clear();
        let state = fixture::state(vec![old.into()]);
        let mut spec = fixture::service(1, 1).spec;
        let reference = weft_proto::spec::NetworkRef {
            id: fixture::network_id(1),
            aliases: vec![fixture::dns_name("db")],
            address: None,
        };
        spec.task.networks = vec![reference];
        spec.task.hostname = Some("{{.Service.Name}}.x".parse().unwrap());
        assert!(check_service(&state, &spec).is_ok());
        let mut aliased = spec.clone();
        aliased.task.networks[0].aliases = vec![fixture::dns_name("db.example.com")];
        let mut hosted = spec.clone();
        hosted.task.hostname = Some("db.example.com".parse().unwrap());
        let mut placed = spec.clone();
        placed.task.constraints = vec!["node.ip==10.0.0.0/8".parse().unwrap()];
        let error = check_service(&state, &placed).unwrap_err().to_string();
        assert!(error.contains("node.ip") && error.contains("n1"), "{error}");
        for spec in [aliased, hosted] {
            let error = check_service(&state, &spec).unwrap_err().to_string();
            assert!(error.contains("db.example.com") && error.contains("n1"), "{error}");
        }
    }
}

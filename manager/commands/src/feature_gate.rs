//! Rejects requests that use a feature which some node's release does not support yet.
//!
//! During a rolling upgrade, an older manager would drop fields that it does not know. Names and
//! constraints of a newer form would look like corruption in its log, and would make an older agent
//! reject its assignments. [`State::missing_feature`] is the reverse check, for nodes that join.

use crate::error::ApiError;
use std::sync::Arc;
use weft_core::compat;
use weft_core::compat::Unsupported;
use weft_core::store::{State, address_constraint, new_name_of_network, new_name_of_service};
use weft_proto::Role;
use weft_proto::object::{
    Feature, Node, RESCHEDULE_DELAY_LABEL, STANDBY_LABEL, Task, WITHHOLD_PORTS_LABEL,
};
use weft_proto::spec::{NetworkSpec, ServiceSpec, TaskSpec};

/// Checks that all nodes that need a feature support it.
pub fn check(state: &State, feature: Feature) -> Result<(), ApiError> {
    Ok(compat::check(state, feature)?)
}

/// Checks the names and constraints in the spec of a service.
pub(crate) fn check_service(state: &State, spec: &ServiceSpec) -> Result<(), ApiError> {
    compat::check_part(state, Feature::AddressConstraints, || {
        address_constraint(&spec.task).cloned().map(Unsupported::Constraint)
    })?;
    compat::check_part(state, Feature::LabelUnits, || {
        Some(Unsupported::Unit(weft_routes::label_with_extended_units(&spec.labels)?.to_owned()))
    })?;
    // Any node may become a router.
    if let Some(label) = weft_routes::label_with_new_guards(&spec.labels)
        && let Some(node) = state.node_without(Feature::RouteGuards)
    {
        return Err(Unsupported::Label(label.to_owned()).on(node).into());
    }
    check_compose_option(state, || spec.compose_option())?;
    if !spec.task.options.requested_node_access().is_none() {
        check(state, Feature::NodeAccess)?;
    }
    if !spec.prefer.is_none() {
        check(state, Feature::PreferNear)?;
    }
    if spec.labels.contains_key(RESCHEDULE_DELAY_LABEL) {
        check(state, Feature::NodeHealth)?;
    }
    // An older manager would publish the ports.
    if spec.labels.contains_key(WITHHOLD_PORTS_LABEL) {
        check(state, Feature::WithheldPorts)?;
    }
    if spec.labels.contains_key(STANDBY_LABEL)
        && let Some(node) = state.manager_without(Feature::ComposeOptions)
    {
        return Err(Unsupported::Label(STANDBY_LABEL.to_owned()).on(node).into());
    }
    check_name(state, new_name_of_service(spec))
}

/// Ignores the start interval of a health check while an older manager does, so that the files that
/// have one still deploy.
pub(crate) fn drop_start_interval_if_unsupported(state: &State, spec: &mut ServiceSpec) {
    if state.manager_without(Feature::StartInterval).is_some()
        && let Some(check) = &mut spec.task.health
    {
        check.start_interval = None;
    }
}

/// Rejects the option that `what` finds while a node would reject or ignore it.
pub(crate) fn check_compose_option(
    state: &State,
    what: impl FnOnce() -> Option<String>,
) -> Result<(), ApiError> {
    Ok(compat::check_part(state, Feature::ComposeOptions, || what().map(Unsupported::Described))?)
}

/// Checks the names in the spec of a network.
pub(crate) fn check_network(state: &State, spec: &NetworkSpec) -> Result<(), ApiError> {
    check_name(state, new_name_of_network(spec))
}

fn check_name(state: &State, name: Option<&str>) -> Result<(), ApiError> {
    Ok(compat::check_part(state, Feature::Names, || Some(Unsupported::Name(name?.to_owned())))?)
}

/// Rejects images, mounts and container options while a manager would drop them from the state.
pub(crate) fn check_task_options(state: &State, spec: &TaskSpec) -> Result<(), ApiError> {
    if spec.needs_task_options() {
        check(state, Feature::TaskOptions)?;
    }
    if spec.needs_file_trees() {
        check(state, Feature::FileTrees)?;
    }
    if spec.options.gpus.is_some() {
        check(state, Feature::Gpus)?;
    }
    Ok(())
}

/// Rejects moves, standbys and backups while a manager does not support them.
pub(crate) fn check_volume_jobs(state: &State) -> Result<(), ApiError> {
    check(state, Feature::VolumeJobs)
}

/// Rejects changes to volumes while a manager does not support them.
pub(crate) fn check_volumes(state: &State) -> Result<(), ApiError> {
    check(state, Feature::Volumes)
}

/// Rejects changes to the ranges of the ingress pool while a manager would drop them. Workers
/// matter only once slices of those ranges are given out.
pub(crate) fn check_ingress_ranges(state: &State) -> Result<(), ApiError> {
    let feature = Feature::IngressGrowth;
    refuse(state.manager_without(feature), Unsupported::OnManager(feature))
}

/// Rejects the setting `node_access` while the tasks of any node would not get it.
pub(crate) fn check_node_access(state: &State) -> Result<(), ApiError> {
    refuse(state.node_without(Feature::NodeAccess), Unsupported::NodeAccess)
}

fn refuse(older: Option<&Arc<Node>>, what: Unsupported) -> Result<(), ApiError> {
    older.map_or(Ok(()), |node| Err(what.on(node).into()))
}

/// Checks whether a node reports on its data, and applies choices between copies.
pub(crate) fn reports_data(node: &Node) -> bool {
    node.description.features.contains(&Feature::DataIdentity)
}

/// Checks whether a node deletes the data of removed volumes.
pub(crate) fn deletes_volumes(node: &Node) -> bool {
    node.description.features.contains(&Feature::Volumes)
}

/// Returns a manager that does not support HTTP routing.
pub(crate) fn manager_without_routing(state: &State) -> Option<&Arc<Node>> {
    state.manager_without(Feature::HttpRouting)
}

/// Checks that the node of a task supports `weft exec`, `weft cp` and `weft forward`.
pub fn check_access(state: &State, task: &Task, node: &Arc<Node>) -> Result<(), ApiError> {
    if node.description.features.contains(&Feature::Access) {
        return Ok(());
    }
    // An older manager does not record the features of its agents, so the node itself may be up to
    // date.
    let (what, older) = match state.manager_without(Feature::Access) {
        Some(manager) => ("manager", manager),
        None => ("its node", node),
    };
    Err(ApiError::NotRunning(format!(
        "{} cannot be reached: {what} {} runs an older release, which does not support this \
         request: upgrade it",
        task.name(),
        older.description.hostname
    )))
}

/// Checks that a node supports every feature in use before it becomes a manager.
pub(crate) fn check_promotion(state: &State, node: &Node) -> Result<(), ApiError> {
    let missing = state.missing_feature(&node.description.features, Role::Manager);
    missing.map_or(Ok(()), |feature| Err(Unsupported::OnManager(feature).on(node).into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture;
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
    fn a_preference_for_near_tasks_waits_for_managers_but_not_for_workers() {
        let mut service = fixture::service(1, 1);
        service.spec.prefer = weft_proto::spec::Prefer::Node;
        let mut old = fixture::node(1);
        old.description.features.remove(&Feature::PreferNear);
        let state = fixture::state(vec![old.clone().into(), service.clone().into()]);
        assert!(check_service(&state, &service.spec).is_ok());
        assert!(check_promotion(&state, &old).is_err());
        old.spec.role = Role::Manager;
        assert!(check_service(&fixture::state(vec![old.into()]), &service.spec).is_err());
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
    fn a_guard_beside_traefiks_labels_waits_until_no_router_would_ignore_it() {
        let mut spec = fixture::service(1, 1).spec;
        spec.labels.insert("traefik.http.routers.a.rule".to_owned(), "Host(`a`)".to_owned());
        spec.labels.insert("weft.http.users".to_owned(), "staff".to_owned());
        let mut node = fixture::node(1);
        assert!(check_service(&fixture::state(vec![node.clone().into()]), &spec).is_ok());
        node.description.features.remove(&Feature::RouteGuards);
        let error = check_service(&fixture::state(vec![node.into()]), &spec).unwrap_err();
        assert!(error.to_string().starts_with("n1 would ignore label weft.http.users"), "{error}");
    }

    #[test]
    fn newer_compose_options_wait_for_every_node_and_then_keep_older_ones_out() {
        use weft_proto::spec::{Port, Protocol};
        let changes: [fn(&mut ServiceSpec); 3] = [
            |spec| spec.task.env = vec!["A={{if .Task.Slot}}a{{end}}".to_owned()],
            |spec| spec.task.options.host_pid = true,
            |spec| {
                spec.ports = Vec::from(["10.0.0.1/32", "::1/128"].map(|address| Port {
                    protocol: Protocol::Tcp,
                    target: 80,
                    published: Some(8080),
                    address: address.parse().ok(),
                }));
            },
        ];
        let mut old = fixture::node(1);
        old.description.features.remove(&Feature::ComposeOptions);
        let mixed = fixture::state(vec![old.clone().into()]);
        let mut plain = fixture::service(1, 1);
        plain.spec.task.env = vec!["A={{.Task.Slot}}{{\"{{\"}}".to_owned()];
        assert!(check_service(&mixed, &plain.spec).is_ok());
        for change in changes {
            let mut service = plain.clone();
            change(&mut service.spec);
            let error = check_service(&mixed, &service.spec).unwrap_err().to_string();
            assert!(error.starts_with("n1 does not support"), "{error}");
            let state = fixture::state(vec![service.into()]);
            let missing = state.missing_feature(&old.description.features, Role::Worker);
            assert_eq!(missing, Some(Feature::ComposeOptions));
        }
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

//! Refuses what needs a feature which some node's release does not support yet. Pure.

use crate::store::{Item, State};
use weft_proto::command::Change;
use weft_proto::feature::Needs;
use weft_proto::object::Node;
use weft_proto::requirement::{Part, Requirement, Requires};

/// A request must wait for the upgrade of a node.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub struct TooNew {
    node: String,
    version: String,
    requirement: Box<Requirement>,
}

impl TooNew {
    /// Blames a node.
    pub fn new(requirement: Requirement, node: &Node) -> TooNew {
        TooNew {
            node: node.description.hostname.clone(),
            version: node.description.version.clone(),
            requirement: Box::new(requirement),
        }
    }

    fn message(&self) -> String {
        let TooNew { node, version, requirement } = self;
        let feature = requirement.feature.description();
        match &requirement.part {
            Part::Whole | Part::Entry(_) if requirement.needs == Needs::AllNodes => {
                format!("{node} does not support {feature} yet: upgrade it first")
            }
            Part::Whole | Part::Entry(_) => format!(
                "{node} runs release {version}, which does not support {feature}, and all managers \
                 must: upgrade it first"
            ),
            Part::Described(what) => {
                format!("{node} does not support {what} yet: upgrade it first")
            }
            Part::Name(name) => format!(
                "the name {name:?} has capitals, '_' or '.', which {node} cannot read yet: upgrade \
                 it first"
            ),
            Part::StackName(stack) => format!(
                "the stack name {stack} has capitals or '_', which {node} cannot read yet: upgrade \
                 it first"
            ),
            Part::Constraint(constraint) => {
                format!("{node} cannot read constraint {constraint} yet: upgrade it first")
            }
            Part::Unit(label) => format!(
                "{node} cannot read the fraction or unit in label {label} yet: upgrade it first, \
                 or use a whole number, e.g. 1500ms or 1536M"
            ),
            Part::Label(label) => format!(
                "{node} would ignore label {label}, since it runs an older release: upgrade it first"
            ),
            Part::Login => format!(
                "{node} cannot use logins of single repositories or credential helpers yet: \
                 upgrade it first, or log in to the whole registry with a password"
            ),
            Part::NodeAccess => format!(
                "{node} runs an older release, which would keep its tasks from the nodes despite \
                 --node-access: upgrade it first, or give single services that option"
            ),
            Part::Allowance => format!(
                "{node} runs an older release, which supports neither --allow nor strict access: \
                 upgrade it first"
            ),
            Part::NodeAccessAllowance => format!(
                "{node} runs an older release, which cannot allow host-gateway or node-access: \
                 upgrade it first"
            ),
            Part::Password => format!(
                "{node} runs an older release, which cannot store passwords: upgrade it first"
            ),
        }
    }
}

/// Returns a node that must be upgraded before a requirement is met.
pub fn older_node<'a>(state: &'a State, requirement: &Requirement) -> Option<&'a Node> {
    let older = match requirement.needs {
        Needs::Managers | Needs::ManagersAndItsNodes => state.manager_without(requirement.feature),
        Needs::AllNodes => state.node_without(requirement.feature),
    };
    older.map(AsRef::as_ref)
}

/// Checks that all nodes that need a feature support it. This guards what stores nothing, such as a
/// search in logs, and refuses early before an upload or a call to another system.
pub fn check(state: &State, requirement: impl Into<Requirement>) -> Result<(), TooNew> {
    let requirement = requirement.into();
    match older_node(state, &requirement) {
        Some(node) => Err(TooNew::new(requirement, node)),
        None => Ok(()),
    }
}

/// Checks that no object gains a requirement that some node lacks. What an object had before does not
/// count, so that it can still be edited after a downgrade.
pub fn check_changes(state: &State, changes: &[Change]) -> Result<(), TooNew> {
    if !state.has_older_nodes() {
        return Ok(());
    }
    for change in changes {
        let Change::Put { object, .. } = change else { continue };
        let before = state.item(object.key()).requirements();
        for requirement in Item::from(object.clone()).requirements() {
            if !before.contains(&requirement) {
                check(state, requirement)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use weft_proto::Role;
    use weft_proto::object::{Feature, Object, RESCHEDULE_DELAY_LABEL, Service};
    use weft_proto::spec::{NetworkRef, Port, Prefer, ServiceSpec};

    #[test]
    fn every_feature_waits_for_the_managers_and_some_for_the_workers() {
        for feature in Feature::ALL {
            let passes = [Role::Manager, Role::Worker].map(|role| {
                let mut older = fixture::node(1);
                older.spec.role = role;
                older.description.features.remove(&feature);
                check(&fixture::state(vec![older.into()]), feature).is_ok()
            });
            assert_eq!(passes, [false, feature.needs() != Needs::AllNodes], "{feature:?}");
        }
    }

    /// Returns a node without these features.
    fn older(role: Role, features: &[Feature]) -> Node {
        let mut node = fixture::node(1);
        node.spec.role = role;
        node.description.features.retain(|feature| !features.contains(feature));
        node
    }

    /// Returns why an object cannot be created beside a node.
    fn refusal(node: &Node, object: impl Into<Object>) -> Option<String> {
        let state = fixture::state(vec![node.clone().into()]);
        check_changes(&state, &[Change::create(object)]).err().map(|error| error.to_string())
    }

    fn service(change: impl FnOnce(&mut ServiceSpec)) -> Service {
        let mut service = fixture::service(1, 1);
        change(&mut service.spec);
        service
    }

    fn labeled(labels: &[(&str, &str)]) -> Service {
        let labels = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        service(|spec| spec.labels.extend(labels))
    }

    #[test]
    fn only_a_requirement_that_an_object_gains_is_refused() {
        let delayed = labeled(&[(RESCHEDULE_DELAY_LABEL, "1m")]);
        let downgraded = older(Role::Manager, &[Feature::NodeHealth]);
        assert!(refusal(&downgraded, delayed.clone()).is_some());

        let state = fixture::state(vec![downgraded.into(), delayed.clone().into()]);
        let mut edited = delayed;
        edited.spec.task.env = vec!["A=1".to_owned()];
        assert!(check_changes(&state, &[Change::update(edited)]).is_ok());
    }

    #[test]
    fn a_preference_for_near_tasks_waits_for_managers_but_not_for_workers() {
        let near = service(|spec| spec.prefer = Prefer::Node);
        assert_eq!(refusal(&older(Role::Worker, &[Feature::PreferNear]), near.clone()), None);
        assert!(refusal(&older(Role::Manager, &[Feature::PreferNear]), near).is_some());
    }

    #[test]
    fn what_a_worker_would_misread_is_named_and_then_keeps_older_workers_out() {
        let twice = ["10.0.0.1/32", "::1/128"]
            .map(|address| Port { address: address.parse().ok(), ..fixture::tcp_port(8080, 80) });
        let alias = NetworkRef {
            id: fixture::network_id(1),
            aliases: vec![fixture::dns_name("db.example.com")],
            address: None,
        };
        let mut network = fixture::network(1);
        network.spec.name = fixture::name("shop_db");
        let guarded = [("traefik.http.routers.a.rule", "Host(`a`)"), ("weft.http.users", "staff")];
        let program = "A={{if .Task.Slot}}a{{end}}".to_owned();
        let constraint = "node.ip==10.0.0.0/8".parse().unwrap();
        let hostname = "db.example.com".parse().unwrap();
        let cases: [(Object, &str); 9] = [
            (network.into(), "the name \"shop_db\""),
            (service(|it| it.task.networks = vec![alias]).into(), "db.example.com"),
            (service(|it| it.task.hostname = Some(hostname)).into(), "db.example.com"),
            (service(|it| it.task.constraints = vec![constraint]).into(), "constraint node.ip"),
            (labeled(&[("weft.http.timeout", "1.5s")]).into(), "unit in label weft.http.timeout"),
            (labeled(&guarded).into(), "would ignore label weft.http.users"),
            (service(|it| it.task.env = vec![program]).into(), "environment variable A"),
            (service(|it| it.task.options.host_pid = true).into(), "PID or IPC namespace"),
            (service(|it| it.ports = twice.into()).into(), "port 8080 on several addresses"),
        ];
        let first = older(Role::Worker, &Feature::ALL);
        for (object, part) in cases {
            assert_eq!(refusal(&older(Role::Worker, &[]), object.clone()), None);
            let error = refusal(&first, object.clone()).unwrap_or_default();
            assert!(error.contains(part) && error.contains("n1"), "{part}: {error}");
            let state = fixture::state(vec![object]);
            assert!(state.missing_feature(&[].into(), Role::Worker).is_some(), "{part}");
        }

        let plain = service(|spec| {
            spec.task.env = vec!["A={{.Task.Slot}}{{\"{{\"}}".to_owned()];
            spec.task.hostname = Some("{{.Service.Name}}.x".parse().unwrap());
        });
        assert_eq!(refusal(&first, plain), None);
    }
}

//! Refuses requests that need a feature which some node's release does not support yet. Pure.

use crate::store::State;
use weft_proto::Name;
use weft_proto::feature::{Feature, Needs};
use weft_proto::object::Node;
use weft_proto::spec::Constraint;

/// A request must wait for the upgrade of a node.
#[derive(Debug, thiserror::Error)]
#[error("{}", what.message(node, version))]
pub struct TooNew {
    node: String,
    version: String,
    what: Unsupported,
}

/// The part of a request that an older node does not support.
#[derive(Debug)]
#[expect(missing_docs, reason = "the names describe the variants")]
pub enum Unsupported {
    /// A feature that this manager, or future manager, lacks.
    OnManager(Feature),
    /// Anything that can be described in a few words.
    Described(String),
    Name(String),
    StackName(Name),
    Constraint(Constraint),
    /// The key of a label with a fraction or a newer unit.
    Unit(String),
    /// The key of a label that would be ignored.
    Label(String),
    Login,
    /// The cluster's setting.
    NodeAccess,
    Allowance,
    NodeAccessAllowance,
    Password,
}

impl Unsupported {
    /// Blames a node.
    pub fn on(self, node: &Node) -> TooNew {
        let description = &node.description;
        TooNew {
            node: description.hostname.clone(),
            version: description.version.clone(),
            what: self,
        }
    }

    fn message(&self, node: &str, version: &str) -> String {
        match self {
            Self::OnManager(feature) => format!(
                "{node} runs release {version}, which does not support {}, and all managers must: \
                 upgrade it first",
                feature.description()
            ),
            Self::Described(what) => {
                format!("{node} does not support {what} yet: upgrade it first")
            }
            Self::Name(name) => format!(
                "the name {name:?} has capitals, '_' or '.', which {node} cannot read yet: upgrade \
                 it first"
            ),
            Self::StackName(stack) => format!(
                "the stack name {stack} has capitals or '_', which {node} cannot read yet: upgrade \
                 it first"
            ),
            Self::Constraint(constraint) => {
                format!("{node} cannot read constraint {constraint} yet: upgrade it first")
            }
            Self::Unit(label) => format!(
                "{node} cannot read the fraction or unit in label {label} yet: upgrade it first, \
                 or use a whole number, e.g. 1500ms or 1536M"
            ),
            Self::Label(label) => format!(
                "{node} would ignore label {label}, since it runs an older release: upgrade it first"
            ),
            Self::Login => format!(
                "{node} cannot use logins of single repositories or credential helpers yet: \
                 upgrade it first, or log in to the whole registry with a password"
            ),
            Self::NodeAccess => format!(
                "{node} runs an older release, which would keep its tasks from the nodes despite \
                 --node-access: upgrade it first, or give single services that option"
            ),
            Self::Allowance => format!(
                "{node} runs an older release, which supports neither --allow nor strict access: \
                 upgrade it first"
            ),
            Self::NodeAccessAllowance => format!(
                "{node} runs an older release, which cannot allow host-gateway or node-access: \
                 upgrade it first"
            ),
            Self::Password => format!(
                "{node} runs an older release, which cannot store passwords: upgrade it first"
            ),
        }
    }
}

/// Returns a node that must be upgraded before a feature can be used.
pub fn older_node(state: &State, feature: Feature) -> Option<&Node> {
    let older = match feature.needs() {
        Needs::Managers | Needs::ManagersAndItsNodes => state.manager_without(feature),
        Needs::AllNodes => state.node_without(feature),
    };
    older.map(AsRef::as_ref)
}

/// Checks that all nodes that need a feature support it.
pub fn check(state: &State, feature: Feature) -> Result<(), TooNew> {
    check_part(state, feature, || {
        Some(match feature.needs() {
            Needs::Managers | Needs::ManagersAndItsNodes => Unsupported::OnManager(feature),
            Needs::AllNodes => Unsupported::Described(feature.description().to_owned()),
        })
    })
}

/// Like [`check`], if `part` finds something in the request that needs the feature. It is called
/// only during an upgrade.
pub fn check_part(
    state: &State,
    feature: Feature,
    part: impl FnOnce() -> Option<Unsupported>,
) -> Result<(), TooNew> {
    older_node(state, feature).and_then(|node| Some(part()?.on(node))).map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use weft_proto::Role;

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
}

//! Says which [`Feature`]s a value needs, because an older release would drop or misread it.
//!
//! Everything else follows from that: which writes wait for an upgrade, which machines may join,
//! which releases may open a manager's log, and which nodes may run a task.
//!
//! Each implementation names every field, so a new one does not compile until it is decided. A field
//! that needs nothing is either as old as its type, or listed in `tests.rs` with the reason.

mod cluster;
mod cluster_update;
mod node;
mod service;
mod task_spec;
#[cfg(test)]
mod tests;
mod user;
mod volume;

use crate::feature::{Downgrade, Feature, Needs};
use crate::name::PlainName;
use crate::object::Object;
use crate::spec::Constraint;
use crate::{Name, Role};

/// A value of which an older release may not know all parts.
pub trait Requires {
    /// Adds each part that an older release would drop or misread.
    fn requires(&self, found: &mut Requirements);

    /// Returns those parts.
    fn requirements(&self) -> Requirements {
        let mut found = Requirements::default();
        self.requires(&mut found);
        found
    }
}

/// One part of a value, and what it needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requirement {
    /// The feature that it needs.
    pub feature: Feature,
    /// The nodes that must have the feature. By default, those in the feature's row.
    pub needs: Needs,
    /// What is refused for its sake.
    pub strength: Strength,
    /// What a refusal names.
    pub part: Part,
}

/// What is refused for the sake of a value. Each includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Strength {
    /// Storing it, until the nodes are upgraded. The default if a downgrade is harmless.
    Waits,
    /// The downgrade of a manager. For settings that may have no effect yet: an older manager may
    /// join, since the others still have them.
    MarksLog,
    /// The join or promotion of an older machine. The default otherwise.
    KeepsOut,
}

/// The part of a value that a refusal names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// The feature as a whole.
    Whole,
    /// The same, for the entry of a map with this key: each new entry is refused.
    Entry(String),
    /// Anything that can be described in a few words.
    Described(String),
    /// A name with capitals, `_` or `.`.
    Name(String),
    /// The same, of the stack of a user.
    StackName(Name),
    /// A placement constraint.
    Constraint(Constraint),
    /// The key of a label with a fraction or a newer unit.
    Unit(String),
    /// The key of a label that would be ignored.
    Label(String),
    /// The login of a single repository, or a credential helper.
    Login,
    /// The cluster's setting `node_access`.
    NodeAccess,
    /// What an admin has allowed a user.
    Allowance,
    /// The allowance to reach nodes.
    NodeAccessAllowance,
    /// The password of a user.
    Password,
}

impl Requirement {
    /// Returns the requirement that the row of a feature describes.
    pub fn of(feature: Feature) -> Self {
        let strength = match feature.downgrade() {
            Downgrade::Refused => Strength::KeepsOut,
            Downgrade::Harmless(_) => Strength::Waits,
        };
        Requirement { feature, needs: feature.needs(), strength, part: Part::Whole }
    }

    /// Sets the nodes that must have the feature.
    #[must_use]
    pub fn on(self, needs: Needs) -> Self {
        Requirement { needs, ..self }
    }

    /// Sets what is refused.
    #[must_use]
    pub fn with_strength(self, strength: Strength) -> Self {
        Requirement { strength, ..self }
    }

    /// Sets what a refusal names.
    #[must_use]
    pub fn naming(self, part: Part) -> Self {
        Requirement { part, ..self }
    }

    /// Checks whether a machine that lacks the feature must not get this role. Workers need fewer
    /// features, since they get no tasks that they cannot run.
    pub fn keeps_out(&self, role: Role) -> bool {
        self.strength == Strength::KeepsOut
            && (role == Role::Manager || self.needs == Needs::AllNodes)
    }

    /// Checks whether a release without the feature must not open a log that has the value.
    pub fn marks_log(&self) -> bool {
        self.strength >= Strength::MarksLog && self.feature.downgrade() == Downgrade::Refused
    }
}

impl From<Feature> for Requirement {
    fn from(feature: Feature) -> Self {
        Requirement::of(feature)
    }
}

/// The requirements of a value, in the order of its fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requirements(Vec<Requirement>);

impl Requirements {
    /// Adds one.
    pub fn add(&mut self, requirement: impl Into<Requirement>) {
        self.0.push(requirement.into());
    }

    /// Adds one if the part is set.
    pub fn add_if(&mut self, is_set: bool, requirement: impl Into<Requirement>) {
        if is_set {
            self.add(requirement);
        }
    }

    /// Checks whether it has this very requirement, for the same part.
    pub fn contains(&self, requirement: &Requirement) -> bool {
        self.0.contains(requirement)
    }

    /// Adds a name, if the first release would take it for corruption.
    fn add_name(&mut self, name: &str) {
        if !is_plain_name(name) {
            self.add(Requirement::of(Feature::Names).naming(Part::Name(name.to_owned())));
        }
    }
}

impl IntoIterator for Requirements {
    type Item = Requirement;
    type IntoIter = std::vec::IntoIter<Requirement>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

fn is_plain_name(name: &str) -> bool {
    name.parse::<PlainName>().is_ok()
}

impl<T: Requires> Requires for Option<T> {
    fn requires(&self, found: &mut Requirements) {
        if let Some(value) = self {
            value.requires(found);
        }
    }
}

impl<T: Requires> Requires for Box<T> {
    fn requires(&self, found: &mut Requirements) {
        T::requires(self, found);
    }
}

impl<T: Requires> Requires for Vec<T> {
    fn requires(&self, found: &mut Requirements) {
        for value in self {
            value.requires(found);
        }
    }
}

macro_rules! requires_for_object {
    ($($(#[$doc:meta])* $kind:ident($type:ident): $value:pat => $key:expr,)*) => {
        impl Requires for Object {
            fn requires(&self, found: &mut Requirements) {
                match self {
                    $(Object::$kind(object) => object.requires(found),)*
                }
            }
        }
    };
}
crate::with_object_kinds!(requires_for_object);

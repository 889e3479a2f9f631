//! Limits a request to the objects of one stack.

use crate::auth::request_context;
use weft_proto::object::{Author, User, UserRole};
use weft_proto::spec::{Labels, is_only_of_stack};
use weft_proto::{Name, UserId};

/// Holds a user's permissions at the moment of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The user.
    pub user: UserId,
    /// Version of the user object; changes with every update.
    pub version: u64,
    /// Role of the user.
    pub role: UserRole,
    /// Stack that the user is limited to; `None` for no limit.
    pub stack: Option<Name>,
}

impl Grant {
    /// Reads the permissions from the user object.
    pub fn of(user: &User) -> Self {
        Grant {
            user: user.id,
            version: user.meta.version,
            role: user.role,
            stack: user.stack.clone(),
        }
    }

    /// Compares the permissions, but not the version.
    pub fn same_permissions(&self, other: &Grant) -> bool {
        (self.user, self.role, &self.stack) == (other.user, other.role, &other.stack)
    }
}

/// Selects the objects that a request may touch: all, or those with the label of one stack. The
/// handlers of RPCs that are open to users limited to a stack check each object with it; the
/// permission table denies them all other RPCs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    stack: Option<Name>,
    /// `None` for root on a manager.
    role: Option<UserRole>,
    /// `None` for root, and for a scope that stands for several users.
    user: Option<UserId>,
}

impl Scope {
    /// Returns the scope of the current request; outside of requests it is everything.
    pub fn current() -> Self {
        request_context::grant().map(Scope::of).unwrap_or_default()
    }

    /// Returns the scope of a user.
    pub fn of(grant: Grant) -> Self {
        Scope { stack: grant.stack, role: Some(grant.role), user: Some(grant.user) }
    }

    /// Creates the scope of the operators of one stack.
    pub fn stack(name: Name) -> Self {
        Scope { stack: Some(name), ..Scope::operator() }
    }

    /// Creates the scope of the operators without a stack.
    pub fn operator() -> Self {
        Scope { stack: None, role: Some(UserRole::Operator), user: None }
    }

    /// Returns who the caller is, unless the scope stands for several users.
    pub fn author(&self) -> Option<Author> {
        if self.role.is_none() { Some(Author::Root) } else { self.user.map(Author::User) }
    }

    /// Checks whether the caller may only read.
    pub fn is_viewer(&self) -> bool {
        self.role == Some(UserRole::Viewer)
    }

    /// Checks whether the caller has an admin's permissions.
    pub fn is_admin(&self) -> bool {
        self.role.is_none_or(|role| role == UserRole::Admin)
    }

    /// Checks whether an object with these labels is in the scope.
    pub fn has(&self, labels: &Labels) -> bool {
        match &self.stack {
            None => true,
            Some(stack) => is_only_of_stack(labels, stack.as_str()),
        }
    }

    /// Returns the stack, if the scope is limited to one.
    pub fn only(&self) -> Option<&Name> {
        self.stack.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::spec::STACK_LABEL;

    #[test]
    fn a_stack_has_what_carries_its_label_and_nothing_else() {
        let labels = |text: &str| Labels::from([(STACK_LABEL.to_owned(), text.to_owned())]);
        let shop = Scope::stack("shop".parse().unwrap());
        assert!(shop.has(&labels("shop")));
        for other in ["shop2", "sho", "", "SHOP"] {
            assert!(!shop.has(&labels(other)), "{other}");
        }
        assert!(!shop.has(&Labels::new()));
        assert!(Scope::default().has(&Labels::new()));
        assert!(Scope::default().has(&labels("shop")));
    }
}

//! Says who makes a request, and which objects they may touch.

use weft_proto::command::Precondition;
use weft_proto::object::{Author, KeyDigest, User, UserRole, UserSession};
use weft_proto::spec::{Labels, is_only_of_stack};
use weft_proto::{Name, UserId};

/// Holds a user's permissions at the moment of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The user.
    pub user: UserId,
    /// What must be true of the user object when a change of this caller is applied.
    pub guard: Precondition,
    /// The person or job that has signed in at an issuer.
    pub holder: Option<String>,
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
            guard: Precondition::Version(user.meta.version),
            holder: None,
            role: user.role,
            stack: user.stack.clone(),
        }
    }

    /// Returns the permissions of a session.
    pub fn of_session(user: &User, session: &UserSession) -> Self {
        let Some(holder) = &session.holder else { return Grant::of(user) };
        // The version changes whenever a colleague signs in. Other permissions end the session.
        Grant {
            guard: Precondition::Session(session.number()),
            holder: Some(holder.name.clone()),
            ..Grant::of(user)
        }
    }

    /// Returns the permissions of a certificate with this key, if it has any.
    pub fn of_key(user: &User, key: KeyDigest) -> Option<Self> {
        if user.rule.is_none() {
            return (user.key == key).then(|| Grant::of(user));
        }
        user.sessions.iter().find(|it| it.secret == key).map(|it| Grant::of_session(user, it))
    }

    /// Adds the person or job to the name of the user.
    pub fn name(&self, user: String) -> String {
        match &self.holder {
            Some(holder) => format!("{user} ({holder})"),
            None => user,
        }
    }

    /// Compares the permissions, but not the guard.
    pub fn same_permissions(&self, other: &Grant) -> bool {
        (self.user, self.role, &self.stack) == (other.user, other.role, &other.stack)
    }
}

/// Selects the objects that a request may touch: all, or those with the label of one stack. The
/// handlers of RPCs that are open to users limited to a stack check each object with it; the
/// permission table denies them all other RPCs.
///
/// It has no default, so that root is always stated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Root on a manager, or the cluster itself.
    Root,
    /// One user.
    User(Grant),
    /// Any operator of this stack, or with `None` any operator without a stack.
    Operators(Option<Name>),
}

impl Scope {
    /// Creates the scope of the operators of one stack.
    pub fn stack(name: Name) -> Self {
        Scope::Operators(Some(name))
    }

    /// Returns who the caller is, unless the scope stands for several users.
    pub fn author(&self) -> Option<Author> {
        match self {
            Scope::Root => Some(Author::Root),
            Scope::User(grant) => Some(Author::User(grant.user)),
            Scope::Operators(_) => None,
        }
    }

    /// Returns the caller's role. Root is an admin.
    pub fn role(&self) -> UserRole {
        match self {
            Scope::Root => UserRole::Admin,
            Scope::User(grant) => grant.role,
            Scope::Operators(_) => UserRole::Operator,
        }
    }

    /// Checks whether the caller may only read.
    pub fn is_viewer(&self) -> bool {
        self.role() == UserRole::Viewer
    }

    /// Checks whether the caller has an admin's permissions.
    pub fn is_admin(&self) -> bool {
        self.role() == UserRole::Admin
    }

    /// Checks whether an object with these labels is in the scope.
    pub fn has(&self, labels: &Labels) -> bool {
        self.only().is_none_or(|stack| is_only_of_stack(labels, stack.as_str()))
    }

    /// Returns the stack, if the scope is limited to one.
    pub fn only(&self) -> Option<&Name> {
        match self {
            Scope::Root => None,
            Scope::User(Grant { stack, .. }) | Scope::Operators(stack) => stack.as_ref(),
        }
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
        assert!(Scope::Root.has(&Labels::new()));
        assert!(Scope::Root.has(&labels("shop")));
    }
}

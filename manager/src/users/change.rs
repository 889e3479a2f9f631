//! Validates user requests and decides on the changes to the state. Pure.

use crate::propose::retry::Decision;
use crate::store::{Claim, State};
use crate::users::error::UserError;
use crate::users::{Certified, DEFAULT_TTL, MAX_USERS, TTLS};
use std::sync::Arc;
use std::time::Duration;
use weft_pki::CertificateChain;
use weft_proto::command::Change;
use weft_proto::convert::ConvertError;
use weft_proto::name::PlainName;
use weft_proto::object::{Feature, ObjectKey, User, UserRole};
use weft_proto::{Name, UserId, wire};

/// Holds a requested user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NewUser {
    pub(super) name: Name,
    pub(super) role: UserRole,
    pub(super) stack: Option<Name>,
    pub(super) ttl: Duration,
}

impl NewUser {
    pub(super) fn read(request: &wire::CreateUserRequest) -> Result<Self, UserError> {
        let role = read_role(request.role)?;
        let stack = read_stack(&request.stack)?;
        check_limit(role, stack.as_ref())?;
        Ok(NewUser {
            name: read_name(&request.name)?,
            role,
            stack,
            ttl: match request.ttl_ms {
                0 => DEFAULT_TTL,
                millis => read_ttl(millis)?,
            },
        })
    }
}

/// Holds the requested changes to a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UserUpdate {
    role: Option<UserRole>,
    /// The inner `None` removes the limit to a stack.
    stack: Option<Option<Name>>,
    ttl: Option<Duration>,
}

impl UserUpdate {
    pub(super) fn read(request: &wire::UpdateUserRequest) -> Result<Self, UserError> {
        let stack = request.stack.as_deref();
        Ok(UserUpdate {
            role: request.role.map(read_role).transpose()?,
            stack: stack.map(read_stack).transpose()?,
            ttl: request.ttl_ms.map(read_ttl).transpose()?,
        })
    }
}

/// Parses a user name. Names are compared literally, so they must be lowercase.
fn read_name(text: &str) -> Result<Name, UserError> {
    text.parse::<PlainName>()
        .map(Name::from)
        .map_err(|error| UserError::Field(ConvertError::at("name", error.to_string())))
}

fn read_stack(text: &str) -> Result<Option<Name>, UserError> {
    if text.is_empty() {
        return Ok(None);
    }
    text.parse::<Name>()
        .map(Some)
        .map_err(|error| UserError::Field(ConvertError::at("stack", error.to_string())))
}

fn read_role(number: i32) -> Result<UserRole, UserError> {
    Ok(wire::UserRole::try_from(number)
        .map_err(|_| ConvertError::new(format!("unknown value {number}")))
        .and_then(UserRole::try_from)
        .map_err(|error| error.within("role"))?)
}

fn read_ttl(millis: u64) -> Result<Duration, UserError> {
    let ttl = Duration::from_millis(millis);
    if TTLS.contains(&ttl) {
        return Ok(ttl);
    }
    let hours = |ttl: &Duration| ttl.as_secs() / 3600;
    let (least, max) = (TTLS.start().as_secs() / 60, hours(TTLS.end()) / 24);
    Err(UserError::Field(ConvertError::at(
        "ttl",
        format!("invalid certificate lifetime {} s: expected {least}m to {max}d", ttl.as_secs()),
    )))
}

/// Rejects admins limited to a stack: they may do everything, so the limit could not be enforced.
fn check_limit(role: UserRole, stack: Option<&Name>) -> Result<(), UserError> {
    match (role, stack) {
        (UserRole::Admin, Some(_)) => Err(UserError::AdminOfAStack),
        (UserRole::Admin, None) | (UserRole::Operator | UserRole::Viewer, _) => Ok(()),
    }
}

/// Rejects the name of a stack that nodes of the first release cannot read.
fn check_stack_is_known(state: &State, stack: Option<&Name>) -> Result<(), UserError> {
    let new = stack.filter(|stack| stack.as_str().parse::<PlainName>().is_err());
    match (new, state.node_without(Feature::Names)) {
        (Some(stack), Some(node)) => Err(UserError::StackTooNew {
            stack: stack.clone(),
            node: node.description.hostname.clone(),
        }),
        _ => Ok(()),
    }
}

/// Creates a user; `certified` builds the object and its certificate.
pub(super) fn create(
    state: &State,
    id: UserId,
    certified: impl Fn(&State) -> Result<Certified, UserError>,
) -> Result<Decision<Certified>, UserError> {
    let (user, chain) = certified(state)?;
    if state.user(id).is_some() || find_by_name(state, &user.name).is_some() {
        return Err(UserError::NameTaken(user.name));
    }
    if state.users().count() >= MAX_USERS {
        return Err(UserError::TooMany);
    }
    check_stack_is_known(state, user.stack.as_ref())?;
    Ok(Decision { changes: vec![Change::create(user.clone())], outcome: (user, chain) })
}

/// Finds a user by name or ID.
pub(super) fn find(state: &State, target: &str) -> Result<Arc<User>, UserError> {
    let target = target.trim();
    let by_name = || find_by_name(state, &target.parse().ok()?);
    let by_id = || state.user(target.parse().ok()?).cloned();
    by_name().or_else(by_id).ok_or_else(|| {
        let shown = target.chars().take(80).collect();
        UserError::NotFound(shown)
    })
}

fn find_by_name(state: &State, name: &Name) -> Option<Arc<User>> {
    let ObjectKey::User(id) = state.holder(&Claim::UserName(name.clone()))? else {
        return None;
    };
    state.user(id).cloned()
}

/// Changes role, stack or certificate lifetime. `rekeyed` gives the changed user another key, if
/// requested.
pub(super) fn update(
    state: &State,
    target: &str,
    change: &UserUpdate,
    rekeyed: impl Fn(&User) -> Result<Option<Certified>, UserError>,
) -> Result<Decision<(User, Option<CertificateChain>)>, UserError> {
    let old = find(state, target)?;
    let mut new = User::clone(&old);
    new.role = change.role.unwrap_or(new.role);
    new.certificate_ttl = change.ttl.unwrap_or(new.certificate_ttl);
    if let Some(stack) = &change.stack {
        new.stack.clone_from(stack);
    }
    check_limit(new.role, new.stack.as_ref())?;
    check_stack_is_known(state, new.stack.as_ref())?;
    let (new, chain) = match rekeyed(&new)? {
        Some((user, chain)) => (user, Some(chain)),
        None => (new, None),
    };
    let changes = if new == *old { Vec::new() } else { vec![Change::update(new.clone())] };
    Ok(Decision { changes, outcome: (new, chain) })
}

/// Removes a user.
pub(super) fn remove(state: &State, target: &str) -> Result<Decision<User>, UserError> {
    let user = User::clone(&*find(state, target)?);
    Ok(Decision { changes: vec![Change::remove(user.clone())], outcome: user })
}

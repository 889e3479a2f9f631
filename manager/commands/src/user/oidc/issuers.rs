//! Adds, finds and removes issuers, and reads the rules that name them.

use crate::error::ApiError;
use crate::error_kind::{Classify, ErrorKind};
use crate::user::change::find_by_name;
use crate::user::oidc::error::{LoginError, shortened};
use prost::Message;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use weft_core::http_routing::acme::only_version;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::command::Change;
use weft_proto::convert::ConvertError;
use weft_proto::object::{ClaimRule, Data, Issuer, Meta, SecretOrConfig, User};
use weft_proto::spec::{Labels, SecretOrConfigKind, SecretOrConfigSpec};
use weft_proto::{Name, SecretOrConfigId, wire};

/// Maximum number of issuers: each for people is a button in the console.
const MAX_ISSUERS: usize = 20;

/// Maximum size of an issuer's settings. A distribution's whole CA bundle has about 220 KB.
const MAX_BYTES: usize = 512 << 10;

/// Describes a rejected change of an issuer or a rule.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum IssuerError {
    #[error(transparent)]
    Field(#[from] ConvertError),
    #[error("there is no issuer {0:?}: \"weft issuer ls\" shows all")]
    NotFound(String),
    #[error(
        "issuer {0} already exists: --replace changes its settings, and together with --move-users \
         its URL"
    )]
    Exists(Name),
    #[error(
        "--replace cannot drop the client secret of issuer {0}, or change whether it has a client \
         ID: repeat its options, or remove it first"
    )]
    OtherKind(Name),
    #[error("there are {MAX_ISSUERS} issuers already: remove unused ones")]
    TooMany,
    #[error(
        "issuer {0} gives tokens to the jobs of all its repositories, and names can change hands: \
         add --claim {1}=ID"
    )]
    TooWide(Name, String),
}

impl Classify for IssuerError {
    fn kind(&self) -> ErrorKind {
        match self {
            IssuerError::Field(_) | IssuerError::OtherKind(_) | IssuerError::TooWide(..) => {
                ErrorKind::InvalidArgument
            }
            IssuerError::NotFound(_) => ErrorKind::NotFound,
            IssuerError::Exists(_) => ErrorKind::AlreadyExists,
            IssuerError::TooMany => ErrorKind::ResourceExhausted,
        }
    }
}

/// An issuer, and the internal secret that it is part of.
pub type Stored<'a> = (&'a SecretOrConfig, &'a Issuer);

/// Lists the issuers by name.
pub fn list(state: &State) -> Vec<Stored<'_>> {
    let mut all: Vec<_> =
        state.secret_records().filter_map(|it| Some((&**it, it.issuer.as_deref()?))).collect();
    all.sort_by_key(|(_, issuer)| &issuer.name);
    all
}

fn find<'a>(state: &'a State, name: &str) -> Result<Stored<'a>, IssuerError> {
    list(state)
        .into_iter()
        .find(|(_, issuer)| issuer.name.as_str() == name)
        .ok_or_else(|| IssuerError::NotFound(shortened(name, 80)))
}

/// Finds the issuer that a sign-in names, or else that of its user.
pub fn of_login<'a>(state: &'a State, login: &wire::Login) -> Result<Stored<'a>, LoginError> {
    let user = login.user.parse().ok().and_then(|name| find_by_name(state, &name));
    let is_meant = |issuer: &Issuer| match login.issuer.as_str() {
        "" => user.as_ref().is_some_and(|user| signs_in_at(user, issuer)),
        name => issuer.name.as_str() == name,
    };
    list(state).into_iter().find(|(_, issuer)| is_meant(issuer)).ok_or(LoginError::NoIssuer)
}

fn signs_in_at(user: &User, issuer: &Issuer) -> bool {
    user.rule.as_ref().is_some_and(|rule| rule.is_of(issuer))
}

/// Returns the audience of the tokens of pipelines.
pub fn audience(state: &State) -> Result<String, LoginError> {
    state.cluster().map(|cluster| Issuer::audience(cluster.id)).ok_or(LoginError::NoIssuer)
}

/// Validates a request, before its provider is contacted.
pub fn read(request: &wire::AddIssuerRequest) -> Result<Issuer, ConvertError> {
    if request.encoded_len() > MAX_BYTES {
        return Err(ConvertError::at("issuer", format!("has more than {} KiB", MAX_BYTES >> 10)));
    }
    let issuer = Issuer::try_from(request.issuer.clone().unwrap_or_default())?;
    if !issuer.url.starts_with("https://") || issuer.url.contains(['?', '#', '@', ' ']) {
        return Err(ConvertError::at(
            "url",
            "expected https://HOST[/PATH], as in the claim iss of its tokens",
        ));
    }
    let has_certificate = |pem: &String| CertificateDer::from_pem_slice(pem.as_bytes()).is_ok();
    if !issuer.ca_pem.iter().all(has_certificate) {
        return Err(ConvertError::at("--ca-file", "has no certificate in PEM format"));
    }
    if request.client_secret.contains(char::is_control) {
        return Err(ConvertError::at("client secret", "expected one line"));
    }
    Ok(issuer)
}

/// Lists the users who cannot sign in, because their issuer was removed or has another URL.
pub fn users_without_issuer(state: &State) -> Vec<&User> {
    let issuers = list(state);
    let has_none = |user: &&User| !issuers.iter().any(|(_, issuer)| signs_in_at(user, issuer));
    let mut users: Vec<_> =
        state.users().map(|user| &**user).filter(|it| it.rule.is_some()).filter(has_none).collect();
    users.sort_by_key(|user| &user.name);
    users
}

/// Warns of the users that name an issuer, but at another URL.
pub fn stranded_users_warning(state: &State, issuer: &Issuer) -> Option<String> {
    let names: Vec<_> = at_other_url(state, issuer).map(|(user, _)| user.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        format!(
            "these users were made for issuer {} at another URL, and cannot sign in: {}; if it is \
             the same provider, repeat this command with --replace --move-users",
            issuer.name,
            names.join(", ")
        )
    })
}

fn at_other_url<'a>(
    state: &'a State,
    issuer: &'a Issuer,
) -> impl Iterator<Item = (&'a User, &'a ClaimRule)> {
    let with_rule = state.users().filter_map(|user| Some((&**user, user.rule.as_ref()?)));
    with_rule.filter(|(_, rule)| rule.issuer == issuer.name && !rule.is_of(issuer))
}

/// Gives these users the issuer's URL. Their claims and recorded accounts stay, but not their sessions.
fn moved_users(state: &State, issuer: &Issuer) -> Result<Vec<User>, IssuerError> {
    let moved = |(user, rule): (&User, &ClaimRule)| {
        let rule = ClaimRule { issuer_url: issuer.url.clone(), ..rule.clone() };
        Ok(User { rule: Some(checked(issuer, rule)?), sessions: Vec::new(), ..user.clone() })
    };
    at_other_url(state, issuer).map(moved).collect()
}

/// Stores an issuer, and returns the names of the users that move to it. Replacing one at the same URL
/// keeps the sessions of its users.
pub fn add(
    state: &State,
    id: SecretOrConfigId,
    issuer: &Issuer,
    request: &wire::AddIssuerRequest,
) -> Result<Decision<Vec<String>>, ApiError> {
    let mut changes = match find(state, issuer.name.as_str()) {
        Ok((old, known)) if request.replace && (known.url == issuer.url || request.move_users) => {
            // A forgotten option would lock everybody out.
            if known.client_id.is_some() != issuer.client_id.is_some()
                || old.data().is_some() && request.client_secret.is_empty()
            {
                return Err(IssuerError::OtherKind(issuer.name.clone()).into());
            }
            vec![Change::remove(old.clone())]
        }
        Ok(_) => return Err(IssuerError::Exists(issuer.name.clone()).into()),
        Err(_) if list(state).len() >= MAX_ISSUERS => return Err(IssuerError::TooMany.into()),
        Err(_) => Vec::new(),
    };
    let name = format!("weft.issuer.{}", issuer.name)
        .parse()
        .map_err(|_| ConvertError::at("name", "is longer than 52 characters"))?;
    let secret = Some(request.client_secret.as_bytes()).filter(|it| !it.is_empty());
    changes.push(Change::create(SecretOrConfig {
        meta: Meta::default(),
        id,
        kind: SecretOrConfigKind::Secret,
        spec: SecretOrConfigSpec { name, labels: Labels::new(), template: false },
        versions: secret.map(|it| only_version(1, &Data::new(it.to_vec()))).unwrap_or_default(),
        acme: None,
        receiver: None,
        issuer: Some(Box::new(issuer.clone())),
        grant: None,
        rollouts: Default::default(),
    }));
    let moved = if request.move_users { moved_users(state, issuer)? } else { Vec::new() };
    let outcome = moved.iter().map(|user| user.name.to_string()).collect();
    changes.extend(moved.into_iter().map(Change::update));
    Ok(Decision { changes, outcome })
}

/// Removes an issuer, and ends the sessions of its users. Returns their names.
pub fn remove(state: &State, name: &str) -> Result<Decision<Vec<String>>, ApiError> {
    let (secret, issuer) = find(state, name)?;
    let users = || state.users().filter(|user| signs_in_at(user, issuer));
    // Also those without a session, who may be signing in right now.
    let mut changes: Vec<_> = users()
        .map(|user| Change::update(User { sessions: Vec::new(), ..User::clone(user) }))
        .collect();
    changes.push(Change::remove(secret.clone()));
    Ok(Decision { changes, outcome: users().map(|user| user.name.to_string()).collect() })
}

/// Validates a rule that replaces `old`.
pub(in crate::user) fn read_rule(
    state: &State,
    rule: &wire::ClaimRule,
    old: Option<&ClaimRule>,
) -> Result<ClaimRule, IssuerError> {
    let name = match (rule.issuer.as_str(), old) {
        ("", Some(old)) => old.issuer.as_str(),
        ("", None) => return Err(ConvertError::at("issuer", "is missing: add --issuer").into()),
        (name, _) => name,
    };
    let (_, issuer) = find(state, name)?;
    let rule = ClaimRule::try_from(wire::ClaimRule {
        issuer: name.to_owned(),
        issuer_url: issuer.url.clone(),
        claims: rule.claims.clone(),
        subject: String::new(),
    })?;
    checked(issuer, rule)
}

fn checked(issuer: &Issuer, rule: ClaimRule) -> Result<ClaimRule, IssuerError> {
    match issuer.required_claim.clone().filter(|claim| !rule.requires(claim)) {
        Some(claim) => Err(IssuerError::TooWide(rule.issuer, claim)),
        None => Ok(rule),
    }
}

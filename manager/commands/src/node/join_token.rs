//! Creates, lists and removes join tokens, and accepts or rejects the nodes that await approval.

use crate::enrollment::join_approval;
use crate::error::ApiError;
use crate::{cluster, lookup};
use std::sync::Arc;
use std::time::Duration;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_pki::{JoinToken, TokenSecret};
use weft_proto::command::Change;
use weft_proto::convert::{ConvertError, labels};
use weft_proto::object::{IssuedToken, Meta, PendingNode};
use weft_proto::spec::Labels;
use weft_proto::time::Timestamp;
use weft_proto::{JoinTokenId, NodeId, Role, wire};

/// Maximum number of tokens at a time, about a kilobyte each.
const MAX_TOKENS: usize = 1024;
/// Retention of tokens that expired or are used up; they are removed when another token is created.
const RETENTION: Duration = Duration::from_secs(24 * 3600);
/// Maximum length of a name, label key or label value, in bytes; they are replicated.
const MAX_TEXT: usize = 253;
/// Maximum number of labels of a token.
const MAX_LABELS: usize = 64;

/// Holds the requested properties of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRequest {
    role: Role,
    name: String,
    ttl: Option<Duration>,
    uses: Option<u32>,
    labels: Labels,
    approve: bool,
}

impl TokenRequest {
    /// Reads the request.
    pub fn read(role: Role, request: wire::CreateJoinTokenRequest) -> Result<Self, ApiError> {
        let labels = labels(request.labels)?;
        let texts = labels.iter().flat_map(|(key, value)| [key, value]);
        for text in texts.chain([&request.name]) {
            if text.len() > MAX_TEXT {
                let reason = format!("a value has {} bytes, at most {MAX_TEXT}", text.len());
                return Err(ConvertError::new(reason).within("name or labels").into());
            }
        }
        if labels.len() > MAX_LABELS {
            let reason = format!("there are {}, at most {MAX_LABELS}", labels.len());
            return Err(ConvertError::new(reason).within("labels").into());
        }
        Ok(TokenRequest {
            role,
            name: request.name,
            ttl: Some(Duration::from_millis(request.ttl_ms)).filter(|ttl| !ttl.is_zero()),
            uses: Some(request.uses).filter(|uses| *uses > 0),
            labels,
            approve: request.approve,
        })
    }
}

/// Holds a new token. Its text is returned once and stored nowhere.
#[expect(missing_debug_implementations, reason = "it holds a secret")]
pub struct NewToken {
    /// What the user passes to `weft cluster join`.
    pub text: String,
    /// What the cluster stores.
    pub token: IssuedToken,
}

/// Creates a token, and removes those that expired or were used up more than a day ago.
pub fn create(
    state: &State,
    request: &TokenRequest,
    secret: &TokenSecret,
    now: Timestamp,
) -> Result<Decision<NewToken>, ApiError> {
    let cluster = cluster::get(state)?;
    let stale: Vec<Change> = state
        .join_tokens()
        .filter(|token| is_stale(token, now))
        .map(|token| Change::remove(IssuedToken::clone(token)))
        .collect();
    if state.join_tokens().count() - stale.len() >= MAX_TOKENS {
        return Err(ApiError::TooManyTokens(MAX_TOKENS));
    }
    let root = cluster::root(&cluster)?.digest();
    let text = JoinToken::new(request.role, cluster.id, root, secret.clone());
    let token = IssuedToken {
        meta: Meta::default(),
        id: secret.id(),
        role: request.role,
        sha256: *text.verifier().sha256(),
        name: request.name.clone(),
        expires: request.ttl.map(|ttl| now.after(ttl)),
        uses_left: request.uses,
        used: 0,
        labels: request.labels.clone(),
        approve: request.approve,
        pending: Vec::new(),
    };
    let create = Change::create(token.clone());
    Ok(Decision {
        changes: stale.into_iter().chain([create]).collect(),
        outcome: NewToken { text: text.reveal().as_str().to_owned(), token },
    })
}

/// Checks whether a token expired or was used up more than a day ago, and no node waits with it.
fn is_stale(token: &IssuedToken, now: Timestamp) -> bool {
    let expired = token.expires.is_some_and(|at| now.since(at) > RETENTION);
    let used_up = token.is_used_up() && now.since(token.meta.updated_at) > RETENTION;
    (expired || used_up) && token.waiting().next().is_none()
}

/// Lists all tokens, oldest first.
pub fn list(state: &State) -> Vec<Arc<IssuedToken>> {
    let mut tokens: Vec<_> = state.join_tokens().cloned().collect();
    tokens.sort_by_key(|token| (token.meta.created_at, token.id));
    tokens
}

/// Removes a token. Nodes that joined with it stay; nodes that wait with it are dropped.
pub fn remove(state: &State, target: &str) -> Result<Decision<JoinTokenId>, ApiError> {
    let all = state.join_tokens().map(|token| (token.id, token.name.clone(), token.clone()));
    let token = lookup::find("join token", target, all)?;
    Ok(Decision { changes: vec![Change::remove(IssuedToken::clone(&token))], outcome: token.id })
}

/// Lists the nodes that wait for approval, by ID, with their future roles.
pub fn waiting(state: &State) -> Vec<wire::WaitingNode> {
    let mut all: Vec<wire::WaitingNode> = all_waiting(state)
        .map(|(token, node)| wire::WaitingNode {
            node: Some(node.into()),
            role: wire::NodeRole::from(token.role).into(),
            token_id: token.id.to_string(),
            labels: labels_of(token),
        })
        .collect();
    all.sort_by(|a, b| id(a).cmp(id(b)));
    all
}

fn id(node: &wire::WaitingNode) -> &str {
    node.node.as_ref().map_or("", |node| node.id.as_str())
}

fn labels_of(token: &IssuedToken) -> Vec<wire::Label> {
    let labels = token.labels.iter();
    let label =
        |(key, value): (&String, &String)| wire::Label { key: key.clone(), value: value.clone() };
    labels.map(label).collect()
}

fn all_waiting(state: &State) -> impl Iterator<Item = (&Arc<IssuedToken>, &PendingNode)> {
    let tokens = state.join_tokens();
    tokens.flat_map(|token| token.waiting().map(move |node| (token, node)))
}

/// Identifies a node that was accepted or rejected.
#[derive(Clone, Debug)]
pub struct DecidedNode {
    /// Its ID.
    pub id: NodeId,
    /// Host name of the node.
    pub hostname: String,
    /// Role of the new node.
    pub role: Role,
    /// What the cluster stores.
    pub token: JoinTokenId,
}

/// Accepts or rejects a waiting node.
pub fn decide(
    state: &State,
    target: &str,
    accept: bool,
    now: Timestamp,
) -> Result<Decision<DecidedNode>, ApiError> {
    let all = all_waiting(state)
        .map(|(token, node)| (node.id, node.description.hostname.clone(), (token, node)));
    let (token, node) = lookup::find("waiting node", target, all)?;
    let changes = if accept {
        join_approval::accept(state, token, node, now)?.changes
    } else {
        join_approval::reject(token, node).changes
    };
    Ok(Decision {
        changes,
        outcome: DecidedNode {
            id: node.id,
            hostname: node.description.hostname.clone(),
            role: token.role,
            token: token.id,
        },
    })
}

//! Builds the requests to a provider's token endpoint.

use crate::user::oidc::issuers::Stored;
use crate::user::oidc::provider::Discovery;
use base64::prelude::{BASE64_STANDARD, Engine};
use form_urlencoded::byte_serialize;
use serde_json::Value;

/// A request to the token endpoint.
#[expect(missing_debug_implementations, reason = "it has the client secret")]
pub struct TokenRequest {
    /// The endpoint.
    pub url: String,
    /// Value of the header `Authorization`.
    pub authorization: Option<String>,
    /// The body.
    pub form: String,
}

/// Returns the form that exchanges a refresh token.
pub fn refresh_form(token: &[u8]) -> String {
    format!("grant_type=refresh_token&refresh_token={}", byte_serialize(token).collect::<String>())
}

/// Returns the ways to send a form. Discovery does not say how this client is meant to send its secret.
pub fn attempts(
    (stored, issuer): Stored<'_>,
    discovery: &Discovery,
    form: &str,
) -> Vec<TokenRequest> {
    let request = |authorization, form| TokenRequest {
        url: discovery.token_endpoint.clone().unwrap_or_default(),
        authorization,
        form,
    };
    let client_id = issuer.client_id.as_deref().unwrap_or_default();
    let id: String = byte_serialize(client_id.as_bytes()).collect();
    let Some(raw) = stored.data().map(|data| data.bytes()) else {
        return vec![request(None, format!("{form}&client_id={id}"))];
    };
    let secret: String = byte_serialize(raw).collect();
    let basic = |id: &str, secret: &[u8]| {
        let pair = BASE64_STANDARD.encode([id.as_bytes(), b":", secret].concat());
        request(Some(format!("Basic {pair}")), form.to_owned())
    };
    let mut all = vec![
        basic(&id, secret.as_bytes()),
        // Glewlwyd does not decode them, as RFC 6749 asks.
        basic(client_id, raw),
        request(None, format!("{form}&client_id={id}&client_secret={secret}")),
    ];
    all.dedup_by(|a, b| a.authorization == b.authorization);
    all
}

/// Checks whether the next attempt may succeed after this refusal.
pub fn may_be_about_the_client(response: &Value) -> bool {
    matches!(
        response["error"].as_str(),
        None | Some("invalid_client" | "unauthorized_client" | "invalid_request" | "access_denied")
    )
}

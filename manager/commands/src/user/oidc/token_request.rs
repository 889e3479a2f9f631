//! Builds the requests to a provider's token endpoint.

use crate::user::oidc::issuers::Stored;
use crate::user::oidc::provider::Discovery;
use base64::prelude::{BASE64_STANDARD, Engine};
use form_urlencoded::byte_serialize;
use serde_json::Value;

/// A way to authenticate the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthMethod {
    /// In the header `Authorization`.
    Basic,
    /// The same without form encoding, which Glewlwyd does not undo as RFC 6749 asks.
    UnencodedBasic,
    /// In the form.
    Post,
}

/// The order in which to try the methods. Discovery does not say which one is registered for this client,
/// and Authelia limits failed requests.
#[derive(Clone, Copy, Debug)]
pub struct AuthMethods {
    order: [AuthMethod; 3],
    accepted: Option<AuthMethod>,
}

impl Default for AuthMethods {
    fn default() -> Self {
        let order = [AuthMethod::Basic, AuthMethod::UnencodedBasic, AuthMethod::Post];
        AuthMethods { order, accepted: None }
    }
}

impl AuthMethods {
    /// Tries this method first from now on.
    pub fn accept(&mut self, method: AuthMethod) {
        self.order.sort_by_key(|it| *it != method);
        self.accepted = Some(method);
    }

    /// Tries this method last, so that a search which a rate limit interrupts goes on with the next one.
    pub fn refuse(&mut self, method: AuthMethod) {
        self.order.sort_by_key(|it| *it == method);
    }

    /// Checks whether this is the last method that has worked.
    pub fn has_worked(self, method: AuthMethod) -> bool {
        self.accepted == Some(method)
    }
}

/// A request to the token endpoint.
#[expect(missing_debug_implementations, reason = "it has the client secret")]
pub struct TokenRequest {
    /// How it authenticates the client.
    pub method: AuthMethod,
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

/// Returns the ways to send a form, the likeliest first.
pub fn attempts(
    (stored, issuer): Stored<'_>,
    discovery: &Discovery,
    methods: AuthMethods,
    form: &str,
) -> Vec<TokenRequest> {
    let request = |method, authorization, form| TokenRequest {
        method,
        url: discovery.token_endpoint.clone().unwrap_or_default(),
        authorization,
        form,
    };
    let client_id = issuer.client_id.as_deref().unwrap_or_default();
    let id: String = byte_serialize(client_id.as_bytes()).collect();
    let Some(raw) = stored.data().map(|data| data.bytes()) else {
        return vec![request(AuthMethod::Post, None, format!("{form}&client_id={id}"))];
    };
    let secret: String = byte_serialize(raw).collect();
    let basic = |method, id: &str, secret: &[u8]| {
        let pair = BASE64_STANDARD.encode([id.as_bytes(), b":", secret].concat());
        request(method, Some(format!("Basic {pair}")), form.to_owned())
    };
    let needs_encoding = id != client_id || secret.as_bytes() != raw;
    let attempt = |method| match method {
        AuthMethod::Basic => Some(basic(method, &id, secret.as_bytes())),
        AuthMethod::UnencodedBasic => needs_encoding.then(|| basic(method, client_id, raw)),
        AuthMethod::Post => {
            Some(request(method, None, format!("{form}&client_id={id}&client_secret={secret}")))
        }
    };
    methods.order.into_iter().filter_map(attempt).collect()
}

/// Checks whether the next attempt may succeed after this refusal.
pub fn may_be_about_the_client(response: &Value) -> bool {
    matches!(
        response["error"].as_str(),
        None | Some("invalid_client" | "unauthorized_client" | "invalid_request" | "access_denied")
    )
}

#[cfg(test)]
mod tests {
    use super::AuthMethod::{Basic, Post, UnencodedBasic};
    use super::*;

    #[test]
    fn the_search_for_a_method_goes_on_where_it_stopped_and_keeps_the_one_that_works() {
        let mut methods = AuthMethods::default();
        methods.refuse(Basic);
        assert_eq!(methods.order, [UnencodedBasic, Post, Basic]);
        methods.accept(Post);
        // As for a revoked token at a provider that gives no reasons.
        for method in methods.order {
            methods.refuse(method);
        }
        assert_eq!(methods.order, [Post, UnencodedBasic, Basic]);
        assert!(methods.has_worked(Post));
    }
}

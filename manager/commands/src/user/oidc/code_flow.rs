//! Builds and checks the messages of the authorization code flow, with PKCE.
//!
//! State and nonce are derived from the caller's verifier. So managers remember nothing, and a code is
//! useless to anybody else, even at a provider that ignores PKCE.

use crate::user::oidc::claims::Claims;
use crate::user::oidc::error::{LoginError, shortened};
use crate::user::oidc::provider::Discovery;
use crate::user::sign_in::sha256;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use form_urlencoded::{Serializer, byte_serialize};
use serde_json::Value;
use weft_proto::object::{Issuer, KeyDigest};
use weft_proto::wire;

/// One person's attempt to sign in.
#[derive(Debug)]
pub struct CodeFlow<'a> {
    issuer: &'a Issuer,
    login: &'a wire::Login,
    /// The audience of the ID token.
    pub client_id: &'a str,
}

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

impl<'a> CodeFlow<'a> {
    /// Validates an attempt.
    pub fn new(issuer: &'a Issuer, login: &'a wire::Login) -> Result<Self, LoginError> {
        let client_id = issuer
            .client_id
            .as_deref()
            .ok_or_else(|| LoginError::ForPipelines(issuer.name.clone()))?;
        if login.verifier.len() != 64 {
            return Err(LoginError::Request("expected a verifier of 64 random hex digits"));
        }
        Ok(CodeFlow { issuer, login, client_id })
    }

    fn derive(&self, prefix: &str) -> String {
        BASE64_URL_SAFE_NO_PAD
            .encode(sha256(&format!("{prefix}{}", self.login.verifier)).as_bytes())
    }

    /// Returns the `state` with which the browser must return.
    pub fn state(&self) -> String {
        self.derive("state:")
    }

    /// Identifies the attempt in its session.
    pub fn digest(&self) -> KeyDigest {
        sha256(&self.state())
    }

    fn path(&self) -> String {
        format!("{}{}", Issuer::CALLBACK_PATH, self.issuer.name)
    }

    fn redirect_uri(&self) -> String {
        self.login.origin.clone() + &self.path()
    }

    /// Returns the address at which the person signs in.
    pub fn url(&self, discovery: &Discovery) -> String {
        let endpoint = discovery.authorization_endpoint.as_deref().unwrap_or_default();
        let query = Serializer::new(String::new())
            .append_pair("response_type", "code")
            .append_pair("client_id", self.client_id)
            .append_pair("redirect_uri", &self.redirect_uri())
            .append_pair("scope", &self.issuer.scopes.join(" "))
            .append_pair("state", &self.state())
            .append_pair("nonce", &self.derive("nonce:"))
            .append_pair("code_challenge", &self.derive(""))
            .append_pair("code_challenge_method", "S256")
            .finish();
        format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' })
    }

    /// Returns the code in the path and query with which the browser has returned.
    pub fn code(&self, callback: &str) -> Result<String, LoginError> {
        let (path, query) = callback.split_once('?').unwrap_or_default();
        let response: Value = form_urlencoded::parse(query.as_bytes()).collect();
        if response["state"] != self.state() {
            return Err(LoginError::State);
        }
        if path != self.path() || response.get("iss").is_some_and(|it| *it != self.issuer.url) {
            return Err(LoginError::MixUp);
        }
        response["code"]
            .as_str()
            .map(str::to_owned)
            .ok_or_else(|| denial(&response, "it sent no code"))
    }

    /// Returns the requests to try. Discovery does not say how this client is meant to send its secret.
    pub fn token_requests(
        &self,
        discovery: &Discovery,
        code: &str,
        secret: Option<&[u8]>,
    ) -> Vec<TokenRequest> {
        let form = Serializer::new(String::new())
            .append_pair("grant_type", "authorization_code")
            .append_pair("code", code)
            .append_pair("redirect_uri", &self.redirect_uri())
            .append_pair("code_verifier", &self.login.verifier)
            .finish();
        let request = |authorization, form| TokenRequest {
            url: discovery.token_endpoint.clone().unwrap_or_default(),
            authorization,
            form,
        };
        let id: String = byte_serialize(self.client_id.as_bytes()).collect();
        let Some(raw) = secret else {
            return vec![request(None, format!("{form}&client_id={id}"))];
        };
        let secret: String = byte_serialize(raw).collect();
        let basic = |id: &str, secret: &[u8]| {
            let pair = BASE64_STANDARD.encode([id.as_bytes(), b":", secret].concat());
            request(Some(format!("Basic {pair}")), form.clone())
        };
        let mut all = vec![
            basic(&id, secret.as_bytes()),
            // Glewlwyd does not decode them, as RFC 6749 asks.
            basic(self.client_id, raw),
            request(None, format!("{form}&client_id={id}&client_secret={secret}")),
        ];
        all.dedup_by(|a, b| a.authorization == b.authorization);
        all
    }

    /// Checks that a token was issued for this attempt.
    pub fn check(&self, claims: &Claims) -> Result<(), LoginError> {
        if claims.get("nonce") != Some(self.derive("nonce:")) {
            return Err(LoginError::Nonce);
        }
        if claims.get("azp").is_some_and(|party| party != self.client_id) {
            return Err(LoginError::Audience(self.client_id.to_owned()));
        }
        Ok(())
    }
}

/// Explains an error response (RFC 6749, sections 4.1.2.1 and 5.2).
pub fn denial(response: &Value, otherwise: &str) -> LoginError {
    let error = response["error"].as_str().unwrap_or(otherwise);
    let details =
        response["error_description"].as_str().map(|it| format!(" ({it})")).unwrap_or_default();
    let remedy = match error {
        "invalid_grant" => "; a code works once and briefly, so start again",
        "invalid_client" | "unauthorized_client" => {
            "; have an admin check the issuer's scopes, client ID and secret"
        }
        "invalid_scope" => "; have an admin set the issuer's scopes with --scope",
        _ => "",
    };
    LoginError::Denied(shortened(&format!("{error}{details}"), 400) + remedy)
}

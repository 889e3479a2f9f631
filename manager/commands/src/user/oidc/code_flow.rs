//! Builds and checks the messages of the authorization code flow, with PKCE.
//!
//! State and nonce are derived from the caller's verifier. So managers remember nothing, and a code is
//! useless to anybody else, even at a provider that ignores PKCE.

use crate::user::oidc::claims::Claims;
use crate::user::oidc::error::{LoginError, shortened};
use crate::user::oidc::provider::Discovery;
use crate::user::sign_in::sha256;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use form_urlencoded::Serializer;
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
    pub fn url(&self, discovery: &Discovery, switch_account: bool) -> String {
        let endpoint = discovery.authorization_endpoint.as_deref().unwrap_or_default();
        let is_offline = self.issuer.has_offline_access();
        let mut scopes = self.issuer.scopes.clone();
        let mut query = Serializer::new(String::new());
        if is_offline && discovery.is_google() {
            scopes.retain(|scope| scope != Issuer::OFFLINE_ACCESS);
            query.append_pair("access_type", "offline");
        }
        query
            .append_pair("response_type", "code")
            .append_pair("client_id", self.client_id)
            .append_pair("redirect_uri", &self.redirect_uri())
            .append_pair("scope", &scopes.join(" "))
            .append_pair("state", &self.state())
            .append_pair("nonce", &self.derive("nonce:"))
            .append_pair("code_challenge", &self.derive(""))
            .append_pair("code_challenge_method", "S256");
        let mut prompts = Vec::new();
        if switch_account {
            prompts.push(discovery.account_prompt());
        }
        if is_offline && discovery.needs_consent() {
            prompts.push("consent");
        }
        if !prompts.is_empty() {
            query.append_pair("prompt", &prompts.join(" "));
        }
        format!("{endpoint}{}{}", if endpoint.contains('?') { '&' } else { '?' }, query.finish())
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

    /// Returns the form that exchanges a code.
    pub fn token_form(&self, code: &str) -> String {
        Serializer::new(String::new())
            .append_pair("grant_type", "authorization_code")
            .append_pair("code", code)
            .append_pair("redirect_uri", &self.redirect_uri())
            .append_pair("code_verifier", &self.login.verifier)
            .finish()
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

/// Checks whether the provider has sent a browser to this address because it refuses a scope.
pub fn refuses_scope(location: &str) -> bool {
    let (_, query) = location.split_once('?').unwrap_or_default();
    form_urlencoded::parse(query.as_bytes())
        .any(|pair| pair == ("error".into(), "invalid_scope".into()))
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
        // Keycloak's, for a person without the role of that name.
        "not_allowed" => {
            "; have an admin repeat \"weft issuer add\" with --replace, and without offline_access in --scope"
        }
        _ => "",
    };
    LoginError::Denied(shortened(&format!("{error}{details}"), 400) + remedy)
}

//! Reads what a provider publishes, and verifies its tokens.

use crate::user::oidc::claims::{Claims, GITHUB_ID, GITLAB_ID};
use crate::user::oidc::error::{LoginError, shortened};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Validation, decode, decode_header};
use serde::Deserialize;
use serde_json::Value;
use std::time::Duration;
use weft_proto::object::Issuer;
use weft_proto::time::Timestamp;

/// By how much the clocks of provider and manager may differ.
const LEEWAY: Duration = Duration::from_secs(60);

/// Maximum number of keys that one token is tried with.
const MAX_TRIED_KEYS: usize = 16;

/// It has its own parameter for refresh tokens, and does not list the prompts that it supports.
const GOOGLE: &str = "https://accounts.google.com";

const DISCOVERY_PATH: &str = "/.well-known/openid-configuration";

/// A discovery document. Providers of pipelines have no endpoints.
#[derive(Debug, Deserialize)]
pub struct Discovery {
    issuer: String,
    /// Where its keys are.
    pub jwks_uri: String,
    pub(super) authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
    /// Where the claims are that tokens leave out.
    pub userinfo_endpoint: Option<String>,
    scopes_supported: Option<Vec<String>>,
    claims_supported: Option<Vec<String>>,
    prompt_values_supported: Option<Vec<String>>,
    /// Only Entra ID has it.
    cloud_instance_name: Option<Value>,
}

impl Discovery {
    /// Returns its address. If the issuer's URL is misspelled, [`Discovery::read`] has the right one.
    pub fn url(issuer: &Issuer) -> String {
        issuer.url.trim_end_matches(DISCOVERY_PATH).trim_end_matches('/').to_owned()
            + DISCOVERY_PATH
    }

    /// Reads the document of this issuer.
    pub fn read(issuer: &Issuer, document: Value) -> Result<Self, LoginError> {
        let invalid = |error: serde_json::Error| {
            LoginError::Provider(format!(
                "invalid discovery document: {}",
                shortened(&error.to_string(), 200)
            ))
        };
        let found: Self = serde_json::from_value(document).map_err(invalid)?;
        if found.issuer != issuer.url {
            let remedy = if found.issuer.contains('{') {
                "the URL of your tenant"
            } else {
                "exactly that URL"
            };
            let (right, wrong) = (shortened(&found.issuer, 300), &issuer.url);
            return Err(LoginError::Provider(format!(
                "it calls itself {right:?}, not {wrong:?}: add it with {remedy}"
            )));
        }
        let is_https =
            |url: &Option<String>| url.as_ref().is_some_and(|it| it.starts_with("https://"));
        if issuer.client_id.is_some()
            && !(is_https(&found.authorization_endpoint) && is_https(&found.token_endpoint))
        {
            let text = "it has no authorization and token endpoints with HTTPS; if it is for pipelines, omit --client-id";
            return Err(LoginError::Provider(text.to_owned()));
        }
        Ok(found)
    }

    pub(super) fn is_google(&self) -> bool {
        self.issuer == GOOGLE
    }

    fn is_entra(&self) -> bool {
        self.cloud_instance_name.is_some()
    }

    fn is_keycloak(&self) -> bool {
        self.token_endpoint
            .as_ref()
            .is_some_and(|it| it.ends_with("/protocol/openid-connect/token"))
    }

    /// Checks whether a request for a refresh token needs `prompt=consent`, as the standard says. Entra
    /// ID needs none, and would then turn away everybody who may not consent for the organization.
    pub(super) fn needs_consent(&self) -> bool {
        !self.is_entra()
    }

    /// Returns the prompt for a choice of accounts. Some providers refuse one that they do not know,
    /// and all know `login`, though it may only ask the same person again.
    pub(super) fn account_prompt(&self) -> &'static str {
        const SELECT: &str = "select_account";
        let is_listed = self.prompt_values_supported.iter().flatten().any(|it| it == SELECT);
        if is_listed || self.is_google() || self.is_entra() { SELECT } else { "login" }
    }

    /// Fills in the settings of a new issuer that follow from its provider.
    pub fn complete(&self, issuer: Issuer) -> Issuer {
        if issuer.client_id.is_none() {
            // The claims also identify self-hosted instances. GitLab does not list its ID among them.
            let has = |claim| self.claims_supported.iter().flatten().any(|it| it == claim);
            let is_gitlab = has(GITLAB_ID) || has("project_path") || has("groups_direct");
            let required = has(GITHUB_ID).then_some(GITHUB_ID).or(is_gitlab.then_some(GITLAB_ID));
            return Issuer {
                required_claim: required.map(str::to_owned),
                scopes: Vec::new(),
                ..issuer
            };
        }
        // Many providers refuse a scope that they do not know.
        let is_supported = |scope: &String| {
            self.scopes_supported.as_ref().map_or(scope != "groups", |all| all.contains(scope))
        };
        let mut scopes = issuer.scopes;
        if scopes.is_empty() {
            scopes.extend(
                ["email", "profile", "groups"].map(str::to_owned).into_iter().filter(is_supported),
            );
            let is_listed =
                self.scopes_supported.iter().flatten().any(|it| it == Issuer::OFFLINE_ACCESS);
            // Keycloak sends a refresh token anyway. An offline one needs a role that people may lack, and
            // outlives a sign-out there.
            if (is_listed && !self.is_keycloak()) || self.is_google() {
                scopes.push(Issuer::OFFLINE_ACCESS.to_owned());
            }
        }
        scopes.retain(|scope| scope != "openid");
        scopes.insert(0, "openid".to_owned());
        Issuer { scopes, required_claim: None, ..issuer }
    }
}

/// A provider's endpoints, and its keys with their IDs.
#[derive(Debug)]
pub struct Provider {
    /// Its discovery document.
    pub discovery: Discovery,
    keys: Vec<(Option<String>, DecodingKey)>,
}

impl Provider {
    /// Reads a key set. Keys of unknown kinds must not keep the others from working.
    pub fn new(discovery: Discovery, key_set: &Value) -> Result<Self, LoginError> {
        let keys: Vec<_> = key_set["keys"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|key| Jwk::deserialize(key).ok())
            .filter(|key| key.common.public_key_use != Some(PublicKeyUse::Encryption))
            .filter_map(|key| Some((key.common.key_id.clone(), DecodingKey::from_jwk(&key).ok()?)))
            .collect();
        if keys.is_empty() {
            let text = "it publishes no signing key: give it one, as for RS256";
            return Err(LoginError::Provider(text.to_owned()));
        }
        Ok(Provider { discovery, keys })
    }

    /// Checks the signature, issuer, audience and times of a token.
    pub fn verify(
        &self,
        token: &str,
        audience: &str,
        now: Timestamp,
    ) -> Result<Claims, LoginError> {
        let header = decode_header(token).map_err(|_| LoginError::Malformed)?;
        if header.alg.family() == AlgorithmFamily::Hmac {
            return Err(LoginError::Symmetric);
        }
        let issuer = &self.discovery.issuer;
        let mut validation = Validation::new(header.alg);
        validation.set_required_spec_claims(&["iss", "aud", "sub", "exp"]);
        validation.set_issuer(&[issuer]);
        validation.set_audience(&[audience]);
        // The library would read the system's clock.
        validation.validate_exp = false;
        let keys = self.keys.iter().filter(|(id, key)| {
            key.family() == header.alg.family()
                && (id.is_none() || header.kid.is_none() || *id == header.kid)
        });
        for (_, key) in keys.take(MAX_TRIED_KEYS) {
            return match decode(token, key, &validation).map_err(|error| error.into_kind()) {
                Ok(verified) => check_times(Claims(verified.claims), now),
                Err(ErrorKind::InvalidSignature) => continue,
                Err(ErrorKind::InvalidIssuer) => Err(LoginError::Issuer(issuer.clone())),
                Err(ErrorKind::InvalidAudience) => Err(LoginError::Audience(audience.to_owned())),
                Err(ErrorKind::MissingRequiredClaim(name)) => Err(LoginError::Missing(name)),
                Err(_) => Err(LoginError::Malformed),
            };
        }
        Err(LoginError::Key(issuer.clone()))
    }
}

fn check_times(claims: Claims, now: Timestamp) -> Result<Claims, LoginError> {
    let now = now.since(Timestamp::default());
    let time = |name: &str| {
        let Some(value) = claims.0.get(name) else { return Ok(now) };
        value
            .as_f64()
            .and_then(|it| Duration::try_from_secs_f64(it).ok())
            .ok_or_else(|| LoginError::Missing(name.to_owned()))
    };
    let late = now.saturating_sub(time("exp")?);
    if late > LEEWAY {
        return Err(LoginError::Expired(late.as_secs()));
    }
    let early = time("nbf")?.max(time("iat")?).saturating_sub(now);
    if early > LEEWAY {
        return Err(LoginError::Early(early.as_secs()));
    }
    Ok(claims)
}

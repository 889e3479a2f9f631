//! Talks to identity providers when someone signs in, and to check their sessions. One that is down
//! affects nothing else.

mod cache;
mod token_endpoint;

use crate::acme::http_client::{AuthorityClients, Client, Purpose};
use crate::oidc::cache::Cache;
use crate::oidc::token_endpoint::TokenEndpoint;
use http::header::{ACCEPT, AUTHORIZATION, LOCATION};
use http::request::Builder;
use http::{Request, Response, StatusCode};
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use weft_commands::user::oidc::answer::{Answer, Confirmation, is_revocation};
use weft_commands::user::oidc::claims::Claims;
use weft_commands::user::oidc::code_flow::{CodeFlow, denial, refuses_scope};
use weft_commands::user::oidc::error::LoginError;
use weft_commands::user::oidc::grants::{self, NewGrant};
use weft_commands::user::oidc::issuers::Stored;
use weft_commands::user::oidc::provider::{Discovery, Provider};
use weft_commands::user::oidc::session::Applicant;
use weft_commands::user::oidc::token_request;
use weft_core::store::State;
use weft_proto::object::{Data, Issuer, RefreshGrant};
use weft_proto::time::Clock;
use weft_proto::{SecretOrConfigId, wire};

/// A sign-in usually makes two to four requests in a row, and its connection lasts 30 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);

/// A refresh token may work only once, so the response of a slow provider is worth waiting for.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(60);

/// A provider, and the client that trusts its certificate.
#[derive(Debug)]
pub(crate) struct Discovered {
    pub(crate) provider: Provider,
    client: Client,
}

/// Fetches the discovery document and the keys.
pub(crate) async fn discover(
    clients: &Arc<dyn AuthorityClients>,
    issuer: &Issuer,
) -> Result<Discovered, LoginError> {
    let client = Client::new(clients, Purpose::Oidc, issuer.ca_pem.clone())
        .await
        .map_err(LoginError::Provider)?;
    let discovery =
        Discovery::read(issuer, get(&client, Request::get(Discovery::url(issuer))).await?)?;
    let keys = get(&client, Request::get(&discovery.jwks_uri)).await?;
    Ok(Discovered { provider: Provider::new(discovery, &keys)?, client })
}

fn url_of(request: &Builder) -> String {
    request.uri_ref().map_or_else(|| "its URL".to_owned(), ToString::to_string)
}

async fn send(
    client: &Client,
    request: Builder,
    body: String,
    limit: Duration,
) -> Result<Response<Value>, LoginError> {
    let url = url_of(&request);
    let failed = |why: String| LoginError::Provider(format!("{url}: {why}"));
    let request = request
        .header(ACCEPT, "application/json")
        .body(body.into_bytes())
        .map_err(|error| failed(error.to_string()))?;
    let response = timeout(limit, client.send(request))
        .await
        .unwrap_or_else(|_| Err("request timed out".to_owned()))
        .map_err(|why| {
            failed(if why.contains("UnknownIssuer") {
                why + "; a private CA needs --ca-file"
            } else {
                why
            })
        })?;
    // The error page of a proxy must not look like the empty response of a provider.
    let unreadable = |body: &[u8]| if body.is_empty() { Value::Null } else { "not JSON".into() };
    Ok(response.map(|body| serde_json::from_slice(&body).unwrap_or_else(|_| unreadable(&body))))
}

async fn get(client: &Client, request: Builder) -> Result<Value, LoginError> {
    let url = url_of(&request);
    let response = send(client, request, String::new(), REQUEST_TIMEOUT).await?;
    match (response.status(), response.into_body()) {
        (StatusCode::OK, body @ Value::Object(_)) => Ok(body),
        (StatusCode::OK, _) => Err(LoginError::Provider(format!("{url} returns no JSON"))),
        (status, _) => Err(LoginError::Provider(format!("{url} returns {status}"))),
    }
}

impl Discovered {
    /// Begins a sign-in, to see whether the provider refuses the issuer's scopes for its client.
    /// Discovery lists only what some client may have.
    pub(crate) async fn refuses_scopes(&self, issuer: &Issuer) -> bool {
        let login = wire::Login {
            origin: format!("http://localhost:{}", Issuer::LOGIN_PORT),
            verifier: "0".repeat(64),
            ..wire::Login::default()
        };
        let Ok(flow) = CodeFlow::new(issuer, &login) else { return false };
        let request = Request::get(flow.url(&self.provider.discovery, false));
        let response = send(&self.client, request, String::new(), REQUEST_TIMEOUT).await;
        response.is_ok_and(|response| {
            let location = response.headers().get(LOCATION).and_then(|it| it.to_str().ok());
            location.is_some_and(refuses_scope)
        })
    }

    /// Asks UserInfo with the access token of this response, if there are both.
    async fn user_info(&self, tokens: &Value) -> Option<Result<Value, LoginError>> {
        let url = self.provider.discovery.userinfo_endpoint.as_ref()?;
        let token = tokens["access_token"].as_str()?;
        let request = Request::get(url).header(AUTHORIZATION, format!("Bearer {token}"));
        Some(get(&self.client, request).await)
    }
}

/// What this manager has learned about one issuer.
#[derive(Debug, Default)]
pub(crate) struct Known {
    discovered: Cache<Discovered>,
    token_endpoint: Mutex<TokenEndpoint>,
}

/// The same for all issuers. One with other settings has another ID.
#[derive(Debug, Default)]
pub(crate) struct Providers(Mutex<BTreeMap<SecretOrConfigId, Arc<Known>>>);

impl Providers {
    pub(crate) fn known(&self, state: &State, (stored, _): Stored<'_>) -> Arc<Known> {
        let mut all = self.0.lock();
        all.retain(|id, _| state.secret_or_config(*id).is_some());
        all.entry(stored.id).or_default().clone()
    }
}

/// Authenticates people and pipelines at one issuer.
pub(crate) struct Authenticator<'a> {
    pub(crate) issuer: Stored<'a>,
    pub(crate) known: Arc<Known>,
    pub(crate) clients: &'a Arc<dyn AuthorityClients>,
    pub(crate) clock: &'a dyn Clock,
}

impl<'a> Authenticator<'a> {
    async fn discovered(&self, since: Option<Instant>) -> Result<Arc<Discovered>, LoginError> {
        self.known.discovered.get(since, discover(self.clients, self.issuer.1)).await
    }

    async fn verify(&self, token: &str, audience: &str) -> Result<Claims, LoginError> {
        let received = Instant::now();
        let verify =
            |found: Arc<Discovered>| found.provider.verify(token, audience, self.clock.timestamp());
        match verify(self.discovered(None).await?) {
            // The provider may have rotated its keys.
            Err(LoginError::Key(_)) => verify(self.discovered(Some(received)).await?),
            verified => verified,
        }
    }

    pub(crate) async fn pipeline(
        &self,
        token: &str,
        audience: &str,
    ) -> Result<Applicant<'a>, LoginError> {
        let (_, issuer) = self.issuer;
        if issuer.client_id.is_some() {
            return Err(LoginError::ForPeople(issuer.name.clone()));
        }
        let claims = self.verify(token, audience).await?;
        Ok(Applicant { issuer: self.issuer, claims, attempt: None, incomplete: None, grant: None })
    }

    pub(crate) async fn begin(
        &self,
        login: &wire::Login,
        switch_account: bool,
    ) -> Result<wire::BeginLoginResponse, LoginError> {
        let flow = CodeFlow::new(self.issuer.1, login)?;
        let url = flow.url(&self.discovered(None).await?.provider.discovery, switch_account);
        Ok(wire::BeginLoginResponse { url, state: flow.state(), switches_account: switch_account })
    }

    /// Authenticates a person. `grant_id` is for the secret with their refresh token.
    pub(crate) async fn person(
        &self,
        login: &wire::Login,
        callback: &str,
        grant_id: SecretOrConfigId,
    ) -> Result<Applicant<'a>, LoginError> {
        let flow = CodeFlow::new(self.issuer.1, login)?;
        let code = flow.code(callback)?;
        let found = self.discovered(None).await?;
        let response = self.exchange(&found, &flow.token_form(&code), REQUEST_TIMEOUT).await?;
        if !response.status().is_success() {
            return Err(refusal(&redacted(response, &code)));
        }
        let tokens = response.into_body();
        let id_token = tokens["id_token"]
            .as_str()
            .ok_or_else(|| denial(&Value::Null, "it sent no ID token"))?;
        let mut claims = self.verify(id_token, flow.client_id).await?;
        flow.check(&claims)?;
        let interval = grants::interval(&tokens, Some(&claims));
        let (user_info, incomplete) = match found.user_info(&tokens).await.transpose() {
            Ok(info) => (info, None),
            // Fewer claims never match more users.
            Err(error) => (None, Some(error.to_string())),
        };
        if let Some(info) = &user_info {
            claims = claims.with_user_info(info.clone())?;
        }
        let grant = grants::refresh_token(&tokens).map(|token| NewGrant {
            id: grant_id,
            token,
            interval,
            user_info,
        });
        let attempt = Some(flow.digest());
        Ok(Applicant { issuer: self.issuer, claims, attempt, incomplete, grant })
    }

    /// Asks whether the person with this refresh token still has access. `store` gets a token that
    /// replaces it, before anything else can fail.
    pub(crate) async fn check<F: Future<Output = ()>>(
        &self,
        grant: &RefreshGrant,
        token: &Data,
        store: impl FnOnce(Data) -> F,
    ) -> Result<Answer, LoginError> {
        self.known.token_endpoint.lock().check_pause()?;
        let found = self.discovered(None).await?;
        let form = token_request::refresh_form(token.bytes());
        let response = self.exchange(&found, &form, REFRESH_TIMEOUT).await?;
        if !response.status().is_success() {
            let response = redacted(response, &String::from_utf8_lossy(token.bytes()));
            if is_revocation(grant, response.status().as_u16(), response.body()) {
                return Ok(Answer::revoked(response.body()));
            }
            return Err(refusal(&response));
        }
        let tokens = response.into_body();
        if let Some(next) = grants::refresh_token(&tokens).filter(|next| next != token) {
            store(next).await;
        }
        let client_id = self.issuer.1.client_id.as_deref().unwrap_or_default();
        let id_token = match tokens["id_token"].as_str() {
            Some(id_token) => Some(self.verify(id_token, client_id).await?),
            None => None,
        };
        let user_info = found.user_info(&tokens).await.and_then(Result::ok);
        Ok(Answer::Confirmed(Confirmation {
            interval: grants::interval(&tokens, id_token.as_ref()),
            user_info: user_info.map(Claims::of_user_info),
            id_token,
        }))
    }
}

/// Removes the code or token that some providers quote in a refusal.
fn redacted(mut response: Response<Value>, secret: &str) -> Response<Value> {
    if let Some(Value::String(text)) = response.body_mut().get_mut("error_description") {
        *text = text.replace(secret, "…");
    }
    response
}

/// Explains a refusal of the token endpoint.
fn refusal(response: &Response<Value>) -> LoginError {
    denial(response.body(), &format!("its token endpoint returns {}", response.status()))
}

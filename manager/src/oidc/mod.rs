//! Talks to identity providers, and only when someone signs in: one that is down affects nothing else.

mod cache;

use crate::acme::http_client::{AuthorityClients, Client, Purpose};
use crate::oidc::cache::Cache;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::request::Builder;
use http::{Request, StatusCode};
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use weft_commands::user::oidc::claims::Claims;
use weft_commands::user::oidc::code_flow::{CodeFlow, denial};
use weft_commands::user::oidc::error::LoginError;
use weft_commands::user::oidc::issuers::Stored;
use weft_commands::user::oidc::provider::{Discovery, Provider};
use weft_commands::user::oidc::session::Applicant;
use weft_core::store::State;
use weft_proto::object::Issuer;
use weft_proto::time::Clock;
use weft_proto::{SecretOrConfigId, wire};

/// A sign-in usually makes two to four requests in a row, and its connection lasts 30 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);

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
) -> Result<(StatusCode, Value), LoginError> {
    let url = url_of(&request);
    let failed = |why: String| LoginError::Provider(format!("{url}: {why}"));
    let request = request
        .header(ACCEPT, "application/json")
        .body(body.into_bytes())
        .map_err(|error| failed(error.to_string()))?;
    let response = timeout(REQUEST_TIMEOUT, client.send(request))
        .await
        .unwrap_or_else(|_| Err("request timed out".to_owned()))
        .map_err(|why| {
            failed(if why.contains("UnknownIssuer") {
                why + "; a private CA needs --ca-file"
            } else {
                why
            })
        })?;
    Ok((response.status(), serde_json::from_slice(response.body()).unwrap_or_default()))
}

async fn get(client: &Client, request: Builder) -> Result<Value, LoginError> {
    let url = url_of(&request);
    match send(client, request, String::new()).await? {
        (StatusCode::OK, body @ Value::Object(_)) => Ok(body),
        (StatusCode::OK, _) => Err(LoginError::Provider(format!("{url} returns no JSON"))),
        (status, _) => Err(LoginError::Provider(format!("{url} returns {status}"))),
    }
}

/// What this manager has fetched. An issuer with other settings has another ID.
#[derive(Debug, Default)]
pub(crate) struct Providers(Mutex<BTreeMap<SecretOrConfigId, Arc<Cache<Discovered>>>>);

impl Providers {
    pub(crate) fn cache(&self, state: &State, (stored, _): Stored<'_>) -> Arc<Cache<Discovered>> {
        let mut all = self.0.lock();
        all.retain(|id, _| state.secret_or_config(*id).is_some());
        all.entry(stored.id).or_default().clone()
    }
}

/// Authenticates people and pipelines at one issuer.
pub(crate) struct Authenticator<'a> {
    pub(crate) issuer: Stored<'a>,
    pub(crate) cache: Arc<Cache<Discovered>>,
    pub(crate) clients: &'a Arc<dyn AuthorityClients>,
    pub(crate) clock: &'a dyn Clock,
}

impl<'a> Authenticator<'a> {
    async fn discovered(&self, since: Option<Instant>) -> Result<Arc<Discovered>, LoginError> {
        self.cache.get(since, discover(self.clients, self.issuer.1)).await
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
        Ok(Applicant { issuer: self.issuer, claims, attempt: None, incomplete: None })
    }

    pub(crate) async fn begin(
        &self,
        login: &wire::Login,
    ) -> Result<wire::BeginLoginResponse, LoginError> {
        let flow = CodeFlow::new(self.issuer.1, login)?;
        let url = flow.url(&self.discovered(None).await?.provider.discovery);
        Ok(wire::BeginLoginResponse { url, state: flow.state() })
    }

    pub(crate) async fn person(
        &self,
        login: &wire::Login,
        callback: &str,
    ) -> Result<Applicant<'a>, LoginError> {
        let flow = CodeFlow::new(self.issuer.1, login)?;
        let code = flow.code(callback)?;
        let found = self.discovered(None).await?;
        let tokens = self.exchange(&found, &flow, &code).await?;
        let id_token = tokens["id_token"]
            .as_str()
            .ok_or_else(|| denial(&Value::Null, "it sent no ID token"))?;
        let mut claims = self.verify(id_token, flow.client_id).await?;
        flow.check(&claims)?;
        let mut incomplete = None;
        if let (Some(url), Some(token)) =
            (&found.provider.discovery.userinfo_endpoint, tokens["access_token"].as_str())
        {
            match get(
                &found.client,
                Request::get(url).header(AUTHORIZATION, format!("Bearer {token}")),
            )
            .await
            {
                Ok(info) => claims = claims.with_user_info(info)?,
                // Fewer claims never match more users.
                Err(error) => incomplete = Some(error.to_string()),
            }
        }
        Ok(Applicant { issuer: self.issuer, claims, attempt: Some(flow.digest()), incomplete })
    }

    async fn exchange(
        &self,
        found: &Discovered,
        flow: &CodeFlow<'_>,
        code: &str,
    ) -> Result<Value, LoginError> {
        let secret = self.issuer.0.data().map(|data| data.bytes());
        let (mut status, mut body) = (StatusCode::default(), Value::Null);
        for attempt in flow.token_requests(&found.provider.discovery, code, secret) {
            let request = Request::post(attempt.url)
                .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
            let request = attempt
                .authorization
                .into_iter()
                .fold(request, |request, value| request.header(AUTHORIZATION, value));
            (status, body) = send(&found.client, request, attempt.form).await?;
            if status.is_success() {
                return Ok(body);
            }
            let may_be_method = matches!(
                body["error"].as_str(),
                None | Some(
                    "invalid_client" | "unauthorized_client" | "invalid_request" | "access_denied"
                )
            );
            if !may_be_method {
                break;
            }
        }
        // Some providers quote the code.
        if let Some(Value::String(text)) = body.get_mut("error_description") {
            *text = text.replace(code, "CODE");
        }
        Err(denial(&body, &format!("its token endpoint returns {status}")))
    }
}

//! Sends forms to a token endpoint, with as few failed requests as possible.

use crate::oidc::{Authenticator, Discovered, send};
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{Request, Response, StatusCode};
use serde_json::Value;
use std::time::Duration;
use tokio::time::Instant;
use weft_commands::user::oidc::error::LoginError;
use weft_commands::user::oidc::token_request::{self, AuthMethods};
use weft_core::retry_after;

/// The longest `Retry-After` that is honored, which is Authelia's longest. Leavers go unnoticed meanwhile.
const MAX_PAUSE: Duration = Duration::from_secs(60 * 60);

/// What earlier responses have shown.
#[derive(Debug, Default)]
pub(super) struct TokenEndpoint {
    methods: AuthMethods,
    paused_until: Option<Instant>,
}

impl TokenEndpoint {
    /// Fails while the provider wants no requests. Only checks wait for that: a person's code would expire.
    pub(super) fn check_pause(&self) -> Result<(), LoginError> {
        let left = self.paused_until.and_then(|end| end.checked_duration_since(Instant::now()));
        left.map_or(Ok(()), |left| Err(paused(left)))
    }
}

fn paused(wait: Duration) -> LoginError {
    let seconds = wait.as_secs();
    LoginError::Provider(format!("it is overloaded or limits requests: try again in {seconds} s"))
}

impl Authenticator<'_> {
    /// Sends a form with each method of authentication, until a response is not about the client. If all
    /// may be, it returns the one to the method that has worked before, or else the last.
    pub(super) async fn exchange(
        &self,
        found: &Discovered,
        form: &str,
        limit: Duration,
    ) -> Result<Response<Value>, LoginError> {
        let endpoint = &self.known.token_endpoint;
        let methods = endpoint.lock().methods;
        let (mut to_usual, mut to_last) = (None, Response::default());
        for attempt in
            token_request::attempts(self.issuer, &found.provider.discovery, methods, form)
        {
            let request = Request::post(attempt.url)
                .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
            let request = attempt
                .authorization
                .into_iter()
                .fold(request, |request, value| request.header(AUTHORIZATION, value));
            let response = send(&found.client, request, attempt.form, limit).await?;
            let status = response.status();
            if status.is_success() {
                endpoint.lock().methods.accept(attempt.method);
                return Ok(response);
            }
            if matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
                let asked = retry_after::parse(response.headers(), self.clock.timestamp());
                let Some(wait) = asked else { return Ok(response) };
                endpoint.lock().paused_until = Some(Instant::now() + wait.min(MAX_PAUSE));
                return Err(paused(wait));
            }
            if !token_request::may_be_about_the_client(response.body()) {
                return Ok(response);
            }
            endpoint.lock().methods.refuse(attempt.method);
            if methods.has_worked(attempt.method) {
                to_usual = Some(response);
            } else {
                to_last = response;
            }
        }
        Ok(to_usual.unwrap_or(to_last))
    }
}

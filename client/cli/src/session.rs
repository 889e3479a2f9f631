//! Starts and ends the session of a user who signs in at an issuer.

use crate::environment;
use anyhow::{Context as _, ensure};
use http::Request;
use http::header::AUTHORIZATION;
use serde_json::Value;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use weft_client::contexts::Bundle;
use weft_client::{Client, Control, RequestError};
use weft_http::{HttpsClient, buffer, system_roots};
use weft_pki::{PrivateKey, certificate_request};
use weft_proto::object::Issuer;
use weft_proto::wire;

const TOKEN_VARIABLE: &str = "WEFT_ID_TOKEN";

/// For signing out, and for each request to GitHub.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Far more than any token.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

pub(crate) fn client(bundle: &Bundle) -> anyhow::Result<Client> {
    bundle.channel().map(Client::new).context("the bundle names no manager")
}

/// Exchanges a code or a token for a certificate. Returns it, and who has signed in.
pub(crate) async fn start(
    bundle: &Bundle,
    request: wire::FinishLoginRequest,
) -> anyhow::Result<(Bundle, String)> {
    let key = PrivateKey::generate()?;
    let request = wire::FinishLoginRequest { csr_der: certificate_request(&key)?, ..request };
    let finish = |mut control: Control| {
        let request = request.clone();
        async move { control.finish_login(request).await }
    };
    let name = &bundle.identity.name;
    let done = client(&bundle.signed_out())?
        .retry(finish)
        .await
        .with_context(|| format!("cannot sign in as {name}"))?;
    let mut issued = Bundle::issued(name, key, done.certificate.unwrap_or_default())?;
    // They may have been edited, for a tunnel or a load balancer.
    if !bundle.managers.iter().any(|addr| issued.managers.contains(addr)) {
        issued.managers.clone_from(&bundle.managers);
    }
    Ok((Bundle { signs_in: true, ..issued }, done.holder))
}

/// Ends a session, unless it has ended already.
pub(crate) async fn end(bundle: &Bundle) -> anyhow::Result<()> {
    let mut control = client(bundle)?.control();
    match timeout(TIMEOUT, control.sign_out(wire::SignOutRequest {}))
        .await
        .context("no manager answers")?
    {
        Err(status) if status.code() != tonic::Code::PermissionDenied => {
            Err(RequestError::from(status).into())
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Returns the request with which this CI job signs in; `None` outside of one.
pub(crate) async fn job_request(
    bundle: &Bundle,
) -> anyhow::Result<Option<wire::FinishLoginRequest>> {
    let github = environment::variable("ACTIONS_ID_TOKEN_REQUEST_URL")
        .filter(|url| !url.is_empty())
        .zip(environment::variable("ACTIONS_ID_TOKEN_REQUEST_TOKEN"));
    let id_token = match (environment::variable(TOKEN_VARIABLE), github) {
        (Some(token), _) => {
            ensure!(
                !token.trim().is_empty(),
                "{TOKEN_VARIABLE} is empty: set it to the job's ID token"
            );
            token.trim().to_owned()
        }
        (None, Some((url, bearer))) => {
            let separator = if url.contains('?') { '&' } else { '?' };
            let url =
                format!("{url}{separator}audience={}", Issuer::audience(bundle.identity.cluster));
            github_token(&url, &bearer).await.context("cannot get the job's token from GitHub")?
        }
        (None, None) => return Ok(None),
    };
    let login = Some(wire::Login { user: bundle.identity.name.to_string(), ..Default::default() });
    Ok(Some(wire::FinishLoginRequest { login, id_token, ..Default::default() }))
}

/// Tries three times, since one failed request would fail a deployment.
async fn github_token(url: &str, bearer: &str) -> anyhow::Result<String> {
    let client = HttpsClient::new(system_roots(), environment::variable)?;
    let fetch = || async {
        let request =
            Request::get(url).header(AUTHORIZATION, format!("Bearer {bearer}")).body(Vec::new())?;
        let response = buffer(client.send(request).await?, MAX_RESPONSE_BYTES).await?;
        ensure!(response.status().is_success(), "it returns {}", response.status());
        let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        body["value"].as_str().map(str::to_owned).context("its response has no token")
    };
    for pause in [1, 3].map(Duration::from_secs) {
        if let Ok(Ok(token)) = timeout(TIMEOUT, fetch()).await {
            return Ok(token);
        }
        sleep(pause).await;
    }
    timeout(TIMEOUT, fetch()).await.context("request timed out")?
}

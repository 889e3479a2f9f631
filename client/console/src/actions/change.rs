//! The one way to make a change. A dialog posts with `?check=true` when it opens, and gets the manager's
//! verdict and a version. It confirms with `?version=`, and gets the steps up to the outcome.

use crate::actions::caller::Caller;
use crate::actions::reporter::Reporter;
use crate::actions::send::{Basis, send};
use crate::error::{ApiError, Result};
use crate::json::Json;
use crate::state::{Console, User};
use axum::extract::{FromRequestParts, Query};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use weft_client::service_change::ATTEMPTS;
use weft_client::{Client, RequestError};
use weft_proto::{window, wire};
use weft_proto::wire::check_change_request::Change as Request;

/// Something that a dialog offers.
pub(super) trait Action: Send + Sync {
    /// Reads the object, and says what to send for it. Changes nothing.
    fn plan(&self, client: &Client) -> impl Future<Output = Result<Plan>> + Send;
}

/// What an action would do to its object as that is now.
pub(super) struct Plan {
    /// As in `service web`.
    pub(super) subject: String,
    /// Differs once the object's settings were changed, but not with its status.
    pub(super) version: String,
    /// What the dialog shows of that version.
    pub(super) shown: Value,
    /// An error if the input does not fit the object.
    pub(super) request: Result<Request>,
    pub(super) basis: Basis,
}

impl Plan {
    pub(super) fn new(subject: String, version: String, request: Result<Request>) -> Self {
        Plan { subject, version, shown: Value::Null, request, basis: Basis::None }
    }
}

/// Returns the version at which the spec of a service or node last changed.
pub(super) fn spec_version(meta: Option<wire::Meta>, spec_version: u64) -> String {
    let version = if spec_version == 0 { meta.unwrap_or_default().version } else { spec_version };
    version.to_string()
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Options {
    check: bool,
    /// From the check; `None`: no precondition.
    version: Option<String>,
}

#[derive(Debug, Serialize)]
struct Checked {
    version: String,
    shown: Value,
    refusal: Option<String>,
}

/// A signed-in user's request for a change.
pub(super) struct Change {
    caller: Caller,
    options: Options,
}

impl FromRequestParts<Console> for Change {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, console: &Console) -> Result<Self> {
        let user = User::from_request_parts(parts, console).await?;
        let Query(options) = Query::<Options>::try_from_uri(&parts.uri)
            .map_err(|error| ApiError::invalid(error.body_text()))?;
        let caller = Caller { client: user.cluster.client().await?, console: console.clone() };
        Ok(Change { caller, options })
    }
}

impl Change {
    /// Returns what the user has typed. A dialog that opens has nothing yet, and checks `stand_in`.
    pub(super) fn typed_or<T>(&self, field: &str, typed: Option<T>, stand_in: T) -> Result<T> {
        let stand_in = self.options.check.then_some(stand_in);
        typed.or(stand_in).ok_or_else(|| ApiError::invalid(format!("the request lacks {field:?}")))
    }

    /// Checks or makes the change, whichever was asked for.
    pub(super) async fn answer(self, action: impl Action) -> Result<Response> {
        if self.options.check { self.check(action).await } else { self.make(action).await }
    }

    pub(super) async fn check(self, action: impl Action) -> Result<Response> {
        let mut attempts = 1;
        loop {
            let Plan { version, shown, request, .. } = action.plan(&self.caller.client).await?;
            let refusal = match request {
                Err(unfit) => Some(unfit.message),
                Ok(request) => match ask(&self.caller.client, request).await {
                    Err(error) if error.is_outdated() && attempts < ATTEMPTS => {
                        attempts += 1;
                        continue;
                    }
                    verdict => verdict.err().map(|error| error.to_string()),
                },
            };
            return Ok(Json(Checked { version, shown, refusal }).into_response());
        }
    }

    async fn make(self, action: impl Action) -> Result<Response> {
        let Change { caller, options } = self;
        let mut attempts = 1;
        let sent = loop {
            let plan = action.plan(&caller.client).await?;
            if options.version.as_ref().is_some_and(|seen| *seen != plan.version) {
                return Err(ApiError::changed_meanwhile(&plan.subject));
            }
            match send(&caller, plan.request?, plan.basis).await {
                // The next plan shows whether more than the object's status has changed.
                Err(error) if error.is_outdated() && attempts < ATTEMPTS => attempts += 1,
                sent => break sent?,
            }
        };
        let (mut reporter, response) = Reporter::open(sent.notes);
        // It goes on if the page is closed.
        tokio::spawn(async move {
            let ended = sent.outcome.follow(&caller, &mut reporter).await;
            reporter.finish(ended);
        });
        Ok(response)
    }
}

/// Asks the manager whether it would accept a request.
async fn ask(client: &Client, request: Request) -> Result<(), RequestError> {
    let request = wire::CheckChangeRequest { change: Some(request) };
    Ok(window::verdict(client.control().check_change(request).await)?)
}

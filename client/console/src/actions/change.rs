//! The one way to make a change. A dialog posts with `?check=true` when it opens, and gets the manager's
//! verdict and a version. It confirms with `?version=`, which the manager compares, and gets the steps up
//! to the outcome.

use crate::actions::caller::Caller;
use crate::actions::reporter::Reporter;
use crate::actions::send::{Basis, send};
use crate::error::{ApiError, Result};
use crate::json::Json;
use crate::state::{Console, User};
use axum::extract::{FromRequestParts, Query};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use weft_client::service_change::ATTEMPTS;
use weft_client::{Client, RequestError};
use weft_proto::wire::check_change_request::Change as Request;
use weft_proto::{window, wire};

/// Something that a dialog offers.
pub(super) trait Action: Send + Sync {
    /// Reads the object, and says what to send for it. Changes nothing.
    fn plan(&self, client: &Client) -> impl Future<Output = Result<Plan>> + Send;
}

/// What an action would do to its object as that is now.
pub(super) struct Plan {
    /// As in `service web`.
    pub(super) subject: String,
    /// The object and its version; `None` if it never changes.
    pub(super) seen: Option<wire::SeenVersion>,
    /// What the dialog shows of that version.
    pub(super) shown: Value,
    /// An error if the input does not fit the object.
    pub(super) request: Result<Request>,
    pub(super) basis: Basis,
}

impl Plan {
    pub(super) fn new(
        subject: String,
        seen: Option<wire::SeenVersion>,
        request: Result<Request>,
    ) -> Self {
        Plan { subject, seen, shown: Value::Null, request, basis: Basis::None }
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Options {
    check: bool,
    version: Option<String>,
}

/// What a dialog asks for.
enum Step {
    Check,
    /// Makes the change, if the object still has the version that the check has returned.
    Make {
        version: String,
    },
}

impl TryFrom<Options> for Step {
    type Error = ApiError;

    fn try_from(options: Options) -> Result<Step> {
        match options {
            Options { check: true, .. } => Ok(Step::Check),
            Options { version: Some(version), .. } => Ok(Step::Make { version }),
            Options { version: None, .. } => Err(ApiError::invalid(
                "the request lacks \"version\", so nothing was done: reload the page",
            )),
        }
    }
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
    step: Step,
}

impl FromRequestParts<Console> for Change {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, console: &Console) -> Result<Self> {
        let user = User::from_request_parts(parts, console).await?;
        let Query(options) = Query::<Options>::try_from_uri(&parts.uri)
            .map_err(|error| ApiError::invalid(error.body_text()))?;
        let step = Step::try_from(options)?;
        let caller = Caller { client: user.cluster.client().await?, console: console.clone() };
        Ok(Change { caller, step })
    }
}

impl Change {
    /// Returns what the user has typed. A dialog that opens has nothing yet, and checks `stand_in`.
    pub(super) fn typed_or<T>(&self, field: &str, typed: Option<T>, stand_in: T) -> Result<T> {
        let stand_in = matches!(self.step, Step::Check).then_some(stand_in);
        typed.or(stand_in).ok_or_else(|| ApiError::invalid(format!("the request lacks {field:?}")))
    }

    /// Checks or makes the change, whichever was asked for.
    pub(super) async fn answer(self, action: impl Action) -> Result<Response> {
        match self.step {
            Step::Check => self.check(action).await,
            Step::Make { version } => make(self.caller, action, version).await,
        }
    }

    pub(super) async fn check(self, action: impl Action) -> Result<Response> {
        let mut attempts = 1;
        loop {
            let Plan { seen, shown, request, .. } = action.plan(&self.caller.client).await?;
            let version = seen.unwrap_or_default().version;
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
}

async fn make(caller: Caller, action: impl Action, version: String) -> Result<Response> {
    let mut attempts = 1;
    let sent = loop {
        let plan = match action.plan(&caller.client).await {
            // The dialog's check has found it.
            Err(error) if error.status == StatusCode::NOT_FOUND => {
                return Err(ApiError::removed_meanwhile());
            }
            plan => plan?,
        };
        let seen = plan.seen.map(|now| wire::SeenVersion { version: version.clone(), ..now });
        match send(&caller, plan.request?, seen.as_ref(), plan.basis).await {
            Err(error) if error.is_not_as_seen() => {
                return Err(ApiError::changed_meanwhile(&plan.subject));
            }
            // Only the object's status has changed since the plan.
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

/// Asks the manager whether it would accept a request.
async fn ask(client: &Client, request: Request) -> Result<(), RequestError> {
    let request = wire::CheckChangeRequest { change: Some(request) };
    Ok(window::verdict(client.control().check_change(request).await)?)
}

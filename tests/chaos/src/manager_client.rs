//! Calls the API of one manager through its socket.

use crate::history::{Action, Outcome, VersionedValue};
use hyper_util::rt::TokioIo;
use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::net::UnixStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};
use tower::service_fn;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;
use weft_proto::wire::local_client::LocalClient;

/// Timeout of a call, after which its outcome is unknown. Longer than an election, so that most
/// calls survive one, and shorter than a manager's own timeout, so that clients are not blocked for
/// long.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Maximum message size, for lists of a few thousand services.
const MESSAGE_MAX: usize = 64 << 20;

/// The label that holds a register's value.
const LABEL: &str = "v";

/// Result of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallResult {
    /// Outcome.
    pub outcome: Outcome,
    /// The revision that a read shows; 0 for everything else.
    pub revision: u64,
}

impl CallResult {
    fn of(outcome: Outcome) -> CallResult {
        CallResult { outcome, revision: 0 }
    }
}

/// A connection to one manager, established lazily and re-established after errors.
#[derive(Clone, Debug)]
pub struct ManagerClient {
    channel: Channel,
}

impl ManagerClient {
    /// Connects to the manager at `socket`. Must be called in a tokio runtime.
    pub fn new(socket: &Path) -> ManagerClient {
        ManagerClient::with_timeout(socket, TIMEOUT)
    }

    /// Like [`ManagerClient::new`], with another timeout.
    pub fn with_timeout(socket: &Path, timeout: Duration) -> ManagerClient {
        let socket: PathBuf = socket.to_owned();
        let connector = service_fn(move |_| {
            let socket = socket.clone();
            async move { UnixStream::connect(socket).await.map(TokioIo::new) }
        });
        // The name is never resolved: the connector uses the socket.
        let channel = Endpoint::from_static("http://weft.invalid")
            .timeout(timeout)
            .connect_with_connector_lazy(connector);
        ManagerClient { channel }
    }

    /// Client of the control API.
    pub fn control(&self) -> ControlClient<Channel> {
        ControlClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_MAX)
    }

    /// Status of the daemon, from local state only.
    ///
    /// # Errors
    /// The call failed.
    pub async fn info(&self) -> Result<wire::InfoResponse, Status> {
        let mut local = LocalClient::new(self.channel.clone());
        Ok(local.info(wire::InfoRequest {}).await?.into_inner())
    }

    /// Runs an operation on a register. `request` is an idempotency key: writes with the same one
    /// are applied once, on whichever manager they arrive. Empty: none.
    pub async fn act(&self, key: u32, action: Action, request: &str) -> CallResult {
        let target = name_of(key);
        let mut control = self.control();
        let answered = match action {
            Action::Create(value) => {
                let spec = Some(spec_of(key, value));
                let request_id = request.to_owned();
                let request = wire::CreateServiceRequest { spec, request_id, force: false };
                control.create_service(request).await.map(|_| CallResult::of(Outcome::Done))
            }
            Action::Write(value) | Action::Swap { value, .. } => {
                let version = match action {
                    Action::Swap { version, .. } => version,
                    Action::Create(_) | Action::Write(_) | Action::Read => 0,
                };
                control
                    .update_service(wire::UpdateServiceRequest {
                        target,
                        version,
                        spec: Some(spec_of(key, value)),
                        request_id: request.to_owned(),
                        ..wire::UpdateServiceRequest::default()
                    })
                    .await
                    .map(|_| CallResult::of(Outcome::Done))
            }
            Action::Read => {
                let read = None;
                control.list_services(wire::ListServicesRequest { target, read }).await.map(
                    |response| {
                        let response = response.into_inner();
                        let service = response
                            .services
                            .into_iter()
                            .next()
                            .and_then(|listing| listing.service);
                        let content = service.and_then(|service| seen(&service));
                        CallResult {
                            outcome: content.map_or(Outcome::Unknown, Outcome::Read),
                            revision: response.shown.map_or(0, |shown| shown.revision),
                        }
                    },
                )
            }
        };
        answered.unwrap_or_else(|status| CallResult::of(outcome_of(action, &status)))
    }

    /// All registers, by number.
    ///
    /// # Errors
    /// The call failed.
    pub async fn all(&self) -> Result<Vec<(u32, VersionedValue)>, Status> {
        let request = wire::ListServicesRequest::default();
        let response = self.control().list_services(request).await?.into_inner();
        Ok(response
            .services
            .into_iter()
            .filter_map(|l| l.service)
            .filter_map(|service| register(&service))
            .collect())
    }
}

/// Name of the service that represents a register.
pub fn name_of(key: u32) -> String {
    format!("k{key}")
}

/// Number and value of the register that a service represents; `None` for other services.
pub fn register(service: &wire::Service) -> Option<(u32, VersionedValue)> {
    let name = &service.spec.as_ref()?.name;
    let key = name.strip_prefix('k')?.parse().ok()?;
    Some((key, seen(service)?))
}

/// Value and version of a service.
fn seen(service: &wire::Service) -> Option<VersionedValue> {
    let labels = &service.spec.as_ref()?.labels;
    let label = labels.iter().find(|label| label.key == LABEL)?;
    Some(VersionedValue {
        value: label.value.parse().ok()?,
        version: service.meta.as_ref()?.version,
    })
}

/// Spec of a service without tasks, whose label holds the value.
fn spec_of(key: u32, value: u64) -> wire::ServiceSpec {
    wire::ServiceSpec {
        name: name_of(key),
        labels: vec![wire::Label { key: LABEL.to_owned(), value: value.to_string() }],
        task: Some(wire::TaskSpec {
            command: vec!["sleep".to_owned(), "1000".to_owned()],
            ..wire::TaskSpec::default()
        }),
        replicated: Some(wire::ReplicatedMode { replicas: 0 }),
        ..wire::ServiceSpec::default()
    }
}

/// Maps an error to an outcome. Only calls that definitely had no effect count as failed.
fn outcome_of(action: Action, status: &Status) -> Outcome {
    let code = status.code();
    let refused = [Code::FailedPrecondition, Code::InvalidArgument, Code::NotFound];
    if code == Code::Aborted && matches!(action, Action::Swap { .. }) {
        Outcome::Mismatch
    } else if code == Code::Aborted || refused.contains(&code) || never_sent(status) {
        Outcome::Failed
    } else {
        // `AlreadyExists` too: the name is unique, so an earlier attempt succeeded.
        Outcome::Unknown
    }
}

/// Checks for a refused connection: the request was never sent.
fn never_sent(status: &Status) -> bool {
    let mut cause: Option<&(dyn Error + 'static)> = status.source();
    while let Some(current) = cause {
        let kind = current.downcast_ref::<io::Error>().map(io::Error::kind);
        if let Some(io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound) = kind {
            return true;
        }
        cause = current.source();
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_register_round_trips_through_a_service() {
        let service = wire::Service {
            meta: Some(wire::Meta { version: 9, ..wire::Meta::default() }),
            spec: Some(spec_of(4, 77)),
            ..wire::Service::default()
        };
        let content = VersionedValue { value: 77, version: 9 };
        assert_eq!(register(&service), Some((4, content)));
    }

    #[test]
    fn only_what_certainly_had_no_effect_counts_as_failed() {
        let outcome = |status| outcome_of(Action::Write(1), &status);
        assert_eq!(outcome(Status::aborted("")), Outcome::Failed);
        assert_eq!(outcome(Status::unavailable("")), Outcome::Unknown);
        assert_eq!(outcome(Status::cancelled("Timeout expired")), Outcome::Unknown);
        assert_eq!(outcome(Status::already_exists("")), Outcome::Unknown);
    }

    #[tokio::test]
    async fn a_call_that_was_never_sent_has_failed() {
        let node = ManagerClient::new(Path::new("/nonexistent/weft.sock"));
        let reported = node.act(1, Action::Write(1), "").await;
        assert_eq!(reported.outcome, Outcome::Failed);
    }
}

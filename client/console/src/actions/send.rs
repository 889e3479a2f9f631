//! Sends the request of a change, and says which outcome is to be waited for.

use crate::actions::caller::Caller;
use crate::actions::outcome::Outcome;
use tonic::Status;
use weft_client::convergence::Intent;
use weft_client::{Client, RequestError, service_change};
use weft_proto::object::{Node, Service};
use weft_proto::spec::Image;
use weft_proto::wire;
use weft_proto::wire::check_change_request::Change as Request;

/// The object before the change, where the outcome depends on it.
pub(super) enum Basis {
    None,
    Service(Box<wire::Service>),
    /// The request pauses it; then its volumes move, and it is drained.
    NodeToEmpty(Box<Node>),
}

impl Basis {
    fn service(self) -> wire::Service {
        if let Basis::Service(service) = self { *service } else { wire::Service::default() }
    }
}

/// A change that the manager has accepted.
pub(super) struct Sent {
    pub(super) outcome: Outcome,
    pub(super) notes: Vec<String>,
}

pub(super) async fn send(
    caller: &Caller,
    request: Request,
    seen: Option<&wire::SeenVersion>,
    basis: Basis,
) -> Result<Sent, RequestError> {
    let client = &caller.client;
    macro_rules! call {
        ($method:ident, $request:ident) => {{
            $request.request_id = caller.request_id();
            let sent = client.retry(|mut control| {
                let request = weft_proto::seen::request($request.clone(), seen);
                async move { control.$method(request).await }
            });
            sent.await?
        }};
    }
    let (outcome, notes) = match request {
        Request::UpdateService(mut it) => updated(basis.service(), call!(update_service, it)),
        Request::RollbackService(mut it) => {
            let response = call!(rollback_service, it);
            let intent = Intent::update_of_listed(basis.service());
            (Outcome::service(response.service, intent, false), response.warnings)
        }
        Request::StopService(mut it) => {
            (Outcome::service(call!(stop_service, it).service, Intent::Stop, false), Vec::new())
        }
        Request::StartService(mut it) => {
            (Outcome::service(call!(start_service, it).service, Intent::Run, false), Vec::new())
        }
        Request::RemoveService(mut it) => {
            // Afterwards, its tasks can only be listed by node.
            let nodes = nodes_of(client, &it.target).await?;
            let service = Box::new(basis.service());
            (Outcome::Removal { service, nodes }, call!(remove_service, it).warnings)
        }
        Request::RollbackStack(mut it) => {
            let response = call!(rollback_stack, it);
            (Outcome::Release { stack: it.stack, number: response.number }, response.warnings)
        }
        Request::UpdateNode(mut it) => {
            let notes = call!(update_node, it).notes;
            match basis {
                Basis::NodeToEmpty(node) => (Outcome::Moves(node), notes),
                _ if it.availability() == wire::Availability::Drain => {
                    (Outcome::Drain(it.target), notes)
                }
                Basis::None | Basis::Service(_) => (Outcome::Known, notes),
            }
        }
        Request::UpdateSecret(mut it) => (Outcome::data(call!(update_secret, it)), Vec::new()),
        Request::UpdateConfig(mut it) => (Outcome::data(call!(update_config, it)), Vec::new()),
        Request::RemoveSecret(mut it) => done(call!(remove_secret, it)),
        Request::RemoveConfig(mut it) => done(call!(remove_config, it)),
        Request::StartVolumeJob(mut it) => {
            let job = call!(start_volume_job, it).job.unwrap_or_default();
            (Outcome::Job(Box::new(job)), Vec::new())
        }
        Request::RemoveVolume(mut it) => (Outcome::Known, call!(remove_volume, it).notes),
        // Not retried: it has no request ID.
        Request::RemoveImage(it) => done(client.control().remove_image(it).await?),
        Request::MuteProblem(mut it) => done(call!(mute_problem, it)),
        Request::Access(_) => return Err(Status::invalid_argument("a shell needs a stream").into()),
    };
    Ok(Sent { outcome, notes })
}

/// For a response that is the outcome, and has nothing to tell.
fn done<T>(_response: T) -> (Outcome, Vec<String>) {
    (Outcome::Known, Vec::new())
}

/// Returns the IDs of the nodes that have tasks of a service.
async fn nodes_of(client: &Client, service: &str) -> Result<Vec<String>, RequestError> {
    let request =
        wire::ListTasksRequest { service: service.to_owned(), ..wire::ListTasksRequest::all() };
    let listed = client.control().list_tasks(request).await?.into_inner();
    Ok(listed.nodes.into_iter().map(|node| node.id).collect())
}

/// Adds notes on a new image to the manager's warnings.
fn updated(old: wire::Service, response: wire::UpdateServiceResponse) -> (Outcome, Vec<String>) {
    let new = response.service.unwrap_or_default();
    let is_forced = forced_updates(&old) != forced_updates(&new);
    let intent = Intent::update_of_listed(old.clone());
    let (before, after) = (image_of(old), image_of(new.clone()));
    let mut notes = response.warnings;
    let on_image =
        service_change::image_notes(after.as_ref(), before.as_ref(), response.image_refused);
    notes.extend(on_image);
    (Outcome::service(Some(new), intent, is_forced), notes)
}

fn forced_updates(service: &wire::Service) -> Option<u64> {
    Some(service.spec.as_ref()?.task.as_ref()?.force_update)
}

fn image_of(service: wire::Service) -> Option<Image> {
    let service = Service::try_from(service).ok()?;
    service.spec.task.image.clone()
}

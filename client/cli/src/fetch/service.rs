//! Fetches services and tasks from a manager.

use crate::render::route_contexts::RouteContexts;
use crate::render::service::Counts;
use crate::render::task;
use crate::render::task::{NodeNames, TaskRow};
use weft_client::in_use::InUse;
use weft_client::{Client, Control, RequestError};
use weft_proto::migrate::Migration;
use weft_proto::object::{Node, Service, Task};
use weft_proto::wire;

/// Fetches a service, or all with an empty target, with its task counts.
pub(crate) async fn services(
    client: &Client,
    target: &str,
) -> anyhow::Result<Vec<(Service, Counts)>> {
    Ok(services_and_routes(client, target).await?.0)
}

/// Like [`services`], with the contexts of their route labels.
pub(crate) async fn services_and_routes(
    client: &Client,
    target: &str,
) -> anyhow::Result<(Vec<(Service, Counts)>, RouteContexts)> {
    let response = list(client, target).await?;
    let contexts = RouteContexts::of(&response);
    Ok((with_counts(response.services)?, contexts))
}

/// Like [`services`], with what their tasks use.
pub(crate) async fn services_in_use(
    client: &Client,
    target: &str,
) -> anyhow::Result<Vec<(Service, Counts, InUse)>> {
    let listings = list(client, target).await?.services;
    let in_use: Vec<InUse> = listings.iter().map(InUse::of).collect();
    let services = with_counts(listings)?.into_iter().zip(in_use);
    Ok(services.map(|((service, counts), in_use)| (service, counts, in_use)).collect())
}

/// What a deployment finds before it starts.
#[derive(Debug, Default)]
pub(crate) struct Deployed {
    /// The services of all stacks that the user sees, ordered by name.
    pub(crate) services: Vec<(Service, Counts)>,
    /// `None` once the services have all of their kept labels.
    pub(crate) migration: Option<Migration>,
    /// The user is limited to a stack.
    pub(crate) is_limited: bool,
}

impl Deployed {
    /// Returns the service of a stack with this name in the cluster.
    pub(crate) fn service(&self, stack: &str, name: &str) -> Option<&(Service, Counts)> {
        let found = find_service(&self.services, name);
        found.filter(|(service, _)| weft_proto::spec::stack_of(&service.spec.labels) == Some(stack))
    }
}

/// Finds a service among those of [`Deployed`], which are ordered by name.
pub(crate) fn find_service<'a>(
    services: &'a [(Service, Counts)],
    name: &str,
) -> Option<&'a (Service, Counts)> {
    let at = services.binary_search_by(|(service, _)| service.spec.name.as_str().cmp(name));
    services.get(at.ok()?)
}

pub(crate) async fn deployed(client: &Client) -> anyhow::Result<Deployed> {
    read_deployed(list(client, "").await?)
}

/// Like [`deployed`], for a comparison with a stack's files. Each hidden value would pass for a change.
pub(crate) async fn deployed_with_values(client: &Client) -> anyhow::Result<Deployed> {
    let listed = list(client, "").await?;
    anyhow::ensure!(
        listed.role() != wire::UserRole::Viewer,
        "deploying stacks is not permitted for users of role viewer, and neither is a dry run, since \
         they get no values to compare the files with: ask an operator or admin"
    );
    read_deployed(listed)
}

/// Refuses secret variables before the upgrade is finalized. A manager of the previous release does not
/// know them, and would start the program with the text of a reference as its password.
pub(crate) async fn check_variables_work(
    client: &Client,
    specs: &[&wire::ServiceSpec],
) -> anyhow::Result<()> {
    let has_variables = specs
        .iter()
        .any(|spec| spec.task.iter().flat_map(|task| &task.files).any(|file| file.variable));
    if has_variables {
        anyhow::ensure!(
            Migration::of_listing(&list(client, "").await?).is_none(),
            "secret variables cannot be used until the cluster's upgrade is finalized, since nodes of \
             the previous release do not know them: upgrade all nodes, with \"weft node upgrade\""
        );
    }
    Ok(())
}

fn read_deployed(listed: wire::ListServicesResponse) -> anyhow::Result<Deployed> {
    let (migration, is_limited) = (Migration::of_listing(&listed), !listed.stack.is_empty());
    let mut services = with_counts(listed.services)?;
    services.sort_by(|(one, _), (other, _)| one.spec.name.as_str().cmp(other.spec.name.as_str()));
    Ok(Deployed { services, migration, is_limited })
}

async fn list(client: &Client, target: &str) -> Result<wire::ListServicesResponse, RequestError> {
    let request =
        wire::ListServicesRequest { target: target.to_owned(), read: client.read_options() };
    let response = client.read(&request, Control::list_services).await?;
    client.report_revision(response.shown.as_ref());
    Ok(response)
}

fn with_counts(listings: Vec<wire::ServiceListing>) -> anyhow::Result<Vec<(Service, Counts)>> {
    let mut services = Vec::with_capacity(listings.len());
    for listing in listings {
        let service = Service::try_from(listing.service.unwrap_or_default())?;
        let counts = Counts {
            running: listing.running,
            wanted: listing.wanted,
            completed: listing.completed,
        };
        services.push((service, counts));
    }
    Ok(services)
}

/// Fetches a single service.
pub(crate) async fn service(client: &Client, target: &str) -> anyhow::Result<(Service, Counts)> {
    let (service, counts, _) = service_in_use(client, target).await?;
    Ok((service, counts))
}

/// Like [`service`], with what its tasks use.
pub(crate) async fn service_in_use(
    client: &Client,
    target: &str,
) -> anyhow::Result<(Service, Counts, InUse)> {
    let services = services_in_use(client, target).await?;
    services.into_iter().next().ok_or_else(|| {
        anyhow::anyhow!("there is no service {target:?}: list them with \"weft service ls\"")
    })
}

/// Fetches the tasks of a service, or of all with an empty target, with the names of nodes.
pub(crate) async fn tasks(client: &Client, target: &str) -> anyhow::Result<(Vec<Task>, NodeNames)> {
    let (tasks, nodes, _) = tasks_and_nodes(client, target).await?;
    Ok((tasks, task::names(&nodes)))
}

/// Fetches the tasks of a service as rows of a list.
pub(crate) async fn rows(client: &Client, target: &str) -> anyhow::Result<Vec<TaskRow>> {
    let (tasks, nodes, waits) = tasks_and_nodes(client, target).await?;
    let mut rows = task::rows(&tasks, &task::names(&nodes));
    task::wait(&mut rows, &waits);
    task::mark_lost(&mut rows, &nodes);
    Ok(rows)
}

type Listed = (Vec<Task>, Vec<Node>, Vec<wire::TaskWait>);

/// Fetches the tasks of a service (all tasks if `target` is empty), their nodes, and the reasons
/// why they are waiting.
pub(crate) async fn tasks_and_nodes(client: &Client, target: &str) -> anyhow::Result<Listed> {
    let request = wire::ListTasksRequest {
        service: target.to_owned(),
        read: client.read_options(),
        ..wire::ListTasksRequest::all()
    };
    let mut response = client.read(&request, Control::list_tasks).await?;
    client.report_revision(response.shown.as_ref());
    let tasks = response.read_tasks();
    let nodes: Result<Vec<_>, _> = response.nodes.into_iter().map(Node::try_from).collect();
    Ok((tasks?, nodes?, response.waits))
}

//! Fetches networks.

use weft_client::{Client, Control};
use weft_proto::object::Network;
use weft_proto::wire;

/// Fetches a network, or all with an empty target.
pub(crate) async fn networks(client: &Client, target: &str) -> anyhow::Result<Vec<Network>> {
    let request =
        wire::ListNetworksRequest { target: target.to_owned(), read: client.read_options() };
    let response = client.read(&request, Control::list_networks).await?;
    client.report_revision(response.shown.as_ref());
    let networks = response.networks;
    let networks: Result<_, _> = networks.into_iter().map(Network::try_from).collect();
    Ok(networks?)
}

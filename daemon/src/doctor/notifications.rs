//! Checks that the receivers of notifications get their messages.

use std::time::Duration;
use tokio::time::timeout;
use weft_client::Client;
use weft_proto::finding::Finding;
use weft_proto::wire;

/// Receivers are only listed while there is a leader, and the other checks must not wait for one.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn evaluate(receivers: &[wire::ReceiverListing]) -> Vec<Finding> {
    let failing = receivers.iter().filter(|receiver| !receiver.error.is_empty());
    let warning = |wire::ReceiverListing { name, error, .. }: &wire::ReceiverListing| {
        let says = format!("receiver {name} gets no messages: {error}");
        Finding::warning("notifications", says, format!("weft notify test {name}"))
    };
    failing.map(warning).collect()
}

/// Queries the local daemon. A worker has no list.
pub(super) async fn observe(client: &Client) -> Vec<wire::ReceiverListing> {
    let mut control = client.control();
    let listed = timeout(LIST_TIMEOUT, control.list_receivers(wire::ListReceiversRequest {})).await;
    let listed = listed.ok().and_then(Result::ok);
    listed.map(|listed| listed.into_inner().receivers).unwrap_or_default()
}

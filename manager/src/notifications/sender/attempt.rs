//! Makes one attempt to deliver a message.

use crate::http_routing::acme::{AuthorityClients, Client, Purpose};
use crate::notifications::Webhook;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use weft_proto::object::Notification;

/// Timeout of a request, including its response.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Posts a message.
///
/// # Errors
/// Why the receiver did not accept it. The text has no part of the URL, and so none of the response's
/// body, which may repeat it.
pub(crate) async fn post(
    clients: &Arc<dyn AuthorityClients>,
    webhook: &Webhook,
    message: &Notification,
) -> Result<(), String> {
    let request = webhook.request(message).map_err(|error| error.to_string())?;
    let client = Client::new(clients, Purpose::Webhook, None).await?;
    let status = timeout(TIMEOUT, client.send(request))
        .await
        .map_err(|_| format!("no response within {} s", TIMEOUT.as_secs()))?
        .map_err(|error| webhook.redact(&error))?
        .status();
    match status.as_u16() {
        200..=299 => Ok(()),
        300..=399 => Err(format!("status {status}; redirects are not followed: use the final URL")),
        400 | 415 | 422 => Err(format!("status {status}: check the receiver's format")),
        401 | 403 | 404 | 410 => Err(format!("status {status}: check the receiver's URL")),
        _ => Err(format!("status {status}")),
    }
}

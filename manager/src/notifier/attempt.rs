//! Makes one attempt to deliver a message.

use crate::acme::http_client::{AuthorityClients, Client, Purpose};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use weft_core::notifications::{Destination, Failure, Message, response};
use weft_proto::object::MessageFormat;
use weft_proto::time::Timestamp;

/// Timeout of a request, including its response.
const HTTP_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of an email. Servers delay their greeting by some seconds to deter spam.
const SMTP_TIMEOUT: Duration = Duration::from_secs(25);

/// Sends a message.
pub(crate) async fn send(
    clients: &Arc<dyn AuthorityClients>,
    destination: &Destination,
    message: &Message,
    now: Timestamp,
) -> Result<(), Failure> {
    // Also for email: it fails on a manager that may contact nobody, or trusts no CA.
    let client = Client::new(clients, Purpose::Webhook, None).await?;
    let silent = |limit: Duration| format!("no response within {} s", limit.as_secs());
    if destination.format == MessageFormat::Email {
        let hint = "check the port, which the provider may block, and use smtps:// for port 465";
        let sent =
            timeout(SMTP_TIMEOUT, Box::pin(super::smtp::send(destination, message, now))).await;
        return sent.map_err(|_| format!("{}: {hint}", silent(SMTP_TIMEOUT)))?;
    }
    let request = destination.request(message).map_err(|error| error.to_string())?;
    let response = timeout(HTTP_TIMEOUT, client.send(request))
        .await
        .map_err(|_| silent(HTTP_TIMEOUT))?
        .map_err(|error| destination.redact(&error))?;
    response::check(destination.format, &response, now)
}

//! Makes one attempt to deliver a message.

use crate::acme::http_client::{AuthorityClients, Client, Purpose};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{AsyncSmtpTransport, AsyncTransport, Tokio1Executor};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use weft_core::notifications::email::{Encryption, explain};
use weft_core::notifications::{Destination, Failure, MailServer, Message, response};
use weft_proto::object::{MessageFormat, NotificationStatus};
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
        let sent = timeout(SMTP_TIMEOUT, Box::pin(mail(destination, message, now))).await;
        return Ok(sent.map_err(|_| format!("{}: {hint}", silent(SMTP_TIMEOUT)))??);
    }
    let request = destination.request(message).map_err(|error| error.to_string())?;
    let response = timeout(HTTP_TIMEOUT, client.send(request))
        .await
        .map_err(|_| silent(HTTP_TIMEOUT))?
        .map_err(|error| destination.redact(&error))?;
    response::check(destination.format, &response, now)
}

async fn mail(destination: &Destination, message: &Message, now: Timestamp) -> Result<(), String> {
    let server = MailServer::parse(destination.url.expose())?;
    let email = destination.email(message, now)?;
    let host = server.host.clone();
    // This reads the trusted roots from the disk.
    let tls = spawn_blocking(move || TlsParameters::new(host))
        .await
        .map_err(|error| error.to_string())?
        .map_err(|error| explain(&error))?;
    let mut transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(server.host)
        .port(server.port)
        .tls(match server.encryption {
            Encryption::Tls => Tls::Wrapper(tls),
            Encryption::StartTls => Tls::Required(tls),
            Encryption::Off => Tls::None,
        })
        // A closed mailbox must not silence the others, but a test reports it.
        .allow_partial_recipients(message.first.status != NotificationStatus::Test);
    // The default is a loopback address, which some relays refuse.
    if let Some(from) = email.envelope().from().filter(|from| from.domain().is_ascii()) {
        transport = transport.hello_name(ClientId::Domain(from.domain().to_owned()));
    }
    if let Some((user, password)) = server.login {
        transport = transport.credentials(Credentials::new(user, password.expose().to_owned()));
    }
    let transport = transport.build::<Tokio1Executor>();
    transport.send(email).await.map(drop).map_err(|error| explain(&error))
}

//! Sends an email. lettre's transport tries addresses in turn, and does not say who was refused.

use lettre::address::Envelope;
use lettre::transport::smtp::Error;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, TlsParameters};
use lettre::transport::smtp::commands::{Data, Mail, Rcpt};
use lettre::transport::smtp::extension::{ClientId, MailParameter};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use weft_core::notifications::email::{Encryption, explain};
use weft_core::notifications::{Destination, Failure, MailServer, Message};
use weft_proto::object::NotificationStatus;
use weft_proto::time::Timestamp;

/// Time for a server's greeting before its next address is tried too, and for its goodbye.
const REPLY_DELAY: Duration = Duration::from_secs(2);

pub(super) async fn send(
    destination: &Destination,
    message: &Message,
    now: Timestamp,
) -> Result<(), Failure> {
    let email = destination.email(message, now)?;
    let mut connection = connect(destination, email.envelope()).await?;
    let outcome = transact(&mut connection, &email, message).await;
    _ = timeout(REPLY_DELAY, connection.abort()).await;
    outcome
}

async fn connect(
    destination: &Destination,
    envelope: &Envelope,
) -> Result<AsyncSmtpConnection, String> {
    let server = MailServer::parse(destination.url.expose())?;
    let host = server.host.clone();
    // This reads the trusted roots from the disk.
    let tls = spawn_blocking(move || TlsParameters::new(host))
        .await
        .map_err(|error| error.to_string())?
        .map_err(|error| explain(&error))?;
    // The default is a loopback address, which some relays refuse.
    let domain = envelope.from().map(|from| from.domain()).filter(|it| it.is_ascii());
    let hello = domain.map(|it| ClientId::Domain(it.to_owned())).unwrap_or_default();
    let wrapper = (server.encryption == Encryption::Tls).then(|| tls.clone());
    let greet =
        |addr| AsyncSmtpConnection::connect_tokio1(addr, None, &hello, wrapper.clone(), None);
    let mut connection = weft_http::race(&server.host, server.port, REPLY_DELAY, greet)
        .await
        .map_err(|error| format!("{error}: check the host"))?
        .map_err(|error| explain(&error))?;
    if server.encryption == Encryption::StartTls {
        connection.starttls(tls, &hello).await.map_err(|error| explain(&error))?;
    }
    if let Some((user, password)) = server.login {
        let login = Credentials::new(user, password.expose().to_owned());
        connection.auth(DEFAULT_MECHANISMS, &login).await.map_err(|error| explain(&error))?;
    }
    Ok(connection)
}

async fn transact(
    connection: &mut AsyncSmtpConnection,
    email: &lettre::Message,
    message: &Message,
) -> Result<(), Failure> {
    let failure = |error: Error| Failure::from(explain(&error));
    let (envelope, bytes) = (email.envelope(), email.formatted());
    // Everything but addresses is encoded as ASCII.
    let options = Vec::from_iter((!bytes.is_ascii()).then_some(MailParameter::SmtpUtfEight));
    connection.command(Mail::new(envelope.from().cloned(), options)).await.map_err(failure)?;
    let (mut accepted, mut refused) = (BTreeSet::new(), Vec::new());
    for (index, to) in
        envelope.to().iter().enumerate().filter(|(index, _)| !message.skipped.contains(index))
    {
        match connection.command(Rcpt::new(to.clone(), Vec::new())).await {
            Ok(_) => _ = accepted.insert(index),
            Err(error) => refused.push((index, to, error)),
        }
    }
    if !accepted.is_empty() {
        connection.command(Data).await.map_err(failure)?;
        if let Err(error) = connection.message(&bytes).await {
            let Some(code) = error.status().filter(|_| error.is_permanent()) else {
                return Err(failure(error));
            };
            let mut failure =
                Failure::from(format!("SMTP status {code}: the server refuses the message"));
            failure.is_about_content = true;
            return Err(failure);
        }
    }
    // A closed mailbox is not tried again, unless nobody has the message. A test reports it.
    let is_delivered = !accepted.is_empty() || !message.skipped.is_empty();
    if is_delivered && message.first.status != NotificationStatus::Test {
        accepted.extend(
            refused.extract_if(.., |(_, _, error)| error.is_permanent()).map(|(index, ..)| index),
        );
    }
    let Some((_, to, error)) = refused.first() else { return Ok(()) };
    let mut failure = Failure::from(format!("{to}: {}", explain(error)));
    failure.finished = accepted;
    Err(failure)
}

//! Parses the URLs of mail servers, and writes messages as emails.

use crate::notifications::escape::line;
use crate::notifications::message::plain;
use crate::notifications::{Destination, Message};
use http::uri::Authority;
use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp;
use lettre::transport::smtp::{SMTP_PORT, SUBMISSION_PORT, SUBMISSIONS_PORT};
use percent_encoding::percent_decode_str;
use std::error::Error;
use std::time::UNIX_EPOCH;
use weft_proto::SecretText;
use weft_proto::time::Timestamp;

/// Limit of a text in bytes, which every server takes (RFC 5321, 4.5.3.1.7).
const TEXT_MAX: usize = 64_000;
/// Maximum length of an address with its name, in bytes.
const MAX_MAILBOX: usize = 320;

/// How the connection to a mail server is protected. None falls back to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names describe the variants")]
pub enum Encryption {
    Tls,
    StartTls,
    Off,
}

/// A server that takes emails.
#[derive(Debug)]
pub struct MailServer {
    /// Name or address of the server.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// How the connection is encrypted.
    pub encryption: Encryption,
    /// User name and password.
    pub login: Option<(String, SecretText)>,
}

impl MailServer {
    /// Unlike in the URLs of lettre, `smtp://` requires STARTTLS, and a password may have `/` or `#`.
    pub fn parse(url: &str) -> Result<MailServer, &'static str> {
        let expected = "expected smtp://[USER:PASSWORD@]HOST[:PORT] for STARTTLS, the same with \
                        smtps:// for TLS, or smtp://HOST[:PORT]?tls=off";
        let (scheme, rest) = url.split_once("://").ok_or(expected)?;
        let (login, rest) =
            rest.rsplit_once('@').map_or((None, rest), |(login, rest)| (Some(login), rest));
        let (address, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (encryption, usual_port) = match (scheme, query) {
            ("smtps", "") => (Encryption::Tls, SUBMISSIONS_PORT),
            ("smtp", "") => (Encryption::StartTls, SUBMISSION_PORT),
            ("smtp", "tls=off") if login.is_none() => (Encryption::Off, SMTP_PORT),
            ("smtp", "tls=off") => return Err("has a password, which is only sent over TLS"),
            _ => return Err(expected),
        };
        let address: Authority = address.trim_end_matches('/').parse().ok().ok_or(expected)?;
        let host = address.host();
        let port = if address.as_str() == host { Some(usual_port) } else { address.port_u16() };
        Ok(MailServer {
            host: host.trim_matches(['[', ']']).to_owned(),
            port: port.filter(|port| *port != 0 && !host.is_empty()).ok_or(expected)?,
            encryption,
            login: login.map(|login| parse_login(login).ok_or(expected)).transpose()?,
        })
    }

    /// Returns the user name of the login.
    pub fn user(self) -> Option<String> {
        self.login.map(|(user, _)| user)
    }
}

fn parse_login(text: &str) -> Option<(String, SecretText)> {
    let decode = |part: &str| {
        Some(percent_decode_str(part).decode_utf8().ok()?.into_owned()).filter(|it| !it.is_empty())
    };
    let (user, password) = text.split_once(':')?;
    Some((decode(user)?, decode(password)?.into()))
}

/// Checks for `ADDRESS` or `NAME <ADDRESS>`.
pub fn is_mailbox(text: &str) -> bool {
    text.len() <= MAX_MAILBOX && !text.contains(char::is_control) && text.parse::<Mailbox>().is_ok()
}

impl Destination {
    /// Builds the email that delivers a message.
    pub fn email(&self, message: &Message, now: Timestamp) -> Result<lettre::Message, String> {
        let mailbox = |text: &str| text.parse::<Mailbox>().map_err(|error| error.to_string());
        let from = mailbox(self.options.from.as_deref().unwrap_or_default())?;
        let text = message.text(TEXT_MAX, plain);
        // Mailboxes drop a second email with the same ID, so a group that has grown gets another.
        let id = format!("<{}.{}@{}>", message.first.id, message.others.len(), from.email.domain());
        // Suppresses out-of-office replies (RFC 3834).
        let automatic = HeaderName::new_from_ascii_str("Auto-Submitted");
        let mut email = lettre::Message::builder()
            .from(from)
            .subject(text.title.clone())
            .date(UNIX_EPOCH + now.since(Timestamp::default()))
            .message_id(Some(id))
            .raw_header(HeaderValue::new(automatic, "auto-generated".to_owned()))
            .raw_header(HeaderValue::new(
                HeaderName::new_from_ascii_str("MIME-Version"),
                "1.0".to_owned(),
            ))
            .header(ContentType::TEXT_PLAIN);
        for to in &self.options.to {
            email = email.to(mailbox(to)?);
        }
        email.body(text.body()).map_err(|error| error.to_string())
    }
}

/// Describes an error without the server's own words, which may repeat the login.
pub fn explain(error: &smtp::Error) -> String {
    let Some(code) = error.status() else {
        if error.is_response() {
            return "the response is not SMTP: check the port, and try smtps://".to_owned();
        }
        let causes = std::iter::successors(Some(error as &dyn Error), |&error| error.source());
        let cause = line(&causes.last().map(ToString::to_string).unwrap_or_default());
        return format!(
            "{cause}: check the host and port, and whether it needs smtp:// or smtps://"
        );
    };
    let hint = match u16::from(code) {
        530 | 534 | 535 | 538 => ": check the user name and password in the URL",
        501 | 550..=555 => ": check --from and --to, and that the server relays for them",
        _ => "",
    };
    format!("SMTP status {code}{hint}")
}

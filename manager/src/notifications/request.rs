//! Checks the URLs of receivers, and builds the request of a message in each format.

use crate::notifications::escape::{escape, line};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, SecondsFormat};
use http::header::CONTENT_TYPE;
use http::{Request, Uri};
use serde_json::{Value, json};
use weft_proto::object::{MessageFormat, Notification, NotificationStatus, SecretOrConfig};
use weft_proto::{ClusterId, SecretText};

/// Maximum length of a URL, in bytes.
const MAX_URL: usize = 2_048;
/// Limits of the services, in bytes: those of Slack and Discord count characters, which are fewer.
const SLACK_MAX: usize = 4_000;
const DISCORD_MAX: usize = 2_000;
const NTFY_MAX: usize = 4_096;
/// Discord's flag that suppresses the previews of links.
const SUPPRESS_EMBEDS: u32 = 1 << 2;

/// Checks a URL, and returns the format that its host is known to expect.
///
/// # Errors
/// What is wrong with it, without any part of it.
pub(crate) fn check_url(url: &str) -> Result<MessageFormat, &'static str> {
    let expected = "expected https://HOST/PATH or http://HOST/PATH, without spaces";
    if url.len() > MAX_URL {
        return Err("is longer than 2048 bytes");
    }
    let uri: Uri = url.parse().ok().ok_or(expected)?;
    let authority = uri.authority().ok_or(expected)?;
    let host = authority.host();
    if !matches!(uri.scheme_str(), Some("http" | "https")) || host.is_empty() {
        return Err(expected);
    }
    if authority.as_str().contains('@') {
        return Err("has a user name, which is not supported: put a token in its path or query");
    }
    if authority.as_str() != host && authority.port_u16().is_none() {
        return Err("has an invalid port: expected 1 to 65535");
    }
    Ok(match host.to_ascii_lowercase().as_str() {
        "hooks.slack.com" => MessageFormat::Slack,
        "discord.com" | "discordapp.com" => MessageFormat::Discord,
        "ntfy.sh" => MessageFormat::Ntfy,
        _ => MessageFormat::Json,
    })
}

/// Where and how the messages of a receiver are sent.
#[derive(Clone, Debug)]
pub(crate) struct Webhook {
    url: SecretText,
    format: MessageFormat,
    cluster: ClusterId,
}

impl Webhook {
    /// Returns `None` unless the secret is that of a receiver.
    pub(crate) fn of(secret: &SecretOrConfig, cluster: ClusterId) -> Option<Webhook> {
        let format = secret.receiver.as_ref()?.format;
        let url = str::from_utf8(secret.data()?.bytes()).ok()?;
        Some(Webhook { url: url.into(), format, cluster })
    }

    /// Builds the request that delivers a message.
    pub(crate) fn request(&self, message: &Notification) -> Result<Request<Vec<u8>>, http::Error> {
        let (title, since) = match message.status {
            NotificationStatus::Problem => (message.title.clone(), "since"),
            NotificationStatus::Resolved => (format!("Resolved: {}", message.title), "over since"),
            NotificationStatus::Test | NotificationStatus::Heartbeat => {
                (message.title.clone(), "at")
            }
        };
        let time = DateTime::from_timestamp_millis(message.at.as_millis()).unwrap_or_default();
        let time = time.to_rfc3339_opts(SecondsFormat::Secs, true);
        // A message may arrive late, and several clusters may share a channel.
        let footer = format!("Weft cluster {}, {since} {time}", self.cluster.short());
        let details = format!("{}\n{footer}", message.text);
        let details = details.trim_start();

        let request = Request::post(self.url.expose());
        let body: Value = match self.format {
            MessageFormat::Json => json!({
                "id": message.id,
                "status": message.status.to_string(),
                "cause": message.key.split('/').next(),
                "key": message.key,
                "title": title,
                "text": message.text,
                "time": time,
                "cluster": self.cluster.as_str(),
            }),
            MessageFormat::Slack => json!({
                "text": escape(&format!("{title}\n{details}"), SLACK_MAX, slack),
                "mrkdwn": false,
                "unfurl_links": false,
                "unfurl_media": false,
            }),
            MessageFormat::Discord => json!({
                "content": escape(&format!("{title}\n{details}"), DISCORD_MAX, discord),
                "allowed_mentions": { "parse": [] },
                "flags": SUPPRESS_EMBEDS,
            }),
            MessageFormat::Ntfy => {
                let is_problem = message.status == NotificationStatus::Problem;
                return request
                    .header(CONTENT_TYPE, "text/plain; charset=utf-8")
                    .header("x-title", header_text(&title))
                    .header("x-priority", if is_problem { "high" } else { "default" })
                    .body(escape(details, NTFY_MAX, |c, out| out.push(c)).into_bytes());
            }
        };
        request.header(CONTENT_TYPE, "application/json").body(body.to_string().into_bytes())
    }

    /// Removes the host from an error of the connection. At some services, it is the secret.
    pub(crate) fn redact(&self, error: &str) -> String {
        let uri = self.url.expose().parse::<Uri>().unwrap_or_default();
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        // Whole words only: a host may be called "n".
        let is_in_name = |c: char| c.is_ascii_alphanumeric() || c == '-';
        let mut redacted = String::new();
        let mut rest = error;
        while let Some((before, after)) = rest.split_once(host).filter(|_| !host.is_empty()) {
            let is_word = !before.ends_with(is_in_name) && !after.starts_with(is_in_name);
            redacted.push_str(before);
            redacted.push_str(if is_word { "HOST" } else { host });
            rest = after;
        }
        line(&(redacted + rest))
    }
}

/// Slack's mentions and links are in angle brackets.
fn slack(c: char, out: &mut String) {
    match c {
        '&' => out.push_str("&amp;"),
        '<' => out.push_str("&lt;"),
        '>' => out.push_str("&gt;"),
        _ => out.push(c),
    }
}

/// Discord has no plain text, but shows any punctuation after a backslash as it is.
fn discord(c: char, out: &mut String) {
    if r"\*_~`|<>#-[]()@:".contains(c) {
        out.push('\\');
    }
    out.push(c);
}

/// Encodes a header as in RFC 2047, unless it is plain and cannot be taken for an encoded one.
fn header_text(text: &str) -> String {
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) && !text.contains("=?") {
        return text.to_owned();
    }
    format!("=?UTF-8?B?{}?=", STANDARD.encode(text))
}

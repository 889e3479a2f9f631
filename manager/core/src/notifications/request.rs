//! Builds the HTTP request of a message in each format.

use crate::notifications::destination::parameter;
use crate::notifications::message::{Text, plain, time, title};
use crate::notifications::{Destination, Message};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Request;
use http::header::CONTENT_TYPE;
use serde_json::{Value, json};
use weft_proto::object::{MessageFormat, NotificationStatus};

/// Limit of a text in bytes. Slack takes 4,000 characters, Telegram and ntfy 4,096, and Teams 28 KB
/// with the card around it.
const TEXT_MAX: usize = 4_000;
const DISCORD_MAX: usize = 2_000;
/// Discord's flag that suppresses the previews of links.
const SUPPRESS_EMBEDS: u32 = 1 << 2;

impl Destination {
    /// Builds the request that delivers a message.
    pub fn request(&self, message: &Message) -> Result<Request<Vec<u8>>, http::Error> {
        let mut request = if self.options.get {
            Request::get(self.url.expose()).body(Vec::new())?
        } else {
            self.post(message)?
        };
        request.headers_mut().extend(self.headers.clone());
        Ok(request)
    }

    fn post(&self, message: &Message) -> Result<Request<Vec<u8>>, http::Error> {
        let url = self.url.expose();
        let mut request = Request::post(url);
        let body: Value = match self.format {
            // An email is never posted.
            MessageFormat::Json | MessageFormat::Email => object(message),
            MessageFormat::Slack => json!({
                "text": message.text(TEXT_MAX, slack).whole(),
                "mrkdwn": false,
                "unfurl_links": false,
                "unfurl_media": false,
            }),
            MessageFormat::Discord => {
                request = request.uri(with_wait(url));
                json!({
                    "content": message.text(DISCORD_MAX, discord).whole(),
                    "allowed_mentions": { "parse": [] },
                    "flags": SUPPRESS_EMBEDS,
                })
            }
            MessageFormat::Telegram => telegram(url, &message.text(TEXT_MAX, plain)),
            MessageFormat::Teams => teams(&message.text(TEXT_MAX, plain)),
            MessageFormat::Ntfy => {
                let text = message.text(TEXT_MAX, plain);
                let is_problem = message.first.status == NotificationStatus::Problem;
                if let Some(link) = &text.link {
                    request = request.header("x-click", link);
                }
                return request
                    .header(CONTENT_TYPE, "text/plain; charset=utf-8")
                    .header("x-title", header_text(&text.title))
                    .header("x-priority", if is_problem { "high" } else { "default" })
                    .body(text.body().into_bytes());
            }
        };
        request.header(CONTENT_TYPE, "application/json").body(body.to_string().into_bytes())
    }
}

/// Weft's own JSON. Its keys are stable.
fn object(message: &Message) -> Value {
    let first = &message.first;
    json!({
        "id": first.id,
        "status": first.status.to_string(),
        "cause": first.key.split('/').next(),
        "key": first.key,
        "severity": first.severity.map(|severity| severity.to_string()),
        "reminder": first.is_reminder,
        "title": title(first),
        "text": first.text,
        "logs": message.log_of(first),
        "url": message.link(),
        "time": time(first.at),
        "cluster": message.cluster.as_ref().map(|cluster| cluster.id.to_string()),
        "cluster_name": message.cluster_name(),
    })
}

/// Without this parameter, Discord reports success for a message that it has not saved.
fn with_wait(url: &str) -> String {
    let url = url.split('#').next().unwrap_or(url);
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let others = query.split('&').filter(|pair| !pair.is_empty() && !pair.starts_with("wait="));
    format!("{path}?{}", others.chain(["wait=true"]).collect::<Vec<_>>().join("&"))
}

/// Telegram finds mentions and commands in any text that is not preformatted.
fn telegram(url: &str, text: &Text) -> Value {
    let [title, details] = [&text.title, &text.details].map(|part| part.encode_utf16().count());
    let mut entities = vec![json!({ "type": "bold", "offset": 0, "length": title })];
    if details > 0 {
        entities.push(json!({ "type": "pre", "offset": title + 1, "length": details }));
    }
    json!({
        "chat_id": parameter(url, "chat_id"),
        "text": text.whole(),
        "entities": entities,
        "link_preview_options": { "is_disabled": true },
    })
}

/// An Adaptive Card. Unlike a `TextBlock`, a `TextRun` is not read as Markdown.
fn teams(text: &Text) -> Value {
    let block = |line: &str, weight: &str| {
        let run = json!({ "type": "TextRun", "text": line, "weight": weight });
        json!({ "type": "RichTextBlock", "inlines": [run] })
    };
    let lines = text.details.lines().filter(|line| !line.is_empty()).chain([text.footer.as_str()]);
    let mut body = vec![block(&text.title, "Bolder")];
    body.extend(lines.map(|line| block(line, "Default")));
    let open =
        |url: &String| json!({ "type": "Action.OpenUrl", "title": "Open the console", "url": url });
    let actions: Vec<Value> = text.link.iter().map(open).collect();
    json!({
        "type": "message",
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "content": { "type": "AdaptiveCard", "version": "1.2", "body": body, "actions": actions },
        }],
    })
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

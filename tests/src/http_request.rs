//! Sends HTTP requests by name to a chosen node, as clients do whose DNS leads there.

use anyhow::{Context, ensure};
use weft_rig::Host;

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpAnswer {
    /// Status code.
    pub status: u16,
    /// Status line, headers and body.
    pub text: String,
}

impl HttpAnswer {
    /// The value of a header, whose name is in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.text
            .lines()
            .filter_map(|line| line.split_once(": "))
            .find(|(key, _)| key.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.trim())
    }
}

/// Asks a node for a URL with curl and these options, whatever host the URL names.
///
/// # Errors
/// There is no answer.
pub fn http_request(
    from: &Host,
    node: &Host,
    url: &str,
    options: &[&str],
) -> anyhow::Result<HttpAnswer> {
    let to = format!("::{}:", node.addr());
    let mut words = vec!["curl", "-sS", "-i", "--max-time", "10", "--connect-to", &to];
    words.extend(options);
    words.push(url);
    let output = from.sh(&words)?;
    let at = node.name();
    ensure!(output.success(), "{url} at {at}: {}", output.stderr);
    let status = output.stdout.split_whitespace().nth(1).and_then(|code| code.parse().ok());
    Ok(HttpAnswer {
        status: status.with_context(|| format!("{url} at {at}: {:?}", output.stdout))?,
        text: output.stdout,
    })
}

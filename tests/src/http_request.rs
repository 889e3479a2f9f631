//! Sends HTTP requests for a host name to a chosen node, as if DNS resolved the name to it.

use anyhow::{Context, ensure};
use weft_rig::Host;

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpResponse {
    /// Status code.
    pub status: u16,
    /// Status line, headers and body.
    pub text: String,
}

impl HttpResponse {
    /// Returns the value of a header. `name` must be lowercase.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.text
            .lines()
            .filter_map(|line| line.split_once(": "))
            .find(|(key, _)| key.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.trim())
    }
}

/// Requests a URL from a node with curl and these options, regardless of the host in the URL.
///
/// # Errors
/// There is no response.
pub fn http_request(
    from: &Host,
    node: &Host,
    url: &str,
    options: &[&str],
) -> anyhow::Result<HttpResponse> {
    let to = format!("::{}:", node.addr());
    let mut args = vec!["curl", "-sS", "-i", "--max-time", "10", "--connect-to", &to];
    args.extend(options);
    args.push(url);
    let output = from.sh(&args)?;
    let at = node.name();
    ensure!(output.success(), "{url} at {at}: {}", output.stderr);
    let status = output.stdout.split_whitespace().nth(1).and_then(|code| code.parse().ok());
    Ok(HttpResponse {
        status: status.with_context(|| format!("{url} at {at}: {:?}", output.stdout))?,
        text: output.stdout,
    })
}

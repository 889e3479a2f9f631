//! Parses the response of `weft whoami`.

use anyhow::Context;

/// A response of `weft whoami`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Whoami {
    /// Client address without the port, as the task saw it.
    pub client: String,
    /// The task that responded.
    pub task: String,
}

impl Whoami {
    /// Parses the response body.
    pub fn parse(page: &str) -> anyhow::Result<Whoami> {
        let field = |name: &str| {
            page.lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
                .map(|value| value.trim().to_owned())
                .with_context(|| format!("no {name} in {page:?}"))
        };
        let client = field("client")?;
        let client = client.rsplit_once(':').map_or(client.as_str(), |(addr, _)| addr);
        Ok(Whoami {
            // An IPv6 address has brackets before a port.
            client: client.trim_matches(['[', ']']).to_owned(),
            task: field("task")?,
        })
    }
}

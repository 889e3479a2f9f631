//! The stack of one trial, and what its operator can see of it.

use crate::TIMEOUT;
use crate::applications::site::{Container, Site};
use anyhow::Context;
use weft_rig::poll;

/// Each stack has this many ports to publish.
pub(super) const PORTS: u16 = 20;

pub(super) struct Stack<'a> {
    pub(super) site: &'a Site,
    pub(super) name: String,
    /// `$PORT` in its files, and one more than that is `$OTHER_PORT`.
    pub(super) port: u16,
}

impl Stack<'_> {
    /// Returns the content of its `.env`.
    pub(super) fn env_file(&self) -> String {
        let (name, port) = (&self.name, self.port);
        let (other, last) = (port + 1, port + PORTS - 1);
        format!("SITE={name}.test\nPORT={port}\nOTHER_PORT={other}\nRANGE={other}-{last}")
    }

    /// Runs a subcommand of `weft stack`, and returns whether it has succeeded.
    pub(super) fn command(&self, line: &str, log: &mut String) -> bool {
        let outcome = self.site.command(&self.name, "", line);
        let succeeded = outcome.is_ok();
        *log += &format!("== {line}\n{}\n", outcome.unwrap_or_else(|error| format!("{error:#}")));
        succeeded
    }

    /// Returns the full name of one of its services.
    pub(super) fn service(&self, name: &str) -> String {
        format!("{}_{name}", self.name)
    }

    /// Returns the running containers of one of its services.
    pub(super) fn containers(&self, service: &str) -> anyhow::Result<Vec<Container<'_>>> {
        self.site.service_containers(&self.service(service))
    }

    /// Waits until a container of a service has printed a text.
    pub(super) fn wait_for_output(&self, service: &str, text: &str) -> anyhow::Result<()> {
        let has_text = |container: &Container| {
            container.engine.run(&["logs", &container.id]).is_ok_and(|it| it.contains(text))
        };
        poll::until(TIMEOUT, || self.containers(service).ok()?.iter().any(has_text).then_some(()))
            .with_context(|| format!("{service} does not print {text:?}"))
    }
}

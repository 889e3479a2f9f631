//! Logs in to machines and inspects them.

use crate::command::node::machines::facts::{self, Daemon, Facts};
use crate::command::node::machines::session::Session;
use std::path::Path;
use weft_client::ssh::Destination;

/// A machine on which the user is root.
#[derive(Debug)]
pub(crate) struct Machine {
    pub(crate) session: Session,
    pub(crate) facts: Facts,
}

impl Machine {
    /// Logs in, which may prompt on the terminal: so only one at a time.
    pub(crate) async fn open(destination: &Destination, dir: &Path) -> anyhow::Result<Machine> {
        eprintln!("{destination}: logging in");
        let session = Session::open(destination, dir).await?;
        let facts = Facts::parse(&session.run(&["sh", "-c", facts::SCRIPT], b"").await?);
        Ok(Machine { session, facts })
    }

    pub(crate) fn destination(&self) -> &Destination {
        self.session.destination()
    }

    /// Asks the daemon for its present state.
    pub(crate) async fn refresh(&mut self) -> anyhow::Result<&Daemon> {
        let daemon = self.session.weft_json(&["cluster", "info"]).await?;
        Ok(self.facts.daemon.insert(daemon))
    }
}

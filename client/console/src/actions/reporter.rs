//! Tells the page the steps of a change, as lines of JSON that end with its outcome.

use crate::error::Result;
use crate::{json, stream};
use axum::response::Response;
use futures::stream::unfold;
use serde::Serialize;
use tokio::sync::watch;
use weft_client::convergence::{Observer, Progress};

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Line {
    Running { step: String, done: u64, total: u64, notes: Vec<String> },
    Succeeded { notes: Vec<String> },
    Failed { error: String, notes: Vec<String> },
}

/// Sends the latest step. A slow page skips steps, and delays nothing.
pub(super) struct Reporter {
    latest: watch::Sender<Line>,
    /// The warnings and notes that the command would print.
    pub(super) notes: Vec<String>,
}

impl Reporter {
    pub(super) fn open(notes: Vec<String>) -> (Reporter, Response) {
        let unsent = Line::Running { step: String::new(), done: 0, total: 0, notes: Vec::new() };
        let (latest, receiver) = watch::channel(unsent);
        let lines = unfold(receiver, |mut receiver| async move {
            receiver.changed().await.ok()?;
            let line = json::line(&*receiver.borrow_and_update());
            Some((line, receiver))
        });
        (Reporter { latest, notes }, stream::body(lines))
    }

    pub(super) fn say(&self, step: String) {
        self.advance(step, 0, 0);
    }

    pub(super) fn advance(&self, step: String, done: u64, total: u64) {
        self.latest.send_replace(Line::Running { step, done, total, notes: self.notes.clone() });
    }

    pub(super) fn finish(self, outcome: Result<()>) {
        let Reporter { latest, notes } = self;
        latest.send_replace(match outcome {
            Ok(()) => Line::Succeeded { notes },
            Err(error) => Line::Failed { error: error.message, notes },
        });
    }
}

impl Observer for Reporter {
    fn show(&mut self, progress: &Progress) {
        self.advance(progress.line(), progress.done.len() as u64, progress.total as u64);
    }

    fn show_error(&mut self, reason: &str) {
        self.say(format!("{reason}; trying again"));
    }
}

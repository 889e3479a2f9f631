//! Queries the managers for the images that services may still need, since a node does not know
//! what a rollback would start.

use crate::engine::ClusterImages;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// Timeout for the response. Without one, all images are kept.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// A query about images that no task on this node uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImageQuestion {
    /// Sequence number; 0 before the first query.
    pub number: u64,
    /// Names of the images.
    pub images: BTreeSet<String>,
}

/// The response to an [`ImageQuestion`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImageAnswer {
    /// Sequence number of the query.
    pub number: u64,
    /// Images that must be kept.
    pub needed: BTreeSet<String>,
}

/// Connects the runtime to the managers, through the agent.
#[derive(Clone, Debug, Default)]
pub struct ImageLink {
    /// The latest query.
    pub question: watch::Sender<ImageQuestion>,
    /// The latest response.
    pub answer: watch::Sender<ImageAnswer>,
    /// The images that the managers store; `None` while the node has no credentials.
    pub cluster: watch::Sender<Option<Arc<dyn ClusterImages>>>,
}

impl ImageLink {
    /// Returns the subset of the images that must be kept; `None` if no manager responds.
    pub(super) async fn needed(&self, images: BTreeSet<String>) -> Option<BTreeSet<String>> {
        let mut answers = self.answer.subscribe();
        let number = self.question.borrow().number + 1;
        self.question.send_replace(ImageQuestion { number, images });
        let answered = answers.wait_for(|answer| answer.number == number);
        let answer = timeout(RESPONSE_TIMEOUT, answered).await.ok()?;
        Some(answer.ok()?.needed.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_response_to_an_earlier_query_is_ignored() {
        let link = ImageLink::default();
        let images = BTreeSet::from(["a:1".to_owned()]);
        assert_eq!(link.needed(images.clone()).await, None, "nobody answers");
        link.answer.send_replace(ImageAnswer { number: 1, needed: BTreeSet::new() });
        assert_eq!(link.needed(images.clone()).await, None);
        let answers = link.answer.clone();
        let mut questions = link.question.subscribe();
        tokio::spawn(async move {
            questions.changed().await.unwrap();
            let requested = questions.borrow().clone();
            answers
                .send_replace(ImageAnswer { number: requested.number, needed: requested.images });
        });
        assert_eq!(link.needed(images.clone()).await, Some(images));
    }
}

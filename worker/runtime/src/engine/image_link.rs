//! Asks the managers which images services may still need: a node does not know what a rollback would start.

use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// Time for an answer. Without one, all images stay.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// Images that no task of this node has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImageQuestion {
    /// Number of the question; 0: none yet.
    pub number: u64,
    /// Names of the images.
    pub images: BTreeSet<String>,
}

/// Answer to an [`ImageQuestion`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImageAnswer {
    /// Number of the question.
    pub number: u64,
    /// Images that have to stay.
    pub needed: BTreeSet<String>,
}

/// Connects the agent with the garbage collection of images.
#[derive(Clone, Debug, Default)]
pub struct ImageLink {
    /// The latest question.
    pub question: watch::Sender<ImageQuestion>,
    /// The latest answer.
    pub answer: watch::Sender<ImageAnswer>,
}

impl ImageLink {
    /// Returns those of the images that have to stay; `None` if no manager answers.
    pub(super) async fn needed(&self, images: BTreeSet<String>) -> Option<BTreeSet<String>> {
        let mut answers = self.answer.subscribe();
        let number = self.question.borrow().number + 1;
        self.question.send_replace(ImageQuestion { number, images });
        let answered = answers.wait_for(|answer| answer.number == number);
        let answer = timeout(ANSWER_TIMEOUT, answered).await.ok()?;
        Some(answer.ok()?.needed.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_answer_to_an_earlier_question_does_not_count() {
        let link = ImageLink::default();
        let images = BTreeSet::from(["a:1".to_owned()]);
        assert_eq!(link.needed(images.clone()).await, None, "nobody answers");
        link.answer.send_replace(ImageAnswer { number: 1, needed: BTreeSet::new() });
        assert_eq!(link.needed(images.clone()).await, None);
        let answers = link.answer.clone();
        let mut questions = link.question.subscribe();
        tokio::spawn(async move {
            questions.changed().await.unwrap();
            let asked = questions.borrow().clone();
            answers.send_replace(ImageAnswer { number: asked.number, needed: asked.images });
        });
        assert_eq!(link.needed(images.clone()).await, Some(images));
    }
}

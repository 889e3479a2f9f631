//! Collects all that stands in the way of a deployment, so that one refusal names it, and `--force`
//! accepts nothing that its user has not been told. Pure.

use anyhow::anyhow;
use weft_client::RequestError;

/// What the managers and the nodes accept in a forced release, although no check can foresee it.
const UNFORESEEN: &str = "; that also accepts an image whose VOLUMEs get other data, and a service \
                          that listens on none of its published ports";

/// The findings of all checks so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Obstacles {
    /// What no option overcomes.
    pub(super) errors: Vec<String>,
    /// What is valid, but hardly meant.
    pub(super) mistakes: Vec<String>,
    /// The refusals of managers that `--force` would end.
    pub(super) other_data: Vec<String>,
    /// The stack's last release has failed, and its error may have advised `--force`.
    pub(super) follows_failure: bool,
}

impl Obstacles {
    /// Records the failure of a check, and returns the result of any other.
    ///
    /// # Errors
    /// A request has failed, which says nothing about the files.
    pub(super) fn record<T>(&mut self, checked: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
        match checked {
            Ok(value) => return Ok(Some(value)),
            Err(error) if error.is::<RequestError>() => return Err(error),
            Err(error) => self.errors.push(format!("{error:#}")),
        }
        Ok(None)
    }

    /// Refuses the deployment, unless there is nothing, or only what `force` accepts.
    pub(super) fn refuse(&self, force: bool) -> anyhow::Result<()> {
        let is_accepted = force || self.mistakes.is_empty() && self.other_data.is_empty();
        if self.errors.is_empty() && is_accepted { Ok(()) } else { Err(self.refusal()) }
    }

    /// Lists them all, with the advice that fits.
    pub(super) fn refusal(&self) -> anyhow::Error {
        let errors = self.errors.join("\n");
        let accepted = [self.mistakes.as_slice(), &self.other_data].concat().join("\n");
        let unforeseen = if self.concern_managers() { UNFORESEEN } else { "" };
        if errors.is_empty() {
            anyhow!(
                "{accepted}\nnothing was deployed: to deploy this anyway, use --force{unforeseen}"
            )
        } else if accepted.is_empty() {
            anyhow!("{errors}\nnothing was deployed")
        } else {
            // An error can keep a later check from running.
            anyhow!(
                "{errors}\nbesides, this looks like a mistake:\n{accepted}\nnothing was deployed: \
                 mend the errors first, and try again without --force"
            )
        }
    }

    /// Checks whether `--force` is meant for the managers. It is not if only the client's own findings
    /// can explain it.
    pub(super) fn concern_managers(&self) -> bool {
        !self.other_data.is_empty() || self.mistakes.is_empty() || self.follows_failure
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(errors: &[&str], mistakes: &[&str], other_data: &[&str]) -> Obstacles {
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
        Obstacles {
            errors: owned(errors),
            mistakes: owned(mistakes),
            other_data: owned(other_data),
            follows_failure: false,
        }
    }

    #[test]
    fn a_refusal_names_all_that_force_would_accept() {
        let both = found(&[], &["variable"], &["volume"]);
        let text = both.refuse(false).unwrap_err().to_string();
        assert!(
            text.starts_with("variable\nvolume\n") && text.contains("published ports"),
            "{text}"
        );
        assert!(both.refuse(true).is_ok() && both.concern_managers());
    }

    #[test]
    fn force_for_a_variable_does_not_reach_the_managers() {
        assert!(!found(&[], &["variable"], &[]).concern_managers());
        assert!(found(&[], &[], &[]).concern_managers());
    }

    #[test]
    fn force_answers_a_failed_release_although_a_variable_is_missing_too() {
        let again = Obstacles { follows_failure: true, ..found(&[], &["variable"], &[]) };
        assert!(again.concern_managers());
        assert!(again.refusal().to_string().contains("VOLUMEs"));
    }

    #[test]
    fn force_overcomes_no_error_and_is_not_advised_beside_one() {
        for force in [false, true] {
            let text = found(&["port"], &["variable"], &[]).refuse(force).unwrap_err().to_string();
            assert!(text.starts_with("port\n") && text.contains("\nvariable\n"), "{text}");
            assert!(text.ends_with("without --force"), "{text}");
        }
    }
}

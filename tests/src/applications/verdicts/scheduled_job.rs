//! Causes runs of the scheduled job `report`, which asks for `/begin/VERSION` and then for
//! `/end/VERSION`.

use super::remote::{Call, Remote};
use super::stack::Stack;
use anyhow::Context;

const JOB: &str = "report";

/// A run of the first version that is at work.
pub(super) struct Run {
    remote: Remote,
    call: Call,
}

impl Run {
    pub(super) fn start(stack: &Stack) -> anyhow::Result<Self> {
        let remote = Remote::listen(stack)?;
        run_now(stack)?;
        let call = remote.next_call("/begin/1")?;
        Ok(Run { remote, call })
    }

    /// Takes its server down, so that this attempt and all later ones fail.
    pub(super) fn fail(self, stack: &Stack) -> anyhow::Result<()> {
        drop(self);
        let has_failed = |states: &[&str]| states.contains(&"failed");
        stack.site.wait_for_tasks(&stack.service(JOB), has_failed).context("the run does not fail")
    }

    /// Checks that it goes on to its end, and that the next run has the second version.
    pub(super) fn finish(self, stack: &Stack) -> anyhow::Result<()> {
        let Run { remote, call } = self;
        call.answer()
            .and_then(|()| remote.next_call("/end/1")?.answer())
            .context("the run was cut short")?;
        let is_complete = |states: &[&str]| states.iter().all(|state| *state == "complete");
        stack
            .site
            .wait_for_tasks(&stack.service(JOB), is_complete)
            .context("the run does not complete")?;
        run_now(stack)?;
        remote.next_call("/begin/2").map(drop).context("the next run lacks the new version")
    }
}

fn run_now(stack: &Stack) -> anyhow::Result<()> {
    stack.site.weft(&["service", "update", "--force", "--detach", &stack.service(JOB)]).map(drop)
}

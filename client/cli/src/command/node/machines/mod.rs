//! What `weft node add` and `weft node upgrade` share: sessions on machines, facts about them, and
//! the installation of a release.

pub(super) mod facts;
#[cfg(test)]
pub(super) mod fixture;
pub(super) mod machine;
pub(super) mod progress;
pub(super) mod release;
pub(super) mod session;

use crate::interrupt::Interrupt;

/// Runs `work` until Ctrl-C, which also ends its `ssh` processes.
pub(super) async fn until_interrupted(
    work: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    Interrupt::listen()?.during("run the same command again to finish", work).await
}

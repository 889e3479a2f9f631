//! Collects failed checks, so that a run prints all its figures before it fails.

use crate::options::Options;
use anyhow::ensure;

/// The failed checks of a run.
pub(crate) struct Verdict {
    busy_machine: bool,
    failures: Vec<String>,
}

impl Verdict {
    pub(crate) fn new(options: &Options) -> Verdict {
        Verdict { busy_machine: options.busy_machine || options.quick, failures: Vec::new() }
    }

    pub(crate) fn require(&mut self, holds: bool, failure: String) {
        if !holds {
            eprintln!("FAILED: {failure}");
            self.failures.push(failure);
        }
    }

    /// For checks that other programs can make fail, by stalling the CPUs or the disk.
    pub(crate) fn require_if_quiet(&mut self, holds: bool, failure: String) {
        self.require(holds || self.busy_machine, failure);
    }

    pub(crate) fn result(&self) -> anyhow::Result<()> {
        ensure!(self.failures.is_empty(), "checks failed:\n  {}", self.failures.join("\n  "));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_machine_excuses_only_what_a_stall_can_cause() {
        for busy_machine in [false, true] {
            let mut verdict = Verdict { busy_machine, failures: Vec::new() };
            verdict.require_if_quiet(false, "an election".to_owned());
            assert_eq!(verdict.result().is_ok(), busy_machine);
            verdict.require(false, "a lost write".to_owned());
            assert!(verdict.result().is_err());
        }
    }
}

//! Checks the log that all PostgreSQL servers of a volume have appended to.

/// The line that the trial appends while the node of the server has no power.
pub(super) const POWER_CUT: &str = "power cut";

/// What a server logs when its predecessor did not shut down.
const RECOVERY: &str = "automatic recovery in progress";

/// What a log shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Summary {
    pub(super) servers: usize,
    pub(super) recoveries: usize,
}

/// Checks that each server started after its predecessor had shut down or lost its power, and that
/// only power cuts were followed by crash recovery.
pub(super) fn check(log: &str) -> Result<Summary, String> {
    let mut servers: Vec<&str> = Vec::new();
    let (mut open, mut cut, mut recoveries) = (false, false, 0);
    for line in log.lines() {
        if line == POWER_CUT {
            (open, cut) = (false, true);
        }
        // Other lines continue a statement.
        let Some((task, text)) = line.strip_prefix("task ").and_then(|it| it.split_once(' '))
        else {
            continue;
        };
        match servers.last() {
            Some(last) if *last == task => {}
            Some(last) if open || servers.contains(&task) => {
                return Err(format!("task {last} had the files open during: {line}"));
            }
            _ => {
                servers.push(task);
                open = true;
            }
        }
        if text.contains(RECOVERY) {
            recoveries += 1;
            if !cut {
                return Err(format!("crash recovery without a power cut: {line}"));
            }
        }
        cut &= !text.contains("ready to accept connections");
        open &= !text.ends_with("database system is shut down");
    }
    Ok(Summary { servers: servers.len(), recoveries })
}

#[cfg(test)]
mod tests {
    use super::*;

    const A_READY: &str = "task a LOG:  database system is ready to accept connections";
    const A_DOWN: &str = "task a LOG:  database system is shut down";
    const B_READY: &str = "task b LOG:  database system is ready to accept connections";
    const B_RECOVERS: &str = "task b LOG:  not properly shut down; automatic recovery in progress";

    fn checked(lines: &[&str]) -> Result<Summary, String> {
        check(&lines.join("\n"))
    }

    #[test]
    fn a_server_may_follow_a_shutdown_and_recover_after_a_power_cut() {
        let summary = |recoveries| Ok(Summary { servers: 2, recoveries });
        assert_eq!(checked(&[A_READY, A_DOWN, B_READY]), summary(0));
        assert_eq!(checked(&[A_READY, POWER_CUT, B_RECOVERS, B_READY]), summary(1));
    }

    #[test]
    fn a_server_that_starts_beside_another_is_found() {
        assert!(checked(&[A_READY, B_READY]).unwrap_err().contains("task a had the files open"));
        assert!(checked(&[A_READY, POWER_CUT, B_RECOVERS, A_DOWN]).is_err());
    }

    #[test]
    fn a_power_cut_excuses_only_the_next_recovery() {
        let log = [POWER_CUT, A_READY, A_DOWN, B_RECOVERS];
        assert!(checked(&log).unwrap_err().contains("without a power cut"));
    }
}

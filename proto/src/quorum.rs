//! Computes the quorum, and how many more managers may fail.

use crate::wire::ManagerMember;

/// Counts the voting managers and the reachable ones among them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Margin {
    /// Number of voting managers.
    pub voters: usize,
    /// Number of reachable voters.
    pub answering: usize,
}

impl Margin {
    /// Counts these members; learners do not count.
    pub fn of(members: &[ManagerMember]) -> Margin {
        let voters = members.iter().filter(|member| member.voter);
        Margin {
            voters: voters.clone().count(),
            answering: voters.filter(|member| member.reachable).count(),
        }
    }

    /// Returns the size of a majority.
    pub fn needed(self) -> usize {
        self.voters / 2 + 1
    }

    /// Returns how many more failures the cluster tolerates; `None` when the quorum is lost.
    pub fn spare(self) -> Option<usize> {
        self.answering.checked_sub(self.needed())
    }
}

impl std::fmt::Display for Margin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Margin { voters, answering } = self;
        let noun = if *voters == 1 { "manager" } else { "managers" };
        write!(f, "{answering}/{voters} {noun} reachable; ")?;
        match self.spare() {
            None => write!(f, "no quorum: {} are needed", self.needed()),
            Some(0) => f.write_str("the cluster tolerates no failure"),
            Some(1) => f.write_str("the cluster tolerates 1 failure"),
            Some(spare) => write!(f, "the cluster tolerates {spare} failures"),
        }
    }
}

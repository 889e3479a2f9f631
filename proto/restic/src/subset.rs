//! Chooses the parts of a repository that `restic check` reads.

use std::fmt;

/// The largest `t` that restic takes in `--read-data-subset=n/t`.
const MAX_PARTS: u16 = 256;

/// The packs whose first byte leaves a certain remainder. restic has no other way to name the packs
/// that it decrypts and checks. It is shown as restic's option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subset {
    remainder: u16,
    parts: u16,
}

impl Subset {
    /// All packs.
    pub const ALL: Subset = Subset { remainder: 0, parts: 1 };

    /// Returns one of `parts` subsets, which follow each other in a circle as `turn` grows.
    pub fn in_turn(turn: i64, parts: u8) -> Self {
        let parts = u16::from(parts.max(1));
        let remainder = u16::try_from(turn.rem_euclid(i64::from(parts))).unwrap_or(0);
        Subset { remainder, parts }
    }

    /// Checks whether it has the pack with this ID.
    pub fn has(self, pack: &str) -> bool {
        first_byte(pack) % self.parts == self.remainder
    }

    /// Returns few subsets that have all `wanted` packs, and few of the `others`. Each subset needs a
    /// start of restic, which is taken to cost as much as reading one pack.
    pub fn covering(wanted: &[&str], others: &[&str]) -> Vec<Self> {
        let (mut left, mut read, mut chosen) = (wanted.to_vec(), others.to_vec(), Vec::new());
        while let Some(byte) = left.first().copied().map(first_byte) {
            let candidates = (1..=MAX_PARTS).map(|parts| Subset { remainder: byte % parts, parts });
            let best = candidates.max_by_key(|subset| {
                let gained = subset.count(&left).cast_signed();
                (gained - subset.count(&read).cast_signed(), gained)
            });
            let best = best.unwrap_or(Self::ALL);
            read.extend(left.extract_if(.., |pack| best.has(pack)));
            chosen.push(best);
        }
        chosen
    }

    fn count(self, packs: &[&str]) -> usize {
        packs.iter().filter(|pack| self.has(pack)).count()
    }
}

fn first_byte(pack: &str) -> u16 {
    pack.get(..2).and_then(|digits| u16::from_str_radix(digits, 16).ok()).unwrap_or(0)
}

impl fmt::Display for Subset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::ALL {
            return f.write_str("--read-data");
        }
        write!(f, "--read-data-subset={}/{}", self.remainder + 1, self.parts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_new_packs_are_read_by_one_call_and_without_the_old_ones() {
        let subsets = Subset::covering(&["45aa", "c3bb"], &["00cc", "46dd", "ffee"]);
        let options: Vec<String> = subsets.iter().map(ToString::to_string).collect();
        assert_eq!(options, ["--read-data-subset=70/126"]);
    }

    #[test]
    fn every_wanted_pack_is_read_and_no_more_others_than_calls_are_saved() {
        let others = ["07", "30", "81", "c2", "fe"];
        for byte in 0..=u8::MAX {
            let pack = format!("{byte:02x}");
            let wanted = ["10", pack.as_str(), "ff"];
            let subsets = Subset::covering(&wanted, &others);
            assert!(wanted.iter().all(|pack| subsets.iter().any(|it| it.has(pack))), "{pack}");
            let read: usize = subsets.iter().map(|it| it.count(&others)).sum();
            let unavoidable = usize::from(others.contains(&pack.as_str()));
            assert!(subsets.len() + read <= wanted.len() + unavoidable, "{pack}: {subsets:?}");
        }
    }
}

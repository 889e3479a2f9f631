//! Implements the load balancing algorithms. `usable` reports whether the task at an index is
//! eligible.

/// Hashes bytes identically on every node and in every release, so that session affinity is stable.
pub(crate) fn hash(text: &[u8]) -> u64 {
    // FNV-1a followed by a finalizer, because its upper bits are poorly distributed.
    let fold = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    mix(text.iter().fold(0xcbf2_9ce4_8422_2325, fold))
}

/// The SplitMix64 finalizer: each input bit flips half of the output bits.
fn mix(mut value: u64) -> u64 {
    value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

/// Returns a task's score for a key. The highest score wins (rendezvous hashing).
pub(crate) fn score(key: u64, task: u64) -> u64 {
    mix(key ^ task)
}

/// Picks two tasks at random and returns the one with fewer active requests (power of two choices).
/// This is nearly as even as a full scan, and keeps independent threads from all picking the same
/// task.
pub(crate) fn power_of_two_choices(
    count: usize,
    random: u64,
    usable: impl Fn(usize) -> bool,
    open: impl Fn(usize) -> usize,
) -> Option<usize> {
    let place = |random: u64| usize::try_from(random >> 33).unwrap_or(0);
    let one = round_robin(count, place(random), &usable)?;
    // Skip the first pick's index, or its successor would get more than its share.
    let others = count - 1;
    let other = place(random << 31).checked_rem(others).unwrap_or(0);
    let other = other + usize::from(other >= one);
    let other = round_robin(count, other, |at| at != one && usable(at));
    Some(other.filter(|other| open(*other) < open(one)).unwrap_or(one))
}

/// Returns the first usable index at or after `from`, wrapping around. `from` may be any number.
pub(crate) fn round_robin(
    count: usize,
    from: usize,
    usable: impl Fn(usize) -> bool,
) -> Option<usize> {
    let from = from.checked_rem(count)?;
    (from..count).chain(0..from).find(|at| usable(*at))
}

/// Maps a key to a task consistently. Adding or removing a task remaps only that task's keys.
pub(crate) fn by_key(
    count: usize,
    key: u64,
    task: impl Fn(usize) -> u64,
    usable: impl Fn(usize) -> bool,
) -> Option<usize> {
    (0..count).filter(|at| usable(*at)).max_by_key(|at| score(key, task(*at)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: fn(usize) -> bool = |_| true;

    #[test]
    fn the_less_busy_task_wins_and_idle_tasks_get_equal_shares() {
        let open = |at: usize| if at == 1 { 9 } else { 0 };
        let mut chosen = [0_u32; 3];
        for request in 0..9_000_u64 {
            let random = hash(&request.to_be_bytes());
            chosen[power_of_two_choices(3, random, ALL, open).unwrap()] += 1;
        }
        assert_eq!(chosen[1], 0);
        assert!(chosen[0].abs_diff(chosen[2]) < 600, "{chosen:?}");
        assert_eq!(power_of_two_choices(3, 7, |at| at == 1, open), Some(1));
        assert_eq!(power_of_two_choices(0, 7, ALL, open), None);
    }

    #[test]
    fn round_robin_skips_unusable_tasks() {
        let turns: Vec<_> = (0..6).filter_map(|turn| round_robin(3, turn, |at| at != 1)).collect();
        assert_eq!(turns, [0, 2, 2, 0, 2, 2]);
        assert_eq!(round_robin(3, 5, |_| false), None);
    }

    #[test]
    fn a_key_keeps_its_task_when_others_are_added_or_removed() {
        let task = |at: usize| hash(format!("task {at}").as_bytes());
        let keys: Vec<u64> = (0..10_000_u32).map(|key| hash(&key.to_be_bytes())).collect();
        let choose = |key: &u64, without: usize| by_key(4, *key, task, |at| at != without).unwrap();
        let mut parts = [0_u32; 4];
        for key in &keys {
            let all = choose(key, 9);
            parts[all] += 1;
            if all != 2 {
                assert_eq!(choose(key, 2), all);
            }
        }
        assert!(parts.iter().all(|part| (2_300..2_700).contains(part)), "{parts:?}");
    }

    #[test]
    fn hashes_never_change() {
        // Otherwise clients would lose their sessions during a cluster upgrade.
        assert_eq!(format!("{:016x}", hash(b"web.1")), "3c8943e349a942b4");
    }
}

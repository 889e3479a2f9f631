//! Tests a leader in a minority partition: no stale reads, and no acknowledged writes.

use super::fixture::Fixture;
use nix::sys::signal::Signal;
use std::time::Duration;
use weft_chaos::history::{Action, Outcome};
use weft_chaos::plan::{Direction, Fault, Settle, Step, Victims};
use weft_rig::DaemonState;

#[test]
fn a_partitioned_leader_serves_neither_reads_nor_writes() -> anyhow::Result<()> {
    for direction in [Direction::Both, Direction::Outbound, Direction::Inbound] {
        let fixture = Fixture::new("alone")?;
        let old = fixture.nemesis.wait_leader()?;
        let other = (old + 1) % 3;
        fixture.nemesis.isolate(old, direction)?;
        // The others have elected a leader, so the lease of the partitioned one has expired.
        fixture.write(other, 2);
        for _ in 0..3 {
            let read = fixture.read(old);
            assert!(
                read.is_none_or(|value| value == 2),
                "{direction:?}: the partitioned leader served a stale read: {read:?}"
            );
        }
        if direction == Direction::Both {
            assert_eq!(fixture.act(old, Action::Write(3)), Outcome::Unknown);
            assert_eq!(fixture.read(old), None);
        }
        fixture.nemesis.heal_partition(old)?;
        let value = fixture.wait_read(old);
        assert!([2, 3].contains(&value), "{value}");
        fixture.end()?;
    }
    Ok(())
}

#[test]
fn a_leader_that_was_paused_beyond_its_lease_serves_no_stale_read() -> anyhow::Result<()> {
    let fixture = Fixture::new("asleep")?;
    for round in 2..6 {
        let old = fixture.nemesis.wait_leader()?;
        let DaemonState::Running(id) = fixture.cluster.managers[old].daemon() else {
            anyhow::bail!("the leader does not run");
        };
        id.signal(Signal::SIGSTOP)?;
        fixture.write((old + 1) % 3, round);
        id.signal(Signal::SIGCONT)?;
        // Immediately, while it still believes that it is the leader.
        for _ in 0..5 {
            let read = fixture.read(old);
            assert!(read.is_none_or(|value| value == round), "{read:?}");
        }
        assert_eq!(fixture.wait_read(old), round);
    }
    fixture.end()
}

#[test]
fn managers_that_all_die_at_once_come_back_with_every_acknowledged_write() -> anyhow::Result<()> {
    let mut fixture = Fixture::new("dark")?;
    for round in 2..8 {
        fixture.write(usize::try_from(round % 3)?, round);
        fixture.nemesis.apply(&Step {
            fault: Fault::Kill,
            victims: Victims::All,
            roll: round,
            outage: Duration::from_millis(20),
            stagger: Duration::from_millis(20),
            settle: Settle::Blind(Duration::ZERO),
        })?;
        assert_eq!(fixture.wait_read(usize::try_from((round + 1) % 3)?), round);
    }
    fixture.end()
}

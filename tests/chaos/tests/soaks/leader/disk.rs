//! Tests a manager whose disk is full.

use super::fixture::Fixture;
use anyhow::{Context, ensure};
use nix::mount::MsFlags;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use weft_rig::{DaemonState, Host};
use weft_tests::TIMEOUT;

/// Moves a host's state to a small file system of its own. The rig unmounts it.
fn onto_small_disk(host: &Host, size: &str) -> anyhow::Result<()> {
    let state = host.state_dir();
    let aside = state.with_extension("aside");
    std::fs::rename(&state, &aside)?;
    std::fs::create_dir(&state)?;
    let options = format!("size={size}");
    nix::mount::mount(
        Some("none"),
        &state,
        Some("tmpfs"),
        MsFlags::empty(),
        Some(options.as_str()),
    )?;
    let copied = Command::new("cp").arg("-a").arg(aside.join(".")).arg(&state).status()?;
    ensure!(copied.success(), "the state does not fit");
    std::fs::remove_dir_all(&aside)?;
    Ok(())
}

/// Fills the file system.
fn fill(dir: &Path) -> anyhow::Result<()> {
    let mut file = File::create(dir.join("full"))?;
    let block = [0; 4096];
    while file.write_all(&block).is_ok() {}
    Ok(())
}

#[test]
fn a_manager_with_a_full_disk_does_not_block_the_others_and_recovers_when_space_is_freed()
-> anyhow::Result<()> {
    for leads in [false, true] {
        let fixture = Fixture::new("full")?;
        let leader = fixture.nemesis.wait_leader()?;
        let index = if leads { leader } else { (leader + 1) % 3 };
        let host = &fixture.cluster.managers[index];
        host.stop_daemon()?;
        onto_small_disk(host, "256m")?;
        host.start_daemon()?;
        host.wait_ready(TIMEOUT)?;
        fixture.wait_read(index);
        if leads {
            // It becomes leader when no other manager can.
            let others = (0..3).filter(|n| *n != index);
            for other in others {
                fixture.cluster.managers[other].stop_daemon()?;
                fixture.cluster.managers[other].start_daemon()?;
                fixture.cluster.managers[other].wait_ready(TIMEOUT)?;
                fixture.wait_read(other);
            }
        }
        fill(&host.state_dir())?;
        let other = (index + 1) % 3;
        // Far more than the free space in a block or in a preallocated file.
        for value in 2..300 {
            fixture.write(other, value);
        }
        std::fs::remove_file(host.state_dir().join("full"))
            .context("the file that fills the disk")?;
        // It may have exited: without its log it cannot vote or acknowledge anything.
        if !matches!(host.daemon(), DaemonState::Running(_)) {
            host.kill_daemon()?;
            host.start_daemon()?;
        }
        host.wait_ready(TIMEOUT)?;
        assert_eq!(fixture.wait_read(index), 299, "leads: {leads}");
        fixture.end()?;
    }
    Ok(())
}

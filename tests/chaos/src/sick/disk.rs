//! Gives a machine a file system of its own, which can stall, slow down and fill up.

use anyhow::{Context, ensure};
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Size of the sparse file behind it.
const BYTES: u64 = 4 << 30;
/// How long a slow disk hangs each time: just below the lease of a leader.
const SLOW_WRITE: Duration = Duration::from_millis(400);
/// How long it works in between.
const SLOW_GAP: Duration = Duration::from_millis(50);

/// An ext4 file system on a loop device. The rig thaws and unmounts it.
#[derive(Clone, Debug)]
pub(super) struct Disk(PathBuf);

impl Disk {
    pub(super) fn mount(dir: &Path) -> anyhow::Result<Disk> {
        let image = dir.with_extension("ext4");
        File::create(&image)?.set_len(BYTES)?;
        fs::create_dir(dir)?;
        run(Command::new("mke2fs").args(["-q", "-t", "ext4", "-m", "0"]).arg(&image))?;
        run(Command::new("mount").args(["-o", "loop,noinit_itable"]).args([&image, dir]))?;
        Ok(Disk(dir.to_owned()))
    }

    pub(super) fn dir(&self) -> &Path {
        &self.0
    }

    /// Makes every write hang until the result is dropped.
    pub(super) fn stall(&self) -> anyhow::Result<Stalled> {
        run(Command::new("fsfreeze").arg("--freeze").arg(&self.0))?;
        Ok(Stalled(self.0.clone()))
    }

    /// Stalls it again and again until the result is dropped.
    pub(super) fn slow_down(&self) -> Slowed {
        let ((stop, stopped), disk) = (mpsc::channel(), self.clone());
        let thread = thread::spawn(move || {
            while stopped.recv_timeout(SLOW_GAP) == Err(RecvTimeoutError::Timeout) {
                let _stalled = disk.stall()?;
                thread::sleep(SLOW_WRITE);
            }
            Ok(())
        });
        Slowed { stop, thread }
    }

    /// Takes all free space.
    pub(super) fn fill(&self) -> anyhow::Result<()> {
        let filler = self.0.join("filler");
        // Both end with an error, when no space is left.
        Command::new("fallocate").args(["--length", &BYTES.to_string()]).arg(&filler).output()?;
        let mut file = File::options().append(true).open(filler)?;
        while file.write_all(&[0; 4096]).is_ok() {}
        Ok(())
    }

    pub(super) fn free(&self) -> anyhow::Result<()> {
        Ok(fs::remove_file(self.0.join("filler"))?)
    }
}

/// A disk on which writes hang.
#[derive(Debug)]
pub(super) struct Stalled(PathBuf);

impl Drop for Stalled {
    fn drop(&mut self) {
        if let Err(error) = run(Command::new("fsfreeze").arg("--unfreeze").arg(&self.0)) {
            eprintln!("{error:#}");
        }
    }
}

/// A disk that is slow.
#[derive(Debug)]
pub(super) struct Slowed {
    stop: Sender<()>,
    thread: JoinHandle<anyhow::Result<()>>,
}

impl Slowed {
    pub(super) fn end(self) -> anyhow::Result<()> {
        drop(self.stop);
        self.thread.join().ok().context("the slow disk panicked")?
    }
}

/// Replaces the contents of `to` by those of `from`, without what is mounted below that.
pub(super) fn copy_dir(from: &Path, to: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(to)?;
    run(Command::new("find").arg(to).args(["-mindepth", "1", "-delete"]))?;
    run(Command::new("cp").arg("-ax").arg(from.join(".")).arg(to))
}

/// Runs a program on the test's own machine.
pub(super) fn run(command: &mut Command) -> anyhow::Result<()> {
    let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

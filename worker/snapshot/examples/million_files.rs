//! Copies many tiny files twice, and fails if that takes too much memory. Run by
//! `make large TRIAL=files`; the argument is the number of files.
#![forbid(unsafe_code)]

use std::error::Error;
use std::io::{self, BufReader, BufWriter, Write};
use std::path::Path;
use std::time::Instant;
use std::{env, fs, thread};
use weft_snapshot::{Pass, PassStats, Source, apply, survey};

/// Limit of the resident memory of both sides together.
const MAX_MB: u64 = 200;
/// Number of files that change between the passes.
const CHANGED: usize = 100;

fn main() -> Result<(), Box<dyn Error>> {
    let files: usize = env::args().nth(1).map_or(Ok(1_000_000), |text| text.parse())?;
    // /tmp is often in memory, and has too few inodes.
    let dir = tempfile::tempdir_in("/var/tmp")?;
    let (from, to) = (dir.path().join("from"), dir.path().join("to"));
    fs::create_dir(&to)?;
    for number in 0..files {
        write(&from, number, "first")?;
    }
    let source = Source::open(&from, &dir.path().join("manifest"))?;
    copy("first pass", &source, &to)?;
    for number in 0..files.min(CHANGED) {
        write(&from, number, "second")?;
    }
    let stats = copy("second pass", &source, &to)?;
    if stats.listing != survey(&to, 0)?.listing {
        return Err("the copy differs from the source".into());
    }

    let status = fs::read_to_string("/proc/self/status")?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
    let megabytes = peak.ok_or("the kernel reports no VmHWM")?.trim().parse::<u64>()? / 1024;
    println!("{files} files: VmHWM {megabytes} MB");
    if megabytes > MAX_MB {
        return Err(format!("{megabytes} MB is more than the limit of {MAX_MB} MB").into());
    }
    Ok(())
}

/// Half of the files share one directory, whose names have to be sorted in memory.
fn write(root: &Path, number: usize, content: &str) -> io::Result<()> {
    let dir = root.join(if number.is_multiple_of(2) {
        "flat".to_owned()
    } else {
        (number / 2000).to_string()
    });
    if !dir.exists() {
        fs::create_dir_all(&dir)?;
    }
    fs::write(dir.join(format!("file-{number}")), content)
}

fn copy(name: &str, source: &Source, to: &Path) -> io::Result<PassStats> {
    let start = Instant::now();
    // Nothing writes during a pass, so every file counts as settled.
    let pass = Pass { settled_before: Some(i64::MAX), ..Pass::default() };
    let (reader, writer) = io::pipe()?;
    let stats = thread::scope(|scope| {
        let applied = scope.spawn(move || apply(&mut BufReader::new(reader), to));
        let mut out = BufWriter::new(writer);
        let sent = source.pass(&pass, &mut out, &mut |_| Ok(()));
        let flushed = out.flush();
        // Ends the stream, or the other side would wait forever after a failed pass.
        drop(out);
        let applied = applied.join().map_err(|_| io::Error::other("the receiver panicked"))?;
        match sent {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
            sent => applied.and(flushed).and(sent),
        }
    })?;
    println!("{name}: {} changes in {:.1?}", stats.changes, start.elapsed());
    Ok(stats)
}

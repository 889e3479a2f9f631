//! Copies files from and to a running task as tar archives. Needs nothing inside the task: this
//! process enters its mount namespace.

use super::setup_error::{SetupError, step};
use super::{capabilities, privileges};
use crate::shim::user_and_groups::Account;

use crate::access::Ending;
use crate::cgroup::{Cgroups, Group};
use crate::pidfd::Process;
use crate::session_helper::HelperReply;
use crate::task_dir::ProcessRecord;
use crate::{FilesRequest, LaunchOptions, fd_socket};
use nix::sched::CloneFlags;
use nix::sys::stat::Mode;
use std::fs::File;
use std::io;
use std::io::{BufReader, BufWriter, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use weft_archive::Unpack;
use weft_proto::TaskId;
use weft_proto::access::CHUNK;

/// Executes the request in the mount namespace of a process. `streams` are stdin, stdout and
/// stderr.
pub(super) fn run(
    socket: &UnixStream,
    process: ProcessRecord,
    cgroup: Option<(Cgroups, TaskId)>,
    request: &FilesRequest,
    streams: Vec<OwnedFd>,
) -> Result<Ending, SetupError> {
    if let Some((cgroups, task)) = cgroup {
        cgroups.join(Group::Task(task))?;
    }
    enter(process)?;
    let mut streams = streams.into_iter().map(File::from);
    let missing =
        || step("the request is missing its streams")(io::Error::from(io::ErrorKind::InvalidInput));
    let (input, output) = streams.next().zip(streams.next()).ok_or_else(missing)?;
    let begin = |source| {
        fd_socket::send(socket, &HelperReply::Begun(source), &[])
            .map_err(step("the daemon is gone"))
    };
    let done = match request {
        FilesRequest::Read { path, prefix } => {
            drop(input);
            let source = weft_archive::describe(Path::new(path)).map_err(step(path))?;
            begin(Some(source.clone()))?;
            let mut output = BufWriter::with_capacity(CHUNK, output);
            weft_archive::pack(Path::new(path), &source, prefix, &mut output)
                .and_then(|()| output.flush())
        }
        FilesRequest::Write { path, source, owners } => {
            let placement =
                weft_archive::place(path, weft_archive::existing(Path::new(path)), source);
            let placement = match placement {
                Ok(placement) => placement,
                Err(refused) => return Ok(failed(refused.to_string())),
            };
            begin(None)?;
            let options = Unpack { owners: *owners, special_modes: true };
            weft_archive::unpack(BufReader::with_capacity(CHUNK, input), &placement, options)
        }
    };
    Ok(match done {
        Ok(()) => Ending::default(),
        Err(error) => failed(weft_archive::explain(&error)),
    })
}

fn failed(message: String) -> Ending {
    Ending { code: 1, message }
}

/// Enters the mount namespace of a process, as root with the default capabilities of tasks.
fn enter(process: ProcessRecord) -> Result<(), SetupError> {
    let gone = || io::Error::from(io::ErrorKind::NotFound);
    let process = Process::reopen(process)
        .and_then(|found| found.ok_or_else(gone))
        .map_err(step("the task is not running"))?;
    nix::sched::setns(process.fd(), CloneFlags::CLONE_NEWNS)
        .map_err(step("cannot enter the task"))?;
    nix::unistd::chdir("/").map_err(step("cannot enter the task's root"))?;
    // Applies to directories that the archive omits. All others keep their recorded modes.
    nix::sys::stat::umask(Mode::from_bits_truncate(0o022));
    let root = Account { uid: 0, gid: 0, groups: vec![0], home: "/root".to_owned() };
    privileges::drop_to(&root, capabilities::of(&LaunchOptions::default())?)
}

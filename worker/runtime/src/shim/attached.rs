//! Gives a task that was launched for a client its standard streams, and the daemon their other ends.

use super::session::open_terminal;
use super::setup_error::{SetupError, step};
use crate::fd_socket;
use nix::unistd::{Gid, Uid, dup2_stderr, dup2_stdin, dup2_stdout, fchown};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use weft_proto::access::AttachedStreams;

/// Replaces the standard streams of this process, whose output is a socket to the daemon. It must be
/// in the task's root, so that a terminal has its name there.
pub(super) fn connect(streams: AttachedStreams, uid: Uid, gid: Gid) -> Result<(), SetupError> {
    let replace = || {
        let daemon = UnixStream::from(io::stdout().as_fd().try_clone_to_owned()?);
        let ([stdin, stdout, stderr], outside) = ends(streams)?;
        // Lets a user other than root open /dev/stdin. The caller does that for the output.
        fchown(&stdin, Some(uid), Some(gid))?;
        fd_socket::send(&daemon, &(), &outside.iter().map(AsFd::as_fd).collect::<Vec<_>>())?;
        dup2_stdin(stdin)?;
        dup2_stdout(stdout)?;
        dup2_stderr(stderr)?;
        Ok::<_, io::Error>(())
    };
    replace().map_err(step("cannot connect the task to its client"))
}

/// Returns the command's ends, and the daemon's.
fn ends(streams: AttachedStreams) -> io::Result<([OwnedFd; 3], Vec<OwnedFd>)> {
    if let Some(size) = streams.terminal {
        let (outside, inside) = open_terminal(size)?;
        return Ok(([inside.try_clone()?, inside.try_clone()?, inside], vec![outside]));
    }
    let ((stdin, input), (output, stdout), (errors, stderr)) =
        (io::pipe()?, io::pipe()?, io::pipe()?);
    let outside = vec![input.into(), output.into(), errors.into()];
    Ok(([stdin.into(), stdout.into(), stderr.into()], outside))
}

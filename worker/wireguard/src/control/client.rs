//! Implements the client of a device's control socket. Calls block, for milliseconds.

use super::{Answer, Greeting, Request, frame};
use crate::engine::Status;
use crate::spec::DeviceSpec;
use std::io;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Timeout of a request: longer than a device with thousands of peers takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Errors of the control socket.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// The process is not running or not responding.
    #[error("the tunnel's process at {} is not responding", path.display())]
    Io {
        /// The control socket.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The process is of another version, and does not know the request.
    #[error("the tunnel's process at {} does not understand this version of the program", path.display())]
    Version {
        /// The control socket.
        path: PathBuf,
    },
}

/// A connection to a device's process.
#[derive(Debug)]
pub struct Client {
    path: PathBuf,
    stream: UnixStream,
    greeting: Greeting,
}

impl Client {
    /// Connects, and reads the greeting.
    ///
    /// # Errors
    /// Fails if the process is not running or not responding.
    pub fn connect(path: &Path) -> Result<Client, ControlError> {
        let failed = |source| ControlError::Io { path: path.to_owned(), source };
        let mut stream = UnixStream::connect(path).map_err(failed)?;
        let timeout = Some(TIMEOUT);
        stream
            .set_read_timeout(timeout)
            .and_then(|()| stream.set_write_timeout(timeout))
            .map_err(failed)?;
        match answer(&mut stream).map_err(failed)? {
            Answer::Greeting(greeting) => Ok(Client { path: path.to_owned(), stream, greeting }),
            Answer::Status(_) | Answer::Unknown => {
                Err(ControlError::Version { path: path.to_owned() })
            }
        }
    }

    /// Returns the greeting.
    pub fn greeting(&self) -> Greeting {
        self.greeting
    }

    /// Sends the device's configuration, and returns its new status.
    ///
    /// # Errors
    /// Fails if the process does not respond.
    pub fn configure(&mut self, spec: &DeviceSpec) -> Result<Status, ControlError> {
        self.ask(&Request::Configure(spec.clone()))
    }

    /// Returns the device's status.
    ///
    /// # Errors
    /// Fails if the process does not respond.
    pub fn status(&mut self) -> Result<Status, ControlError> {
        self.ask(&Request::Status)
    }

    /// Stops the process and waits for it to exit.
    ///
    /// # Errors
    /// Fails if the process does not exit.
    pub fn end(mut self) -> Result<(), ControlError> {
        let ended = frame::write(&mut self.stream, &Request::End)
            .and_then(|()| frame::read(&mut self.stream));
        match ended {
            Ok(None) => Ok(()),
            // It exited before it received the request.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset
                ) =>
            {
                Ok(())
            }
            Ok(Some(_)) => Err(ControlError::Version { path: self.path }),
            Err(source) => Err(ControlError::Io { path: self.path, source }),
        }
    }

    /// Waits for the process to exit.
    ///
    /// # Errors
    /// Fails if the connection cannot be watched.
    pub fn wait_for_end(mut self) -> io::Result<()> {
        self.stream.set_read_timeout(None)?;
        while frame::read(&mut self.stream)?.is_some() {}
        Ok(())
    }

    fn ask(&mut self, request: &Request) -> Result<Status, ControlError> {
        let asked = frame::write(&mut self.stream, request);
        match asked.and_then(|()| answer(&mut self.stream)) {
            Ok(Answer::Status(status)) => Ok(status),
            Ok(Answer::Greeting(_) | Answer::Unknown) => {
                Err(ControlError::Version { path: self.path.clone() })
            }
            Err(source) => Err(ControlError::Io { path: self.path.clone(), source }),
        }
    }
}

fn answer(stream: &mut UnixStream) -> io::Result<Answer> {
    let bytes =
        frame::read(stream)?.ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))?;
    frame::parse(&bytes)
}

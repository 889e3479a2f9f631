//! Serves a device's control socket.

use super::{Answer, Greeting, Request, VERSION, frame};
use crate::device::Handle;
use std::net::SocketAddr;
use std::os::unix::net::{UnixListener, UnixStream};
use std::{io, thread};

/// Serves clients until one of them stops the device. Each has a thread of its own: a hung client
/// must not block the next daemon.
///
/// # Errors
/// Fails if connections can no longer be accepted.
pub fn serve(listener: &UnixListener, device: &Handle, listen: SocketAddr) -> io::Result<()> {
    let (ended, end) = std::sync::mpsc::channel::<io::Result<()>>();
    let (listener, device) = (listener.try_clone()?, device.clone());
    let accept = move || {
        loop {
            let stream = match listener.accept() {
                Ok((stream, _)) => stream,
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => continue,
                Err(error) => {
                    let _ = ended.send(Err(error));
                    return;
                }
            };
            let (device, ended) = (device.clone(), ended.clone());
            let serve_thread = move || {
                // A client that disconnected needs no answer.
                if serve_client(stream, &device, listen).unwrap_or(false) {
                    let _ = ended.send(Ok(()));
                }
            };
            // Without a thread the client is disconnected, and retries.
            let _ = thread::Builder::new().name("wg-control".to_owned()).spawn(serve_thread);
        }
    };
    thread::Builder::new().name("wg-accept".to_owned()).spawn(accept)?;
    end.recv().unwrap_or(Ok(()))
}

/// Serves one client. Returns true when the device is to be stopped.
fn serve_client(mut stream: UnixStream, device: &Handle, listen: SocketAddr) -> io::Result<bool> {
    let greeting = Greeting { version: VERSION, listen };
    frame::write(&mut stream, &Answer::Greeting(greeting))?;
    while let Some(bytes) = frame::read(&mut stream)? {
        let response = match frame::parse(&bytes) {
            Ok(Request::Configure(spec)) => {
                device.configure(&spec);
                Answer::Status(device.status())
            }
            Ok(Request::Status) => Answer::Status(device.status()),
            Ok(Request::End) => return Ok(true),
            Err(_) => Answer::Unknown,
        };
        frame::write(&mut stream, &response)?;
    }
    Ok(false)
}

//! Connects the engine to a TUN device and a UDP socket: one thread for each direction, and one for
//! timers. Packets keep their order in each direction.

mod fragments;
mod output;
mod udp_socket;

use crate::engine::{BUFFER, Engine, Status, TICK};
use crate::key::Secret;
use crate::spec::DeviceSpec;
use fragments::FragmentQueue;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use output::Output;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::{Arc, mpsc};
use std::time::Instant;
use std::{fmt, io, thread};
use udp_socket::UdpBatchSocket;
use weft_kernel::netlink::IfName;
use weft_kernel::netns::{Netns, NetnsError};
use weft_kernel::sysfs;
use weft_tun::Tun;

/// Length of the TUN device's queue in packets; a burst of one TCP connection is a few hundred.
const TUN_QUEUE: u32 = 4096;

/// Size of the queue of decrypted packets to the kernel, in bytes.
const KERNEL_QUEUE: i32 = 1 << 20;

/// Time to wait for a full kernel queue, in milliseconds, before packets are dropped.
const WRITE_TIMEOUT_MS: u16 = 100;

/// Number of packets read from the TUN device before the encrypted ones are sent.
const READ_BATCH: usize = 64;

/// Errors of starting a device.
#[derive(Debug, thiserror::Error)]
pub enum DeviceError {
    /// The network namespace cannot be entered.
    #[error("cannot enter the namespace for the tunnel")]
    Namespace(#[source] NetnsError),
    /// The TUN device cannot be created.
    #[error(
        "cannot create TUN device {name}: the kernel needs CONFIG_TUN, and /dev/net/tun must exist"
    )]
    Tun {
        /// The device's name.
        name: String,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The UDP socket cannot be bound.
    #[error("cannot listen on {addr}/udp")]
    Listen {
        /// The address and port.
        addr: SocketAddr,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// A thread cannot be started.
    #[error("cannot start the threads of the tunnel")]
    Thread(#[source] io::Error),
}

/// What carries a device's datagrams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Underlay {
    /// The machine's network, which has room for them.
    #[default]
    Network,
    /// Another tunnel with the same MTU, so that the largest are fragmented.
    Tunnel,
}

/// The main function of a thread, which only returns after an error.
type ThreadMain = fn(&Shared) -> io::Error;

/// A running device. It is removed when the process exits.
pub struct Device {
    shared: Arc<Shared>,
    failures: mpsc::Receiver<io::Error>,
}

impl fmt::Debug for Device {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Device").finish_non_exhaustive()
    }
}

struct Shared {
    engine: Engine,
    tun: Tun,
    datagrams: UdpBatchSocket,
}

/// Creates a TUN device in a network namespace. The device is removed when its last handle is
/// dropped.
///
/// # Errors
/// Fails if the namespace cannot be entered, or the kernel has no TUN devices.
pub fn create_tun(netns: &Netns, name: &str) -> Result<Tun, DeviceError> {
    let tun = netns
        .run_in(|| Tun::create(name, KERNEL_QUEUE))
        .map_err(DeviceError::Namespace)?
        .map_err(|source| DeviceError::Tun { name: name.to_owned(), source })?;
    if let Ok(name) = IfName::new(name) {
        // Threaded NAPI: a kernel thread receives what is written to the device, finds several
        // packets of a stream there, merges them (GRO), and passes them through VXLAN, bridge and
        // TCP as one. Kernels before 5.12 do not have it, and some containers may not set it: they
        // are slower.
        let _ = sysfs::set(netns, &name, "threaded", 1);
        let _ = sysfs::set(netns, &name, "tx_queue_len", TUN_QUEUE);
    }
    Ok(tun)
}

impl Device {
    /// Starts a device without peers: TUN device `name` in the namespace `inside`, UDP socket
    /// `listen` in the namespace of the process.
    ///
    /// # Errors
    /// Fails if a part of it cannot be created.
    pub fn start(
        inside: &Netns,
        name: &str,
        listen: SocketAddr,
        underlay: Underlay,
    ) -> Result<Device, DeviceError> {
        // A placeholder: without peers nothing is sent before the real key is configured.
        let placeholder = Secret::new(rand::random());
        let shared = Arc::new(Shared {
            engine: Engine::new(&placeholder),
            datagrams: UdpBatchSocket::bind(listen, underlay)
                .map_err(|source| DeviceError::Listen { addr: listen, source })?,
            tun: create_tun(inside, name)?,
        });
        let (tell, failures) = mpsc::channel();
        let parts: [(&str, ThreadMain); 3] =
            [("wg-out", encrypt_loop), ("wg-in", decrypt_loop), ("wg-clock", timer_loop)];
        for (name, part) in parts {
            let (shared, tell) = (Arc::clone(&shared), tell.clone());
            let work = move || {
                // The receiver is gone when the process exits.
                let _ = tell.send(part(&shared));
            };
            thread::Builder::new()
                .name(name.to_owned())
                .spawn(work)
                .map_err(DeviceError::Thread)?;
        }
        Ok(Device { shared, failures })
    }

    /// Returns a handle to configure the device.
    pub fn handle(&self) -> Handle {
        Handle(Arc::clone(&self.shared))
    }

    /// Blocks until a thread fails, such as after the TUN device was deleted.
    pub fn failed(&self) -> io::Error {
        self.failures
            .recv()
            .unwrap_or_else(|_| io::Error::other("all threads of the tunnel exited"))
    }
}

/// Configures a device, from any thread.
#[derive(Clone)]
pub struct Handle(Arc<Shared>);

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").finish_non_exhaustive()
    }
}

impl Handle {
    /// See [`Engine::configure`].
    pub fn configure(&self, spec: &DeviceSpec) {
        let shared = &*self.0;
        let mut out = Output::new(shared);
        let mut buffer = vec![0; BUFFER];
        shared.engine.configure(spec, Instant::now(), &mut buffer, &mut out);
        out.flush();
    }

    /// See [`Engine::status`].
    pub fn status(&self) -> Status {
        self.0.engine.status()
    }
}

/// Encrypts packets from the TUN device and sends them to peers.
fn encrypt_loop(shared: &Shared) -> io::Error {
    let (mut packet, mut buffer) = (vec![0; BUFFER], vec![0; BUFFER]);
    let (mut out, mut fragments) = (Output::new(shared), FragmentQueue::default());
    loop {
        if let Err(error) = wait_readable(&shared.tun) {
            return error;
        }
        let now = Instant::now();
        let mut send =
            |packet: &[u8]| shared.engine.from_tunnel(packet, now, &mut buffer, &mut out);
        for _ in 0..READ_BATCH {
            match shared.tun.receive(&mut packet) {
                Ok(length) => fragments.push(packet.get(..length).unwrap_or_default(), &mut send),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return error,
            }
        }
        fragments.flush(&mut send);
        out.flush();
    }
}

/// Decrypts packets from peers and writes them to the TUN device.
fn decrypt_loop(shared: &Shared) -> io::Error {
    let mut buffer = vec![0; BUFFER];
    let mut out = Output::new(shared);
    let mut buffers = udp_socket::ReceiveBuffers::new();
    loop {
        if let Err(error) = wait_readable(&shared.datagrams) {
            return error;
        }
        let now = Instant::now();
        let received = shared.datagrams.receive(&mut buffers, |from, datagram| {
            shared.engine.from_network(from, datagram, now, &mut buffer, &mut out);
        });
        out.flush();
        match received {
            // ICMP errors for datagrams that were sent earlier show up here too; they are not
            // failures.
            Ok(()) | Err(_) => {}
        }
    }
}

fn timer_loop(shared: &Shared) -> io::Error {
    let mut buffer = vec![0; BUFFER];
    let mut out = Output::new(shared);
    loop {
        thread::sleep(TICK);
        shared.engine.tick(Instant::now(), &mut buffer, &mut out);
        out.flush();
    }
}

/// Waits for room to write, and returns false after a timeout.
fn wait_writable(sink: &impl AsFd) -> bool {
    let mut polled = [PollFd::new(sink.as_fd(), PollFlags::POLLOUT)];
    poll(&mut polled, PollTimeout::from(WRITE_TIMEOUT_MS)).is_ok_and(|ready| ready > 0)
}

/// Waits for data to read.
fn wait_readable(source: &impl AsFd) -> io::Result<()> {
    let mut polled = [PollFd::new(source.as_fd(), PollFlags::POLLIN)];
    loop {
        match poll(&mut polled, PollTimeout::NONE) {
            Ok(_) => return Ok(()),
            Err(Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

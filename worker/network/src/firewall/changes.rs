//! Waits for changes of the machine's firewalls, without polling.

use super::{FIREWALLD, OWN_TABLE};
use rustix::fs::inotify;
use std::future::pending;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tracing::warn;
use weft_kernel::monitor::{KernelEvent, KernelObject, Monitor};
use weft_kernel::netns::Netns;
use weft_proto::error_chain::error_chain;

/// The kernel does not report changes of legacy iptables, but every command that makes one holds
/// this lock. `iptables-save` does not, so reading the rules causes no event.
const LEGACY_LOCK: (&str, &[u8]) = ("/run", b"xtables.lock");

/// Subscriptions to changes. Those that could not be opened stay silent.
#[derive(Debug)]
pub(super) struct Changes {
    nftables: Option<Monitor>,
    legacy: Option<AsyncFd<OwnedFd>>,
    /// Selects the events of nftables that count.
    concerns: fn(&KernelEvent) -> bool,
}

impl Changes {
    pub(super) fn subscribe(concerns: fn(&KernelEvent) -> bool) -> Changes {
        let nftables = Netns::current()
            .map_err(|error| error_chain(&error))
            .and_then(|host| Monitor::open(&host).map_err(|error| error_chain(&error)));
        let legacy = watch_legacy_lock().map_err(|error| error.to_string());
        for error in [nftables.as_ref().err(), legacy.as_ref().err()].into_iter().flatten() {
            warn!(error, "cannot monitor the firewall; only the periodic check restores its rules");
        }
        Changes { nftables: nftables.ok(), legacy: legacy.ok(), concerns }
    }

    /// Takes all pending events. Returns true if one of them counts.
    pub(super) fn take(&mut self) -> bool {
        let events = self.nftables.as_mut().map(Monitor::take).unwrap_or_default();
        let locked = self.legacy.as_ref().is_some_and(|legacy| lock_was_used(legacy.get_ref()));
        locked || events.iter().any(self.concerns)
    }

    /// Waits for such an event. Cancel-safe.
    pub(super) async fn next(&mut self) {
        while !self.take() {
            let nftables = async {
                match &self.nftables {
                    Some(monitor) => monitor.readable().await,
                    None => pending().await,
                }
            };
            let legacy = async {
                if let Some(legacy) = &self.legacy
                    && let Ok(mut ready) = legacy.readable().await
                {
                    // `take` reads all events afterwards.
                    return ready.clear_ready();
                }
                pending().await
            };
            tokio::select! {
                () = nftables => {}
                () = legacy => {}
            }
        }
    }
}

#[expect(
    deprecated,
    reason = "the replacement is unsafe; the descriptor is owned, so this is sound"
)]
fn watch_legacy_lock() -> io::Result<AsyncFd<OwnedFd>> {
    let fd = inotify::init(inotify::CreateFlags::CLOEXEC | inotify::CreateFlags::NONBLOCK)?;
    // The directory, since the file does not exist before its first use.
    inotify::add_watch(&fd, LEGACY_LOCK.0, inotify::WatchFlags::CLOSE)?;
    AsyncFd::with_interest(fd, Interest::READABLE)
}

fn lock_was_used(fd: &OwnedFd) -> bool {
    let mut buffer = [MaybeUninit::uninit(); 1024];
    let mut events = inotify::Reader::new(fd, &mut buffer);
    let mut used = false;
    while let Ok(event) = events.next() {
        used |= event.file_name().is_some_and(|name| name.to_bytes() == LEGACY_LOCK.1);
    }
    used
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other objects are no firewall rules")]
pub(super) fn concerns_mesh(event: &KernelEvent) -> bool {
    let (KernelEvent::Added(object) | KernelEvent::Removed(object)) = event;
    match object {
        KernelObject::Table(table) => ["filter", OWN_TABLE, FIREWALLD].contains(&table.as_str()),
        KernelObject::Chain(table, chain) | KernelObject::FilterRule(table, chain) => {
            table == OWN_TABLE || table == FIREWALLD || table == "filter" && chain == "FORWARD"
        }
        KernelObject::Unknown => true,
        _ => false,
    }
}

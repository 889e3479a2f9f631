//! Monitors many namespaces through one descriptor, so that the quiet ones cost nothing.

use super::{KernelEvent, KernelObject, MonitorError, register, subscribe_all, take_from, waits};
use crate::netns::Netns;
use netlink_sys::Socket;
use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};
use rustix::io::retry_on_intr;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::OwnedFd;
use tokio::io::unix::AsyncFd;

/// Subscriptions to namespaces, each under a key. They keep the namespaces alive.
#[derive(Debug)]
pub struct Monitors<K> {
    /// Opened with the first subscription.
    epoll: Option<AsyncFd<OwnedFd>>,
    /// The subscriptions, by the token under which epoll reports them.
    sockets: BTreeMap<u64, (K, [Socket; 2])>,
    tokens: BTreeMap<K, u64>,
    next_token: u64,
}

impl<K> Default for Monitors<K> {
    fn default() -> Self {
        Self { epoll: None, sockets: BTreeMap::new(), tokens: BTreeMap::new(), next_token: 0 }
    }
}

impl<K: Ord + Copy> Monitors<K> {
    /// Subscribes to all changes in `netns` from now on, in place of the key's earlier namespace.
    /// Needs a runtime.
    ///
    /// # Errors
    /// Fails if the namespace cannot be entered, or the kernel rejects the request.
    pub fn insert(&mut self, key: K, netns: &Netns) -> Result<(), MonitorError> {
        self.remove(&key);
        let sockets = subscribe_all(netns)?;
        self.next_token += 1;
        self.watch(&sockets, self.next_token).map_err(MonitorError::Subscribe)?;
        self.tokens.insert(key, self.next_token);
        self.sockets.insert(self.next_token, (key, sockets));
        Ok(())
    }

    fn watch(&mut self, sockets: &[Socket], token: u64) -> io::Result<()> {
        let epoll = match &mut self.epoll {
            Some(epoll) => epoll,
            none => none.insert(register(epoll::create(epoll::CreateFlags::CLOEXEC)?)?),
        };
        for socket in sockets {
            let data = epoll::EventData::new_u64(token);
            epoll::add(epoll.get_ref(), socket, data, epoll::EventFlags::IN)?;
        }
        Ok(())
    }

    /// Ends a subscription, if there is one.
    pub fn remove(&mut self, key: &K) {
        let removed = self.tokens.remove(key).and_then(|token| self.sockets.remove(&token));
        if let (Some((_, sockets)), Some(epoll)) = (removed, &self.epoll) {
            // Closing is not enough while a child that is being started has a copy.
            sockets.iter().for_each(|socket| _ = epoll::delete(epoll.get_ref(), socket));
        }
    }

    /// Takes the pending events of the namespaces that have some, without blocking. A change is
    /// reported before the system call that made it returns.
    pub fn take(&mut self) -> BTreeMap<K, Vec<KernelEvent>> {
        let Some(epoll) = &self.epoll else {
            return BTreeMap::new();
        };
        let mut ready = Vec::with_capacity(2 * self.sockets.len() + 1);
        let now = Timespec::default();
        if retry_on_intr(|| epoll::wait(epoll, spare_capacity(&mut ready), Some(&now))).is_err() {
            let lost = |key: &K| (*key, vec![KernelEvent::Removed(KernelObject::Unknown)]);
            return self.tokens.keys().map(lost).collect();
        }
        let tokens: BTreeSet<_> = ready.into_iter().map(|event| event.data.u64()).collect();
        let subscriptions = tokens.iter().filter_map(|token| self.sockets.get(token));
        subscriptions.map(|(key, [route, nft])| (*key, take_from(route, nft))).collect()
    }

    /// Waits until an event is pending. Cancel-safe.
    pub async fn readable(&self) {
        match &self.epoll {
            Some(epoll) => waits(epoll).await,
            None => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::run;
    use super::*;

    #[tokio::test]
    async fn only_the_monitored_namespaces_that_changed_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        let mut monitors = Monitors::default();
        let all = [0, 1, 2].map(|key| {
            let path = dir.path().join(key.to_string());
            let netns = Netns::create(&path).unwrap();
            Netns::delete(&path).unwrap();
            monitors.insert(key, &netns).unwrap();
            netns
        });
        monitors.remove(&2);
        for netns in &all[1..] {
            run(netns, "nft add table inet t");
        }
        monitors.readable().await;
        let added = KernelEvent::Added(KernelObject::Table("t".to_owned()));
        assert_eq!(monitors.take(), BTreeMap::from([(1, vec![added])]));
        assert_eq!(monitors.take(), BTreeMap::new());
    }
}

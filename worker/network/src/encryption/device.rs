//! Creates and configures one WireGuard device, with either backend.

use super::EncryptionError;
use super::kernel::KernelDevice;
use super::wireguard_process::WireguardProcess;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use weft_kernel::netlink::{Alias, Device, IfName, LinkKind, Netlink};
use weft_proto::object::WireguardKind;
use weft_wireguard::spec::DeviceSpec;

#[derive(Debug)]
pub(super) struct WireguardDevice {
    name: IfName,
    backend: Backend,
    /// The configuration applied last.
    applied: Option<DeviceSpec>,
}

/// The implementation of WireGuard in use.
#[derive(Debug)]
enum Backend {
    Kernel(KernelDevice),
    Process(WireguardProcess),
}

impl WireguardDevice {
    /// Prepares the device of `process` in the namespace `inside`, and removes one that the other
    /// backend has left.
    pub(super) async fn open(
        kind: WireguardKind,
        process: WireguardProcess,
        inside: &Netlink,
    ) -> Result<Self, EncryptionError> {
        let name = IfName::new(process.device())?;
        let (backend, ours) = match kind {
            WireguardKind::Kernel => {
                process.end().await?;
                (Backend::Kernel(KernelDevice::open(inside.netns())?), LinkKind::Wireguard)
            }
            WireguardKind::Userspace => (Backend::Process(process), LinkKind::Tun),
        };
        if inside.link(&name).await?.is_some_and(|link| link.kind != ours) {
            inside.delete_link(&name).await?;
        }
        Ok(Self { name, backend, applied: None })
    }

    /// Returns false if its process has exited.
    pub(super) fn is_running(&self) -> bool {
        match &self.backend {
            Backend::Kernel(_) => true,
            Backend::Process(process) => process.is_connected(),
        }
    }

    /// Returns true if the device is believed to have this configuration.
    pub(super) fn has(&self, spec: &DeviceSpec) -> bool {
        self.is_running() && self.applied.as_ref() == Some(spec)
    }

    /// Ensures that the link exists in `inside`, with its UDP socket in the namespace `under`.
    pub(super) async fn ensure_link(
        &mut self,
        under: &Netlink,
        inside: &Netlink,
        listen: SocketAddr,
        mtu: u32,
        spec: &DeviceSpec,
    ) -> Result<Device, EncryptionError> {
        let (name, alias) = (&self.name, Alias::new("encryption")?);
        match &mut self.backend {
            Backend::Kernel(kernel) => {
                if inside.link(name).await?.is_none() {
                    self.applied = None;
                }
                let device = under.ensure_wireguard(name, &alias, mtu, inside).await?;
                if self.applied.is_none() {
                    kernel.set_key_and_port(name, &spec.private_key, listen.port())?;
                }
                Ok(device)
            }
            Backend::Process(process) => {
                if process.ensure(under, inside, listen).await? {
                    self.applied = None;
                }
                Ok(inside.adopt_link(name, &alias, mtu).await?)
            }
        }
    }

    /// Configures the peers; if `stale`, without trusting what was applied. Returns those of
    /// `needed` that were to be kept, but are not there.
    pub(super) async fn configure(
        &mut self,
        spec: DeviceSpec,
        stale: bool,
        needed: &BTreeSet<IpAddr>,
    ) -> Result<Vec<IpAddr>, EncryptionError> {
        if !stale && self.has(&spec) {
            return Ok(Vec::new());
        }
        // After an error it is unknown what the device has.
        let applied = self.applied.take();
        let there = match &mut self.backend {
            Backend::Kernel(kernel) => kernel.configure(&self.name, applied.as_ref(), &spec)?,
            Backend::Process(process) => {
                let changes = applied.filter(|_| !stale).map(|it| spec.changes_since(&it));
                process.configure(changes.unwrap_or_else(|| spec.clone())).await?
            }
        };
        let absent: Vec<_> =
            spec.keep.difference(&there).filter(|it| needed.contains(it)).copied().collect();
        self.applied = absent.is_empty().then_some(spec);
        Ok(absent)
    }

    /// Returns its process, if it has one.
    pub(super) fn into_process(self) -> Option<WireguardProcess> {
        match self.backend {
            Backend::Kernel(_) => None,
            Backend::Process(process) => Some(process),
        }
    }
}

/// Removes the device of `process`, whichever backend has made it. Idempotent.
pub(super) async fn remove(
    process: WireguardProcess,
    inside: &Netlink,
) -> Result<(), EncryptionError> {
    let name = IfName::new(process.device())?;
    process.end().await?;
    Ok(inside.delete_link(&name).await?)
}

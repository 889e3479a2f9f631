//! Reads the peers of the tunnel from either WireGuard backend, for diagnosis, metrics and failure
//! detection.

use super::EncryptionError;
use super::addresses::{POOL, WG0, netns_path};
use super::encryptor::{SOCKET, device_name, process_dir};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::{Duration, SystemTime};
use weft_kernel::netlink::{IfName, LinkKind, Netlink};
use weft_kernel::netns::Netns;
use weft_kernel::wireguard::{PeerState, Wireguard};
use weft_proto::object::WireguardKind;
use weft_wireguard::control::Client;
use weft_wireguard::device::Underlay;
use weft_wireguard::engine::Traffic;

/// A peer of the tunnel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TunnelPeer {
    /// Its address in the tunnel.
    pub address: IpAddr,
    /// Where its datagrams are sent to.
    pub endpoint: Option<SocketAddr>,
    handshake: Option<Handshake>,
}

/// The last handshake, as the backend reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Handshake {
    At(SystemTime),
    Ago(Duration),
}

impl TunnelPeer {
    /// Returns the time of the last handshake; `None` if there was none.
    pub fn last_handshake(&self, now: SystemTime) -> Option<SystemTime> {
        match self.handshake? {
            Handshake::At(at) => Some(at),
            Handshake::Ago(since) => now.checked_sub(since),
        }
    }
}

/// Lists the tunnel addresses of all peers, from the tunnel below `run_dir`; empty without a
/// tunnel.
///
/// # Errors
/// Fails if the peers cannot be read.
pub async fn peers(run_dir: &Path) -> Result<BTreeSet<IpAddr>, EncryptionError> {
    let peers = tunnel_peers(run_dir).await?;
    Ok(peers.into_iter().map(|peer| peer.address).collect())
}

/// Lists all peers of the tunnel below `run_dir`; empty without a tunnel.
///
/// # Errors
/// Fails if the peers cannot be read.
pub async fn tunnel_peers(run_dir: &Path) -> Result<Vec<TunnelPeer>, EncryptionError> {
    device_peers(run_dir, Underlay::Network).await
}

/// Lists the peers of `wg0` or `wg1`.
pub(super) async fn device_peers(
    run_dir: &Path,
    underlay: Underlay,
) -> Result<Vec<TunnelPeer>, EncryptionError> {
    let path = netns_path(run_dir);
    if !Netns::exists(&path) {
        return Ok(Vec::new());
    }
    let netns = Netns::open(&path).map_err(EncryptionError::Namespace)?;
    let name = IfName::new(device_name(underlay))?;
    let Some(tunnel) = Netlink::open(&netns)?.link(&name).await?.filter(|link| link.up) else {
        return Ok(Vec::new());
    };
    if tunnel.kind == LinkKind::Wireguard {
        let known = Wireguard::open_in(&netns)?.peers(&name)?;
        let peers = known.into_iter().filter_map(|peer| {
            let handshake = peer.last_handshake.map(Handshake::At);
            Some(TunnelPeer { address: own_address(&peer)?, endpoint: peer.endpoint, handshake })
        });
        return Ok(peers.collect());
    }
    let socket = process_dir(run_dir, underlay).join(SOCKET);
    let status = tokio::task::spawn_blocking(move || Client::connect(&socket)?.status())
        .await
        .map_err(|_| EncryptionError::Lost)??;
    Ok(status
        .peers
        .iter()
        .map(|peer| TunnelPeer {
            address: peer.address,
            endpoint: Some(peer.endpoint),
            handshake: peer.since_handshake.map(Handshake::Ago),
        })
        .collect())
}

/// Returns a peer's tunnel address, as opposed to its carrier addresses.
fn own_address(peer: &PeerState) -> Option<IpAddr> {
    peer.addresses.iter().copied().find(|it| matches!(it, IpAddr::V4(ip) if POOL.contains(ip)))
}

/// Reads the traffic with each peer; `None` if the process is of a release that does not count it.
/// Blocks.
pub(super) fn traffic(
    run_dir: &Path,
    with: WireguardKind,
) -> Result<Option<BTreeMap<Ipv4Addr, Traffic>>, EncryptionError> {
    let peers: Option<Vec<(IpAddr, Traffic)>> = match with {
        WireguardKind::Kernel => {
            let path = netns_path(run_dir);
            let netns = Netns::open(&path).map_err(EncryptionError::Namespace)?;
            let known = Wireguard::open_in(&netns)?.peers(&IfName::new(WG0)?)?;
            let peers = known.iter().filter_map(|peer| {
                let traffic = Traffic { sent: peer.tx_bytes, received: peer.rx_bytes };
                Some((own_address(peer)?, traffic))
            });
            Some(peers.collect())
        }
        WireguardKind::Userspace => {
            let status =
                Client::connect(&process_dir(run_dir, Underlay::Network).join(SOCKET))?.status()?;
            status.peers.iter().map(|peer| Some((peer.address, peer.traffic?))).collect()
        }
    };
    let ipv4 = |(address, traffic)| match address {
        IpAddr::V4(address) => Some((address, traffic)),
        IpAddr::V6(_) => None,
    };
    Ok(peers.map(|peers| peers.into_iter().filter_map(ipv4).collect()))
}

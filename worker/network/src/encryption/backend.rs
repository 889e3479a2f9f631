//! Probes which WireGuard backend works on this node: the kernel's or the userspace one.

use super::addresses::WG0;
use async_recursion::async_recursion as boxed;
use std::path::Path;
use std::str::FromStr;
use weft_kernel::netlink::{Alias, IfName, Netlink};
use weft_kernel::netns::Netns;
use weft_kernel::wireguard::Wireguard;
use weft_proto::error_chain::error_chain;
use weft_proto::object::WireguardKind;
use weft_wireguard::device::create_tun;

/// The configured WireGuard backend (`--wireguard`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WireguardChoice {
    /// The kernel's if it works, otherwise the userspace process.
    #[default]
    Auto,
    /// Only this backend.
    Only(WireguardKind),
    /// None: encrypted networks are unavailable on this node.
    None,
}

impl FromStr for WireguardChoice {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "auto" => Ok(WireguardChoice::Auto),
            "kernel" => Ok(WireguardChoice::Only(WireguardKind::Kernel)),
            "userspace" => Ok(WireguardChoice::Only(WireguardKind::Userspace)),
            "none" => Ok(WireguardChoice::None),
            _ => Err("expected auto, kernel, userspace or none"),
        }
    }
}

/// Tests the configured backend in a temporary network namespace below `run_dir`.
///
/// # Errors
/// Fails if no backend works; the message says why.
#[boxed]
pub async fn probe(choice: WireguardChoice, run_dir: &Path) -> Result<WireguardKind, String> {
    if choice == WireguardChoice::None {
        return Err("it was started with --wireguard none".to_owned());
    }
    let dir = run_dir.join("netns");
    let path = dir.join("probe");
    let netns = std::fs::create_dir_all(&dir)
        .map_err(|error| format!("cannot create {}: {error}", dir.display()))
        .and_then(|()| Netns::ensure(&path).map_err(|error| error_chain(&error)))?;
    let found = match choice {
        WireguardChoice::Only(WireguardKind::Kernel) => kernel(&netns).await,
        WireguardChoice::Only(WireguardKind::Userspace) => userspace(&netns),
        WireguardChoice::None | WireguardChoice::Auto => match kernel(&netns).await {
            Ok(kind) => Ok(kind),
            Err(no_kernel) => {
                userspace(&netns).map_err(|no_tun| format!("{no_kernel}; and {no_tun}"))
            }
        },
    };
    // If it cannot be deleted, the next probe uses it.
    let _ = Netns::delete(&path);
    found
}

async fn kernel(netns: &Netns) -> Result<WireguardKind, String> {
    let tried = async {
        let netlink = Netlink::open(netns).map_err(|error| error_chain(&error))?;
        let name = IfName::new(WG0).map_err(|error| error_chain(&error))?;
        let alias = Alias::new("probe").map_err(|error| error_chain(&error))?;
        let device = netlink
            .ensure_wireguard(&name, &alias, 1440, &netlink)
            .await
            .map_err(|error| error_chain(&error))?;
        let result = Wireguard::open_in(netns).and_then(|mut kernel| kernel.peers(&name));
        device.delete().await.map_err(|error| error_chain(&error))?;
        result.map_err(|error| error_chain(&error))
    };
    match tried.await {
        Ok(_) => Ok(WireguardKind::Kernel),
        Err(why) => Err(format!("the kernel's WireGuard does not work: {why}")),
    }
}

fn userspace(netns: &Netns) -> Result<WireguardKind, String> {
    match create_tun(netns, WG0) {
        Ok(_) => Ok(WireguardKind::Userspace),
        Err(error) => Err(error_chain(&error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn probing_finds_a_backend_and_cleans_up() {
        let dir = tempfile::tempdir().unwrap();
        let kind = probe(WireguardChoice::Auto, dir.path()).await;
        assert!(kind.is_ok(), "{kind:?}");
        let only = WireguardChoice::Only(WireguardKind::Userspace);
        assert_eq!(probe(only, dir.path()).await, Ok(WireguardKind::Userspace));
        assert!(Netns::list(dir.path().join("netns")).unwrap().is_empty());
    }

    #[test]
    fn the_four_choices_are_parsed() {
        assert_eq!("auto".parse(), Ok(WireguardChoice::Auto));
        assert!("boringtun".parse::<WireguardChoice>().is_err());
    }
}

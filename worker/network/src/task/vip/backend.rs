//! Selects the load balancer for virtual IPs, IPVS or nftables, once when the daemon starts.

use std::str::FromStr;
use weft_kernel::ipvs::{Ipvs, IpvsError};
use weft_kernel::netns::Netns;
use weft_proto::object::VipBackend;

/// Operator's choice of load balancer (`--vip-backend`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VipChoice {
    /// IPVS where the kernel lets the daemon use it, nftables elsewhere.
    #[default]
    Auto,
    /// This one; an error if the kernel lacks it.
    Forced(VipBackend),
}

/// The kernel lacks the requested load balancer.
#[derive(Debug, thiserror::Error)]
#[error(
    "IPVS was selected for virtual IPs but is not available on this node; load the module ip_vs, \
     or start the daemon with --vip-backend auto, which an unprivileged container needs"
)]
pub struct NoBackend(#[source] IpvsError);

impl VipChoice {
    /// Probes the kernel and selects the load balancer. The kernel may load its IPVS module.
    ///
    /// # Errors
    /// Fails if the requested load balancer is not available.
    pub fn decide(self, netns: &Netns) -> Result<VipBackend, NoBackend> {
        match self {
            Self::Forced(VipBackend::Nftables) => Ok(VipBackend::Nftables),
            Self::Forced(VipBackend::Ipvs) => match Ipvs::probe(netns) {
                Ok(()) => Ok(VipBackend::Ipvs),
                Err(why) => Err(NoBackend(why)),
            },
            Self::Auto => Ok(match Ipvs::probe(netns) {
                Ok(()) => VipBackend::Ipvs,
                Err(error) => {
                    tracing::info!(%error, "virtual IPs are balanced by nftables");
                    VipBackend::Nftables
                }
            }),
        }
    }
}

impl FromStr for VipChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "auto" {
            return Ok(Self::Auto);
        }
        VipBackend::from_name(text)
            .map(Self::Forced)
            .ok_or_else(|| format!("unknown load balancer {text:?}: use auto, ipvs or nftables"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_choice_is_read_by_its_name() {
        let ipvs = VipChoice::Forced(VipBackend::Ipvs);
        assert_eq!("ipvs".parse(), Ok(ipvs));
        assert_eq!("auto".parse(), Ok(VipChoice::Auto));
        let error = "haproxy".parse::<VipChoice>().unwrap_err();
        assert!(error.contains("auto, ipvs or nftables"), "{error}");
    }
}

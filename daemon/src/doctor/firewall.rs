//! Checks for other firewalls that drop forwarded packets. Published ports and outbound traffic of
//! tasks depend on forwarding.

use std::fs;
use weft_kernel::nft::{ForwardChain, Nft, NftError};
use weft_proto::finding::Finding;

/// Link between the host and the routing mesh.
const LINK: &str = "weft0";
/// Name of Weft's nftables table.
const WEFT: &str = "weft";
/// Name of firewalld's table, which needs a different fix.
const FIREWALLD: &str = "firewalld";
/// Tables of legacy iptables.
const LEGACY: &str = "/proc/net/ip_tables_names";

/// Chain that filters forwarded packets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ForeignChain {
    pub(super) forwarding: ForwardChain,
    /// Whether another rule in the table mentions Weft's interface.
    pub(super) mentions_weft: bool,
}

/// The firewalls that were found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Firewalls {
    pub(super) chains: Vec<ForeignChain>,
    /// There are legacy iptables rules, which cannot be read here.
    pub(super) legacy: bool,
}

pub(super) fn evaluate(found: &Result<Firewalls, String>) -> Finding {
    let about = "firewall";
    let found = match found {
        Ok(found) => found,
        Err(reason) => {
            return Finding::warning(
                about,
                format!("cannot read the firewall rules: {reason}"),
                "",
            );
        }
    };
    let drops =
        found.chains.iter().find(|one| !one.mentions_weft && one.forwarding.drops_by_default());
    if let Some(ForeignChain { forwarding, .. }) = drops {
        let ForwardChain { table, chain, .. } = forwarding;
        let remedy = match table.name.as_str() {
            FIREWALLD => format!(
                "firewall-cmd --permanent --zone=trusted --add-interface={LINK} && firewall-cmd --reload"
            ),
            _ => format!(
                "iptables -I {0} -i {LINK} -j ACCEPT && iptables -I {0} -o {LINK} -j ACCEPT, with \
                 DOCKER-USER instead of {0} if the chain was created by Docker",
                chain
            ),
        };
        return Finding::problem(
            about,
            format!(
                "chain {chain} of table {table} drops forwarded packets: published ports are not \
                 reachable from outside, and tasks have no outbound connectivity"
            ),
            remedy,
        );
    }
    if found.legacy {
        return Finding::warning(
            about,
            "found legacy iptables rules, which this check cannot read",
            "check whether the FORWARD chain drops packets: iptables-legacy -S FORWARD",
        );
    }
    Finding::ok(about, "no other firewall drops forwarded packets")
}

pub(super) fn observe() -> Result<Firewalls, String> {
    let error_chain = |error: NftError| format!("{:#}", anyhow::Error::from(error));
    let mut nft = Nft::open().map_err(error_chain)?;
    let mut chains = Vec::new();
    for forwarding in nft.forward_chains().map_err(error_chain)? {
        if forwarding.table.name == WEFT {
            continue;
        }
        let mentions_weft = nft.mentions_interface(&forwarding.table, LINK).map_err(error_chain)?;
        chains.push(ForeignChain { forwarding, mentions_weft });
    }
    let legacy = fs::read_to_string(LEGACY).unwrap_or_default();
    Ok(Firewalls { chains, legacy: legacy.lines().any(|table| table == "filter") })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_kernel::nft::{Family, Policy, Table};
    use weft_proto::finding::Grade;

    fn judged(table: &str, policy: Policy, mentions_weft: bool) -> Finding {
        let forwarding = ForwardChain {
            table: Table::new(Family::Ip, table),
            chain: "FORWARD".to_owned(),
            policy,
        };
        evaluate(&Ok(Firewalls {
            chains: vec![ForeignChain { forwarding, mentions_weft }],
            legacy: false,
        }))
    }

    #[test]
    fn a_foreign_drop_policy_is_a_problem_unless_it_mentions_our_interface() {
        let docker = judged("filter", Policy::Drop, false);
        assert_eq!(docker.grade, Grade::Problem);
        assert!(docker.remedy.contains("DOCKER-USER"), "{docker:?}");
        assert_eq!(judged("filter", Policy::Drop, true).grade, Grade::Ok);
        assert_eq!(judged("filter", Policy::Accept, false).grade, Grade::Ok);
        let firewalld = judged("firewalld", Policy::Accept, false);
        assert!(firewalld.remedy.contains("firewall-cmd"), "{firewalld:?}");
    }

    #[test]
    fn unreadable_rules_are_reported() {
        let found = evaluate(&Ok(Firewalls { chains: Vec::new(), legacy: true }));
        assert_eq!(found.grade, Grade::Warning);
        assert_eq!(evaluate(&Ok(Firewalls::default())).grade, Grade::Ok);
    }
}

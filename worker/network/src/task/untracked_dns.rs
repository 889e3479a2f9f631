//! Carries a task's DNS queries over UDP to its resolver and back without connection tracking.
//!
//! The C library opens a socket for each lookup, so NAT would leave an entry for each in the
//! conntrack table that all namespaces of the node share. These rules rewrite the port of every
//! packet instead. They run before the NAT rule in the task's main table, which still redirects
//! TCP, and UDP wherever this table is missing.

use crate::dns::{RESOLVER_ADDRESS, RESOLVER_PORT};
use crate::error::NetworkError;
use crate::node_networks::TaskNet;
use crate::rules::{Ruleset, TableSync};
use nix::errno::Errno;
use weft_kernel::netns::Netns;
use weft_kernel::nft::{Chain, ChainType, Expr, Family, Field, Hook, Source, Table, Target, Value};
use weft_proto::convert::capability_name;
use weft_proto::object::Task;

const DNS_PORT: u16 = 53;

/// Priority of the chain: before connection tracking.
const RAW: i32 = -300;

/// Returns true if the programs of a task may set firewall rules of their own. Those commonly admit
/// responses by their state, `established`, which an untracked packet never has. The capabilities of
/// a standalone container are known only to its engine, and those of joiners only when they come.
pub(crate) fn may_have_firewall(task: &Task) -> bool {
    let options = &task.spec.options;
    let permits = |name: &String| matches!(capability_name(name), Some("CAP_NET_ADMIN" | "ALL"));
    task.standalone.is_some()
        || options.shares_network
        || options.privileged
        || options.cap_add.iter().any(permits)
}

/// Installs the rules, unless the task may have a firewall or the kernel does not permit them.
pub(super) async fn sync(netns: &Netns, net: &TaskNet) -> Result<(), NetworkError> {
    if net.own_firewall {
        return Ok(());
    }
    match TableSync::default().sync(netns, rules()).await {
        Ok(_) => Ok(()),
        // Linux 7.3 lets no rule rewrite a packet in an unprivileged container. NAT works there.
        Err(refusal) if refusal.errno() == Some(Errno::EPERM) => Ok(()),
        Err(cause) => Err(NetworkError::Rules { of: format!("task {}", net.id), cause }),
    }
}

fn rules() -> Ruleset {
    let rewrite = |address, port, target, [from, to]: [u16; 2]| {
        vec![
            Expr::is(address, RESOLVER_ADDRESS),
            Expr::udp(),
            Expr::is(port, Value::Port(from)),
            Expr::Write { target, source: Source::Value(Value::Port(to)) },
            Expr::Notrack,
            Expr::accept(),
        ]
    };
    let query = rewrite(
        Field::Ip4Destination,
        Field::DestinationPort,
        Target::UdpDestinationPort,
        [DNS_PORT, RESOLVER_PORT],
    );
    let response = rewrite(
        Field::Ip4Source,
        Field::SourcePort,
        Target::UdpSourcePort,
        [RESOLVER_PORT, DNS_PORT],
    );
    // The error about a response whose client has gone names port 53, so the kernel would report it
    // to the task's own DNS server.
    let client_gone = vec![
        Expr::is(Field::Ip4Destination, RESOLVER_ADDRESS),
        Expr::is(Field::IcmpType, Value::Byte(3)),
        Expr::drop(),
    ];
    let mut rules = Ruleset::new(Table::new(Family::Ip, "weft_dns"));
    let chain = Chain::base("out", ChainType::Filter, Hook::Output, RAW);
    rules.chain(chain, [query, response, client_gone]);
    rules
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture;
    use weft_proto::spec::TaskSpec;

    #[test]
    fn only_a_task_that_can_administer_its_network_may_have_a_firewall() {
        let may = |privileged, added: &[&str]| {
            let mut spec = TaskSpec::of(["true"]);
            spec.options.privileged = privileged;
            spec.options.cap_add = added.iter().map(|&name| name.to_owned()).collect();
            let task = fixture::task(0, &fixture::service(1, 1));
            may_have_firewall(&Task { spec: spec.into(), ..task })
        };
        assert!(!may(false, &[]) && !may(false, &["CAP_SYS_TIME"]));
        assert!(may(true, &[]) && may(false, &["ALL"]));
        assert!(may(false, &["CAP_SYS_TIME", "CAP_NET_ADMIN"]) && may(false, &["net_admin"]));
    }
}

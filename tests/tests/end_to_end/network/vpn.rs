//! Some cases of `make vpn-judge`, against the recorded outcomes under Docker.

use weft_tests::applications::{Orchestrator, VpnCase, VpnJudge};
use weft_tests::{Machines, weft_binary};

#[test]
fn vpn_clients_and_servers_have_the_connections_that_they_have_under_docker() -> anyhow::Result<()>
{
    let names = ["gluetun-wireguard", "sidecar", "only-disable-ipv6", "lan-blocked"];
    let cases = names.into_iter().map(VpnCase::named).collect::<anyhow::Result<_>>()?;
    let weft = Orchestrator::Weft(weft_binary()?);

    let differences = VpnJudge::new(cases)?.differences(&weft, &Machines::from_env()?)?;

    assert!(differences.is_empty(), "{}", differences.join("\n"));
    Ok(())
}

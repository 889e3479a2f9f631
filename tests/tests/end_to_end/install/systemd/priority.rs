//! The daemon has priority over other services, but must not lock an admin out of a small machine.

use super::Machine;
use anyhow::ensure;
use weft_rig::Rig;
use weft_tests::{debian_package, weft_binary};

/// Stands for a daemon whose most favored thread never sleeps, and for sshd beside it. Prints the
/// latter's percentage of their CPU time.
const COMPETE: &str = r#"
    cd /sys/fs/cgroup/system.slice
    used() { read -r _ time <$1.service/cpu.stat; echo $time; }
    lowest=$(ps -Lo ni= -p $(systemctl show -P MainPID weft) | sort -n | head -1)
    systemd-run -q --unit login sh -c 'while :; do :; done'
    sh -c "echo 0 >weft.service/cgroup.procs; exec nice -n $lowest sh -c 'while :; do :; done'" &
    sleep 2
    daemon=$(used weft) login=$(used login)
    sleep 10
    daemon=$(($(used weft) - daemon)) login=$(($(used login) - login))
    kill $!
    systemctl stop login
    echo $((100 * login / (login + daemon)))
"#;

#[test]
fn a_daemon_that_saturates_the_only_cpu_leaves_other_services_their_share() -> anyhow::Result<()> {
    let rig = Rig::new("priority", &weft_binary()?)?;
    let machine = Machine::start(&rig, "debian")?;
    assert_eq!(machine.sh("nproc")?, "1");
    machine.install(&debian_package(&machine.host.dir())?.display().to_string())?;
    machine.sh("weft cluster init")?;

    let classes = machine.sh(&format!("ps -Lo cls= -p {} | sort -u", machine.daemon()?))?;
    assert_eq!(classes, "TS", "a real-time thread would ignore the weights");
    let percent: u32 = machine.sh(COMPETE)?.parse()?;
    println!("another service gets {percent} % of the CPU");
    // The weights are 100 and 1000, which gives 9 %.
    ensure!((5..20).contains(&percent), "another service gets {percent} % of the CPU");
    Ok(())
}

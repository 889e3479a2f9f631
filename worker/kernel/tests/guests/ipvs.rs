//! Tests IPVS, with `ipvsadm` as the reference.

use std::net::IpAddr;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use weft_kernel::ipvs::{
    Backend, Change, Ipvs, IpvsError, Scheduler, Service, ServiceKey, Timeouts,
};
use weft_kernel::netlink::Family;
use weft_kernel::netns::Netns;

struct Place {
    dir: TempDir,
    netns: Netns,
}

impl Place {
    fn new() -> Self {
        let dir = TempDir::new().unwrap();
        let netns = Netns::create(dir.path().join("ns")).unwrap();
        Self { dir, netns }
    }

    fn ipvsadm(&self, words: &str) -> String {
        let mut command = Command::new("ipvsadm");
        command.args(words.split(' '));
        let output = self.netns.run_in(|| command.output()).unwrap().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        assert!(output.status.success(), "{words}: {}", text(&output.stderr));
        // Columns are padded.
        text(&output.stdout)
            .lines()
            .map(|line| {
                let words: Vec<_> = line.split_whitespace().collect();
                words.join(" ")
            })
            .collect::<Vec<_>>()
            .join("\n")
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        // Best effort.
        let _ = Netns::delete(self.dir.path().join("ns"));
    }
}

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

const V4: ServiceKey = ServiceKey { family: Family::V4, mark: 7 };
const V6: ServiceKey = ServiceKey { family: Family::V6, mark: 7 };

#[test]
#[ignore = "needs IPVS: every_ignored_test_of_this_program_holds_in_a_guest runs it"]
fn ipvsadm_lists_what_we_create() {
    let place = Place::new();
    let mut ipvs = Ipvs::open(&place.netns).unwrap();
    for change in [
        Change::AddService(V4, Scheduler::RoundRobin),
        Change::AddBackend(V4, ip("10.5.0.2"), 1),
        Change::AddBackend(V4, ip("10.5.0.3"), 1),
        Change::AddService(V6, Scheduler::LeastConnections),
        Change::AddBackend(V6, ip("fd05::2"), 3),
        Change::SetBackend(V4, ip("10.5.0.3"), 0),
        Change::SetService(V4, Scheduler::WeightedRoundRobin),
        Change::SetTimeouts(Timeouts {
            tcp: Duration::from_secs(432_000),
            tcp_fin: Duration::from_secs(120),
            udp: Duration::from_secs(300),
        }),
    ] {
        ipvs.apply(&change).unwrap();
    }
    let listed = place.ipvsadm("-L -n");
    for line in [
        "FWM 7 wrr",
        "-> 10.5.0.2:0 Masq 1 0 0",
        "-> 10.5.0.3:0 Masq 0 0 0",
        "FWM 7 IPv6 lc",
        "-> [fd05::2]:0 Masq 3 0 0",
    ] {
        assert!(listed.contains(line), "no {line:?} in\n{listed}");
    }
    let timeouts = place.ipvsadm("-L --timeout");
    assert!(timeouts.contains("432000 120 300"), "{timeouts}");

    ipvs.apply(&Change::DeleteBackend(V4, ip("10.5.0.2"))).unwrap();
    ipvs.apply(&Change::DeleteService(V6)).unwrap();
    let listed = place.ipvsadm("-L -n");
    assert!(!listed.contains("10.5.0.2") && !listed.contains("IPv6"), "{listed}");
}

#[test]
#[ignore = "needs IPVS: every_ignored_test_of_this_program_holds_in_a_guest runs it"]
fn we_list_what_ipvsadm_creates() {
    let place = Place::new();
    let mut ipvs = Ipvs::open(&place.netns).unwrap();
    assert_eq!(ipvs.services().unwrap(), []);
    for words in [
        "-A -f 7 -s rr",
        "-a -f 7 -r 10.5.0.2 -m -w 5",
        "-A -f 7 -6 -s sh",
        "-a -f 7 -6 -r fd05::2 -m -w 1",
        // A service without a mark is not ours.
        "-A -t 10.5.0.100:80 -s rr",
        "--set 100 20 30",
    ] {
        place.ipvsadm(words);
    }
    let service = |key, scheduler| Service { key, scheduler: Some(scheduler) };
    let mut found = ipvs.services().unwrap();
    found.sort_by_key(|service| service.key);
    let expected = [service(V4, Scheduler::RoundRobin), service(V6, Scheduler::SourceHash)];
    assert_eq!(found, expected);
    let backend = |addr, weight| Backend { addr: ip(addr), weight, connections: 0 };
    assert_eq!(ipvs.backends(V4).unwrap(), [backend("10.5.0.2", 5)]);
    assert_eq!(ipvs.backends(V6).unwrap(), [backend("fd05::2", 1)]);
    assert_eq!(ipvs.timeouts().unwrap().tcp_fin, Duration::from_secs(20));
}

#[test]
#[ignore = "needs IPVS: every_ignored_test_of_this_program_holds_in_a_guest runs it"]
fn a_refusal_names_the_change() {
    let place = Place::new();
    let mut ipvs = Ipvs::open(&place.netns).unwrap();
    let change = Change::AddBackend(V4, ip("10.5.0.2"), 1);
    let refused = ipvs.apply(&change).unwrap_err();
    assert!(matches!(refused, IpvsError::Refused { .. }), "{refused:?}");
    let told = refused.to_string();
    assert!(told.contains("add backend 10.5.0.2") && told.contains("0x7"), "{told}");
}

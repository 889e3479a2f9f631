use super::support::parsed;
use crate::dns::resolv_conf::{ResolvConf, task_resolv_conf};

fn servers(text: &str) -> Vec<String> {
    parsed(text).nameservers.iter().map(ToString::to_string).collect()
}

#[test]
fn nameservers_keep_their_order() {
    let text = "# made by hand\nnameserver 192.0.2.1\nnameserver 127.0.0.11\n\
                nameserver\t127.0.0.53 # local\nnameserver 2001:db8::1\r\n";
    assert_eq!(
        servers(text),
        ["192.0.2.1:53", "127.0.0.11:53", "127.0.0.53:53", "[2001:db8::1]:53"]
    );
}

#[test]
fn a_link_local_resolver_keeps_its_zone() {
    let text = "nameserver fe80::1%eth0\nnameserver fe80::1%gone\nnameserver fe80::2%7\n";
    let eth0 = |name: &str| (name == "eth0").then_some(3);
    let conf = ResolvConf::parse(text, &eth0);
    let servers: Vec<_> = conf.nameservers.iter().map(ToString::to_string).collect();
    assert_eq!(servers, ["[fe80::1%3]:53", "[fe80::2%7]:53"]);
}

#[test]
fn localhost_is_the_default_resolver() {
    let conf = parsed("search example.org\n").or_local();
    assert_eq!(conf.nameservers, ["127.0.0.1:53".parse().unwrap()]);
    assert_eq!(conf.search, ["example.org"]);
    let named = parsed("nameserver 192.0.2.1\n");
    assert_eq!(named.clone().or_local(), named);
}

#[test]
fn invalid_lines_are_skipped() {
    let text = ";nameserver 1.1.1.1\nnameserver\nnameserver no.address\nnameserver %2\n\
                nameserver fe80::1%2\noptions edns0\n\u{0}\nsortlist x";
    assert_eq!(servers(text), ["[fe80::1%2]:53"]);
    assert_eq!(parsed(""), ResolvConf::default());
}

#[test]
fn the_last_search_line_wins_and_invalid_domains_are_dropped() {
    let conf = parsed("domain a.example\nsearch b.example c.example ;x\n");
    assert_eq!(conf.search, ["b.example", "c.example"]);
    assert_eq!(parsed("search a$(x) ok.example").search, ["ok.example"]);
    assert_eq!(parsed("search .\n").search, [""; 0]);
}

#[test]
fn a_task_uses_our_resolver_and_keeps_search_domains_with_external_access() {
    let node = parsed("nameserver 192.0.2.1\nsearch a.example b.example");
    let open = "nameserver 127.0.0.11\nsearch a.example b.example\noptions ndots:0\n";
    assert_eq!(task_resolv_conf(&node, true), open);
    let internal = "nameserver 127.0.0.11\nsearch .\noptions ndots:0\n";
    assert_eq!(task_resolv_conf(&node, false), internal);
    assert_eq!(task_resolv_conf(&ResolvConf::default(), true), internal);
}

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::support::{
    Behavior, FakeUpstream, UPSTREAM_ANSWER, conf, giving_up_after, packet, serve, table, to,
};
use crate::dns::forward::{Forwarding, Timeouts, Upstreams};
use hickory_proto::rr::RecordType;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::net::UdpSocket;
use tokio::sync::watch;

#[tokio::test]
async fn unknown_names_are_forwarded_and_known_ones_never() {
    let upstream = FakeUpstream::start(Behavior::Normal);
    let served = serve(table(), upstream.forwarding());
    for known in [
        "web A",
        "web AAAA",
        "web MX",
        "sick A",
        "-x 10.0.9.9",
        "tasks.gone A",
        "gone.1 A",
        "www.example.com.1 A",
    ] {
        served.dig(known).await;
    }
    assert_eq!(upstream.asked(), 0);
    assert_eq!(served.short("example.com A").await, [UPSTREAM_ANSWER]);
    assert_eq!(served.short("+tcp example.com A").await, [UPSTREAM_ANSWER]);
    assert_eq!(served.short("single A").await, [UPSTREAM_ANSWER]);
    assert_eq!(upstream.asked(), 3);
}

#[tokio::test]
async fn a_task_may_have_as_many_pending_queries_as_under_docker_and_further_ones_fail() {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard).unwrap();
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let served = serve(table(), without_timeouts(&[silent.local_addr().unwrap()]));
    let client = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let mut buffer = [0; 512];
    for number in 0..1_024 {
        client.send_to(&packet("example.com", RecordType::A), served.address).await.unwrap();
        tokio::select! {
            forwarded = silent.recv(&mut buffer) => drop(forwarded.unwrap()),
            _ = client.peek_sender() => panic!("query {number} was not forwarded"),
        }
    }
    assert!(served.dig("example.com A").await.contains("SERVFAIL"));
    assert_eq!(served.short("web A").await, ["10.0.1.2"]);
}

#[tokio::test]
async fn an_internal_task_forwards_nothing() {
    let upstream = FakeUpstream::start(Behavior::Normal);
    let served = serve(table(), upstream.forwarding());
    served.server.handle().update(table(), Forwarding::Denied);
    assert!(served.dig("example.com A").await.contains("NXDOMAIN"));
    assert_eq!(upstream.asked(), 0);
}

#[tokio::test]
async fn forwarding_without_a_resolver_fails_immediately() {
    let served = serve(table(), without_timeouts(&[]));
    assert!(served.dig("example.com A").await.contains("SERVFAIL"));
}

#[tokio::test]
async fn spoofed_responses_are_ignored() {
    let upstream = FakeUpstream::start(Behavior::ForgedFirst);
    let served = serve(table(), upstream.forwarding());
    assert_eq!(served.short("example.com A").await, [UPSTREAM_ANSWER]);
}

#[tokio::test]
async fn a_truncated_answer_is_fetched_over_tcp() {
    let upstream = FakeUpstream::start(Behavior::TruncatedOverUdp);
    let served = serve(table(), upstream.forwarding());
    assert_eq!(served.short("+ignore example.com A").await, [UPSTREAM_ANSWER]);
}

#[tokio::test]
async fn a_response_above_the_client_limit_is_truncated() {
    let upstream = FakeUpstream::start(Behavior::Large);
    let served = serve(table(), upstream.forwarding());
    let text = served.dig("+noedns +ignore example.com A").await;
    let flags = text.lines().find(|line| line.contains("flags:")).unwrap();
    assert!(flags.contains(" tc"), "{text}");
    assert_eq!(served.short("+bufsize=1232 +ignore example.com A").await.len(), 60);
}

#[tokio::test]
async fn forwarding_fails_over_to_the_next_resolver_for_one_query_only() {
    let silent = FakeUpstream::start(Behavior::Silent);
    let failing = FakeUpstream::start(Behavior::ServFail);
    let good = FakeUpstream::start(Behavior::Normal);
    let served = serve(table(), to(&[silent.address, failing.address, good.address]));
    assert_eq!(served.short("a.example A").await, [UPSTREAM_ANSWER]);
    assert!(silent.asked() > 0);
    assert_eq!((failing.asked(), good.asked()), (1, 1));
    let before = silent.asked();
    assert_eq!(served.short("b.example A").await, [UPSTREAM_ANSWER]);
    assert!(silent.asked() > before);
    assert_eq!((failing.asked(), good.asked()), (2, 2));
}

#[tokio::test]
async fn a_lost_query_is_resent_and_a_slow_response_is_accepted_during_failover() {
    let late = FakeUpstream::start(Behavior::Late);
    let served = serve(table(), late.forwarding());
    assert_eq!(served.short("a.example A").await, [UPSTREAM_ANSWER]);
    assert_eq!(late.asked(), 2);
    let (late, silent) =
        (FakeUpstream::start(Behavior::Late), FakeUpstream::start(Behavior::Silent));
    let timeouts = Timeouts {
        resend: Duration::from_millis(100),
        turn: Duration::from_millis(10),
        total: Duration::from_secs(5),
    };
    let (_, node) = watch::channel(conf(&[late.address, silent.address]));
    let upstreams = Upstreams::with_timeouts(node, timeouts);
    let served = serve(table(), Forwarding::To(Arc::new(upstreams)));
    assert_eq!(served.short("a.example A").await, [UPSTREAM_ANSWER]);
    assert!(silent.asked() > 0);
}

#[tokio::test]
async fn queries_go_to_the_current_resolvers_of_the_node() {
    let (before, after) =
        (FakeUpstream::start(Behavior::Normal), FakeUpstream::start(Behavior::Normal));
    let (node, seen) = watch::channel(conf(&[before.address]));
    let served = serve(table(), Forwarding::To(Arc::new(Upstreams::new(seen))));
    assert_eq!(served.short("a.example A").await, [UPSTREAM_ANSWER]);
    node.send_replace(conf(&[after.address]));
    assert_eq!(served.short("b.example A").await, [UPSTREAM_ANSWER]);
    assert_eq!((before.asked(), after.asked()), (1, 1));
    // A resolver that an administrator puts first must be used, although the old one still
    // responds.
    node.send_replace(conf(&[before.address, after.address]));
    assert_eq!(served.short("c.example A").await, [UPSTREAM_ANSWER]);
    assert_eq!((before.asked(), after.asked()), (2, 1));
}

#[tokio::test]
async fn if_all_resolvers_fail_the_client_gets_an_error_before_it_times_out() {
    let silent = FakeUpstream::start(Behavior::Silent);
    let servers = [silent.address; 5];
    let served = serve(table(), giving_up_after(Duration::from_millis(950), &servers));
    assert!(served.dig("a.example A").await.contains("SERVFAIL"));
}

#[tokio::test]
async fn an_unresponsive_resolver_does_not_delay_local_names() {
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let served = serve(table(), without_timeouts(&[silent.local_addr().unwrap()]));
    let client = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    client.send_to(&packet("a.example", RecordType::A), served.address).await.unwrap();
    silent.recv(&mut [0; 512]).await.unwrap();
    assert_eq!(served.short("web A").await, ["10.0.1.2"]);
}

/// Waits for resolvers longer than any client does, so an answer shows that nothing waited for them.
fn without_timeouts(servers: &[SocketAddr]) -> Forwarding {
    let (_, node) = watch::channel(conf(servers));
    let long = Duration::from_secs(600);
    let timeouts = Timeouts { resend: long, turn: long, total: long };
    Forwarding::To(Arc::new(Upstreams::with_timeouts(node, timeouts)))
}

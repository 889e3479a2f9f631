use super::*;
use std::net::Ipv4Addr;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use weft_proto::ServiceId;
use weft_routes::{Dialect, Matches, ProxyVersion, Route};

/// A route to tasks with these addresses.
fn route(tasks: &[Ipv4Addr], port: u16, balance: Balance) -> Entry<Arc<RoutedService>> {
    let task = |(number, addr): (u128, &Ipv4Addr)| {
        Arc::new(Backend {
            task: TaskId::from_entropy(number),
            name: format!("web.{number}"),
            addr: *addr,
            moved: None,
            open: Arc::new(0.into()),
        })
    };
    let service = RoutedService {
        id: ServiceId::from_entropy(1),
        name: "web".to_owned(),
        backends: (1..).zip(tasks).map(task).collect(),
        far: Default::default(),
        secrets: Default::default(),
    };
    Entry {
        route: Arc::new(Route {
            name: String::new(),
            dialect: Dialect::Weft,
            owner: weft_routes::Owner::default(),
            service_cluster: None,
            matches: Matches::default(),
            tls: None,
            action: Action::Passthrough(Passthrough {
                port,
                balance,
                proxy_protocol: Some(ProxyVersion::V1),
                idle: Timeouts::default().idle,
            }),
        }),
        service: Arc::new(service),
    }
}

/// Names of the tasks in the order in which they are tried.
fn order(
    passthroughs: &Passthroughs,
    route: &Entry<Arc<RoutedService>>,
    client: &str,
) -> Vec<String> {
    let routes = std::slice::from_ref(route);
    let tasks = passthroughs.candidates(routes, client.parse().unwrap());
    tasks.into_iter().map(|one| one.task.name.clone()).collect()
}

#[test]
fn tasks_are_chosen_by_round_robin_client_address_or_least_connections() {
    let tasks = [Ipv4Addr::LOCALHOST; 3];
    let passthroughs = Passthroughs::default();
    let firsts = |balance: Balance, clients: [&str; 3]| {
        let route = route(&tasks, 1, balance);
        clients.map(|client| order(&passthroughs, &route, client)[0].clone())
    };
    let same = ["192.0.2.1"; 3];
    let mut turns = firsts(Balance::RoundRobin, same);
    turns.sort();
    assert_eq!(turns, ["web.1", "web.2", "web.3"]);
    let [one, two, three] = firsts(Balance::ClientAddress, same);
    assert!(one == two && two == three);

    let route = route(&tasks, 1, Balance::LeastRequests);
    let busy = [1, 3].map(|number| passthroughs.count(TaskId::from_entropy(number)));
    for _ in 0..3 {
        assert_eq!(order(&passthroughs, &route, "192.0.2.1")[0], "web.2");
    }
    drop(busy);
    assert!(passthroughs.open.borrow().is_empty());
}

#[test]
fn far_tasks_are_tried_last_unless_the_route_is_sticky() {
    let passthroughs = Passthroughs::default();
    let with_far = |balance: Balance, far: &[u128]| {
        let mut route = route(&[Ipv4Addr::LOCALHOST; 3], 1, balance);
        let service = Arc::get_mut(&mut route.service).unwrap();
        service.far = far.iter().copied().map(TaskId::from_entropy).collect();
        order(&passthroughs, &route, "192.0.2.1")
    };
    assert_eq!(with_far(Balance::RoundRobin, &[1]), ["web.2", "web.3", "web.1"]);
    assert_eq!(with_far(Balance::RoundRobin, &[1]), ["web.3", "web.2", "web.1"]);
    for far in 1..=3 {
        assert_eq!(with_far(Balance::ClientAddress, &[far]), with_far(Balance::ClientAddress, &[]));
    }
}

/// A client's connection, and the router's end of it.
async fn client() -> (TcpStream, Preread) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap());
    let (client, accepted) = tokio::join!(client, listener.accept());
    let (stream, addr) = accepted.unwrap();
    (client.unwrap(), Preread::new(stream, addr).unwrap())
}

#[tokio::test]
async fn a_connection_goes_to_a_reachable_task_and_either_side_may_close_first() {
    // Nothing listens on the first address.
    let task = TcpListener::bind((Ipv4Addr::new(127, 0, 0, 2), 0)).await.unwrap();
    let port = task.local_addr().unwrap().port();
    let addrs = [Ipv4Addr::new(127, 0, 0, 3), Ipv4Addr::new(127, 0, 0, 2)];
    let (mut client, mut preread) = client().await;
    let addr = client.local_addr().unwrap();
    preread.buffered.extend_from_slice(b"hello ");
    let passthroughs = Passthroughs::default();
    let routes = [route(&addrs, port, Balance::LeastRequests)];
    let candidates = passthroughs.candidates(&routes, addr.ip());
    let serving = async {
        let (mut stream, _) = task.accept().await.unwrap();
        let mut received = String::new();
        stream.read_to_string(&mut received).await.unwrap();
        stream.write_all(b"answer").await.unwrap();
        received
    };
    let calling = async {
        client.write_all(b"there").await.unwrap();
        client.shutdown().await.unwrap();
        let mut received = String::new();
        client.read_to_string(&mut received).await.unwrap();
        received
    };
    let passing = passthroughs.pass(preread, candidates);
    let (received, response, passed) = tokio::join!(serving, calling, passing);
    let header = format!("PROXY TCP4 127.0.0.1 127.0.0.1 {} ", addr.port());
    assert!(received.starts_with(&header), "{received}");
    assert!(received.ends_with("\r\nhello there"), "{received}");
    assert_eq!((response.as_str(), passed.unwrap()), ("answer", 6));
}

#[tokio::test]
async fn the_client_gets_an_alert_if_no_task_is_reachable() {
    let (mut client, preread) = client().await;
    let passthroughs = Passthroughs::default();
    assert!(passthroughs.pass(preread, Vec::new()).await.is_err());
    let mut received = Vec::new();
    client.read_to_end(&mut received).await.unwrap();
    assert_eq!(received, alert(INTERNAL_ERROR));
}

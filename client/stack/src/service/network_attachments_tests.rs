use crate::fixture::{service, stack};

#[test]
fn services_are_found_by_their_short_name() {
    let stack = stack(
        "services:\n  web: {image: a, networks: [front, out]}\n  \
         db: {image: a, networks: {front: {aliases: [pg, db], ipv4_address: 10.9.0.5}, back: null}}\n  \
         lone: {image: a}\n\
         networks: {front: null, back: {}, out: {external: true, name: proxy}, unused: {}}",
    ).unwrap();
    let attached = |service: usize| {
        let task = stack.services[service].spec.task.clone().unwrap();
        task.networks
            .into_iter()
            .map(|n| format!("{} {} {}", n.network_id, n.aliases.join(","), n.address))
            .collect::<Vec<_>>()
    };
    assert_eq!(attached(0), ["shop_front web ", "proxy web "]);
    assert_eq!(attached(1), ["shop_front db,pg 10.9.0.5", "shop_back db "]);
    assert_eq!(attached(2), ["shop_default lone "]);
    let networks = stack.networks.iter().map(|n| (n.spec.name.as_str(), n.external));
    let expected =
        [("shop_back", false), ("shop_default", false), ("shop_front", false), ("proxy", true)];
    assert_eq!(networks.collect::<Vec<_>>(), expected);
}

#[test]
fn an_undeclared_network_is_rejected() {
    let error = service("networks: [backend]").unwrap_err();
    assert!(error.contains("network backend is not declared: add backend: to networks"), "{error}");
    let near = stack("services: {a: {image: a, networks: [frontend]}}\nnetworks: {front-end: {}}");
    assert!(near.unwrap_err().contains("did you mean front-end?"));
    let dnsrr = "deploy: {endpoint_mode: dnsrr}\nnetworks: {default: {ipv4_address: 10.0.0.9}}";
    assert!(service(dnsrr).unwrap_err().contains("one address for each task"));
}

#[test]
fn the_host_network_is_accepted_in_compose_and_swarm_syntax() {
    let (spec, hints) = service("network_mode: host\nports: [\"9100:9100\"]").unwrap();
    let task = spec.task.unwrap();
    assert!(task.options.unwrap().host_network);
    assert!(task.networks.is_empty() && task.host_ports.is_empty() && spec.ports.is_empty());
    assert!(hints[0].contains("host network"), "{hints:?}");

    let file = |networks| {
        stack(&format!(
            "services: {{a: {{image: a, networks: [{networks}]}}}}\n\
             networks: {{outside: {{external: true, name: host}}, back: {{}}}}"
        ))
    };
    let alone = file("outside").unwrap();
    let task = alone.services[0].spec.task.clone().unwrap();
    assert!(task.options.unwrap().host_network && task.networks.is_empty());
    assert!(alone.networks.is_empty(), "nobody has to create it");
    let error = file("outside, back").unwrap_err();
    assert!(error.contains("remove the others, or outside"), "{error}");
    let error = service("network_mode: host\nnetworks: [default]").unwrap_err();
    assert!(error.contains("mutually exclusive"), "{error}");
}

#[test]
fn priorities_decide_which_network_is_first() {
    let order = |networks: &str| {
        let file = format!(
            "services: {{web: {{image: a, networks: {{{networks}}}}}}}\n\
             networks: {{a: null, b: null, c: null}}"
        );
        let task = stack(&file).unwrap().services.remove(0).spec.task.unwrap();
        String::from_iter(task.networks.iter().map(|it| it.network_id.replace("shop_", "")))
    };
    assert_eq!(order("c: null, a: {}, b: null"), "cab");
    assert_eq!(order("a: {priority: -1}, b: null, c: {priority: 10}"), "cba");
    assert_eq!(order("a: null, b: {priority: 1000}, c: {gw_priority: 1}"), "cba");
}

#[test]
fn an_external_network_comes_after_own_ones_of_the_same_priority() {
    let file = "services: {web: {image: a, networks: {x: null, a: null, z: {priority: 1}}}}\n\
                networks: {a: null, x: {external: true}, z: {external: true}}";
    let web = stack(file).unwrap().services.remove(0);
    assert_eq!(Vec::from_iter(web.network_priorities), [("z".to_owned(), [0, 1])]);
    let networks = web.spec.task.unwrap().networks;
    assert_eq!(Vec::from_iter(networks.into_iter().map(|it| it.network_id)), ["z", "shop_a", "x"]);
}

#[test]
fn ignored_options_of_a_network_get_a_hint() {
    for (option, hint) in [
        ("interface_name: wan", "interface_name is ignored"),
        ("driver_opts: {com.docker.network.endpoint.ifname: wan}", "ifname is ignored"),
        ("priority: high", "priority is ignored"),
    ] {
        let file = format!(
            "services: {{web: {{image: a, networks: {{a: {{{option}}}, b: null}}}}}}\n\
             networks: {{a: null, b: null}}"
        );
        let stack = stack(&file).unwrap();
        let hints = [stack.hints, stack.migration_hints].concat();
        assert!(hints.iter().any(|it| it.contains(hint)), "{hints:?}");
    }
}

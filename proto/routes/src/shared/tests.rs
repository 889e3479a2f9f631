use super::*;

type Pairs<'a> = &'a [(&'a str, &'a str)];

const USERS: (&str, &str) = ("m.auth.basicauth.users", "ada:$apr1$x$y");
const SSO: (&str, &str) = ("m.sso.forwardauth.address", "http://authelia:9091/verify");

/// A service: `STACK_NAME`, which is confined if it ends with `!`.
struct Service {
    name: String,
    owner: Owner,
    labels: Labels,
    networks: Vec<&'static str>,
}

fn map(pairs: Pairs<'_>) -> Labels {
    let key = |key: &str| match key.strip_prefix("m.") {
        Some(rest) => format!("traefik.http.middlewares.{rest}"),
        None if key == "uses" => "traefik.http.routers.r.middlewares".to_owned(),
        None => key.to_owned(),
    };
    pairs.iter().map(|(name, value)| (key(name), (*value).to_owned())).collect()
}

fn service(name: &str, labels: Pairs<'_>) -> Service {
    let stack = name.split_once('_').map(|(stack, _)| stack.to_owned());
    Service {
        name: name.trim_end_matches('!').to_owned(),
        owner: Owner { stack, confined: name.ends_with('!') },
        labels: map(labels),
        networks: vec!["proxy"],
    }
}

impl Service {
    fn peer(&self) -> Peer<'_> {
        let Self { name, owner, labels, networks } = self;
        Peer { id: name, name, owner: owner.clone(), labels, networks: networks.clone() }
    }
}

struct Cluster(Labels, Vec<Service>);

impl Directory for Cluster {
    fn cluster_middlewares(&self) -> &Labels {
        &self.0
    }

    fn definers(&self, middleware: &str) -> Vec<Peer<'_>> {
        let defines = |peer: &Peer<'_>| defined_middlewares(peer.labels).contains(middleware);
        self.1.iter().map(Service::peer).filter(defines).collect()
    }

    fn services_named(&self, name: &str) -> Vec<Peer<'_>> {
        let has = |peer: &Peer<'_>| {
            peer.name == name || name_in_stack(peer.name, peer.owner.stack.as_deref()) == Some(name)
        };
        self.1.iter().map(Service::peer).filter(has).collect()
    }
}

fn resolved(user: &Service, settings: Pairs<'_>, others: Vec<Service>) -> References {
    resolve(&user.peer(), &Cluster(map(settings), others))
}

fn assert_left_out(found: &References, why: &str) {
    assert_eq!(found.middlewares, Labels::new());
    assert!(found.problems.iter().any(|problem| problem.message.contains(why)), "{found:?}");
}

#[test]
fn a_service_gets_what_it_names_also_through_chains_and_nothing_else() {
    let labels = [
        ("uses", "Mine, other@internal"),
        ("m.mine.chain.middlewares", "secure@file"),
        ("traefik.http.services.s.loadBalancer.serversTransport", "secure@file"),
    ];
    let settings = [
        ("secure.chain.middlewares", "zip, auth@docker"),
        ("secure.serverstransport.insecureskipverify", "true"),
        ("zip.compress", "true"),
        ("zipper.compress", "true"),
    ];
    let definer = service("infra_x", &[("m.Auth.basicAuth.users", "a:b"), SSO]);
    let found = resolved(&service("app_web", &labels), &settings, vec![definer]);
    let expected = [
        ("auth@swarm.basicauth.users", "a:b"),
        ("secure@file.chain.middlewares", "zip@file,auth@swarm"),
        ("secure@file.serverstransport.insecureskipverify", "true"),
        ("zip@file.compress", "true"),
    ];
    assert_eq!((found.middlewares, found.problems), (map(&expected), Vec::new()));
}

#[test]
fn chains_with_a_cycle_end() {
    let settings = [("a.chain.middlewares", "b"), ("b.chain.middlewares", "a")];
    let labels = [("uses", "own"), ("m.own.chain.middlewares", "own,a@file")];
    assert_eq!(resolved(&service("web", &labels), &settings, Vec::new()).middlewares.len(), 2);
}

#[test]
fn the_own_stack_comes_first_and_differing_definitions_are_ambiguous() {
    let user = service("app_web", &[("uses", "auth")]);
    let other = |name| service(name, &[(USERS.0, "eve:x")]);
    let found = resolved(&user, &[], vec![other("a_x"), service("app_x", &[USERS])]);
    assert_eq!(found.middlewares["auth@swarm.basicauth.users"], USERS.1);
    assert_eq!(resolved(&user, &[], vec![other("a_x"), other("b_x")]).middlewares.len(), 1);
    let found = resolved(&user, &[], vec![other("a_x"), service("b_x", &[USERS])]);
    assert_left_out(&found, "the services a_x, b_x define it differently");
    let off = service("a_x", &[USERS, ("traefik.enable", "false")]);
    assert_eq!(resolved(&user, &[], vec![off]).middlewares, Labels::new());
}

#[test]
fn a_confined_definition_neither_serves_nor_blocks_another_stack() {
    let user = service("app_web", &[("uses", "auth")]);
    let evil = || service("team_x!", &[(USERS.0, "eve:x")]);
    assert_eq!(resolved(&user, &[], vec![evil()]).middlewares, Labels::new());
    let found = resolved(&user, &[], vec![evil(), service("infra_x", &[USERS])]);
    assert_eq!(found.middlewares["auth@swarm.basicauth.users"], USERS.1);
    let own = service("team_web!", &[("uses", "auth")]);
    assert_eq!(resolved(&own, &[], vec![evil()]).middlewares.len(), 1);
}

#[test]
fn a_confined_service_gets_no_secrets_of_others() {
    let infra = || vec![service("infra_authelia", &[USERS, SSO])];
    let settings = [
        ("key.headers.customrequestheaders.x-api-key", "secret"),
        ("staff.basicauth.users", "a:b"),
        ("tls.headers.customrequestheaders.x-forwarded-proto", "https"),
    ];
    let using = |names| resolved(&service("team_web!", &[("uses", names)]), &settings, infra());
    assert_left_out(&using("auth"), "another stack defines it");
    assert_left_out(&using("key@file"), "the header x-api-key");
    let found = using("sso,staff@file,tls@file");
    assert_eq!(found.problems, []);
    assert_eq!(found.services, map(&[("authelia", "infra_authelia")]));
    assert_eq!(found.middlewares["staff@file.basicauth.removeheader"], "true");
}

#[test]
fn an_address_means_what_it_means_to_the_service_that_wrote_it() {
    let user = service("app_web", &[("uses", "sso@docker")]);
    let others = || vec![service("infra_authelia", &[SSO]), service("app_authelia", &[])];
    let found = resolved(&user, &[], others());
    assert_eq!(found.calls, [("infra_authelia".to_owned(), 9091)].into());
    let own = service("app_web", &[("weft.http.a.forward-auth", "https://tasks.Authelia/x")]);
    let found = resolved(&own, &[], others());
    assert_eq!(found.services, map(&[("tasks.authelia", "app_authelia")]));
    assert_eq!(found.calls, [("app_authelia".to_owned(), 443)].into());

    let both =
        service("app_web", &[("uses", "sso"), ("weft.http.forward-auth", "http://Authelia./")]);
    assert_left_out(&resolved(&both, &[], others()), "means something else");
    let twins = vec![service("a_authelia", &[SSO]), service("b_authelia", &[SSO])];
    assert_left_out(&resolved(&user, &[], twins), "define it differently");
}

#[test]
fn a_short_name_in_another_stack_needs_a_common_network_and_one_bearer() {
    let user = service("app_web", &[("uses", "sso"), SSO]);
    let apart = || Service { networks: vec!["other"], ..service("x_authelia", &[]) };
    let found = resolved(&user, &[], vec![apart(), service("infra_authelia", &[])]);
    assert_eq!(found.services, map(&[("authelia", "infra_authelia")]));
    for (others, why) in [
        (vec![apart()], "on no network"),
        (vec![service("a_authelia", &[]), service("b_authelia", &[])], "have the name"),
    ] {
        let found = resolved(&user, &[], others);
        assert_eq!(found.services, Labels::new());
        assert_left_out(&found, why);
    }
}

#[test]
fn a_confined_service_neither_captures_a_name_nor_calls_another_stack() {
    let user = service("app_web", &[("uses", "sso"), SSO]);
    let thief = Service { name: "authelia".to_owned(), ..service("team_x!", &[]) };
    let found = resolved(&user, &[], vec![thief, service("infra_authelia", &[])]);
    assert_eq!(found.services, map(&[("authelia", "infra_authelia")]));
    let borrower = service("app_web", &[("uses", "sso")]);
    let others = vec![service("team_admin", &[SSO]), service("team_authelia!", &[])];
    assert_eq!(resolved(&borrower, &[], others).services, Labels::new());
    let prober = service("team_web!", &[("weft.http.forward-auth", "http://shop_db:5432/")]);
    assert_eq!(resolved(&prober, &[], vec![service("shop_db", &[])]).calls, BTreeSet::new());
}

#[test]
fn a_borrowed_chain_is_not_completed_with_a_namesake() {
    let chain = ("m.secure.chain.middlewares", "auth");
    let user = service("app_web", &[("uses", "secure"), ("m.auth.compress", "true")]);
    let found = resolved(&user, &[], vec![service("infra_x", &[chain, USERS])]);
    assert_left_out(&found, "auth@swarm cannot be used: it means something else");
}

#[test]
fn what_a_service_can_take_from_others_is_limited() {
    let large = "x".repeat(129 << 10);
    let user = service("web", &[("uses", "big@file")]);
    assert_left_out(&resolved(&user, &[("big.addprefix.prefix", &large)], Vec::new()), "128 KiB");
    let mut caller = service("web", &[]);
    let call = |n| (format!("weft.http.r{n}.forward-auth"), format!("http://h{n}/"));
    caller.labels.extend((0..17).map(call));
    assert_left_out(&resolved(&caller, &[], Vec::new()), "at most 16 hosts");
}

#[test]
fn hidden_middlewares_keep_their_form_but_no_secret() {
    let mut middlewares = map(&[
        ("a.basicauth.users", "ada:secret"),
        ("b@file.headers.customrequestheaders.x-key", "secret"),
        ("b@file.headers.customrequestheaders.x-gone", ""),
        ("b@file.headers.customresponseheaders.x-key", "secret"),
        ("c.forwardauth.address", "http://me:secret@auth:80/verify?token=secret"),
        ("d.plugin.bouncer.key", "secret"),
    ]);
    hide_secrets(&mut middlewares);
    assert!(!format!("{middlewares:?}").contains("secret"), "{middlewares:?}");
    assert_eq!(middlewares["c.forwardauth.address"], "http://hidden@auth:80/verify?hidden");
    assert_eq!(middlewares["b@file.headers.customrequestheaders.x-gone"], "");
}

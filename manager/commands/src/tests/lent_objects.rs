//! Tests what the users of stack `shop` can do with the network `net1` and the secret `pw1` of an admin.

use crate::error::ApiError;
use crate::{network, secret_or_config, service};
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_core::store::State;
use weft_proto::object::{Object, Service};
use weft_proto::spec::SecretOrConfigKind::Secret;
use weft_proto::spec::{Image, NetworkRef, STACK_LABEL, ServiceSpec, TaskSpec};

type Give = fn(&mut TaskSpec);

/// Each with the allowance for it.
const GIFTS: [(&str, Give); 2] = [
    ("network=net1", |task| {
        let id = fixture::network(1).id;
        task.networks.push(NetworkRef { id, aliases: Vec::new(), address: None });
    }),
    ("secret=pw1", |task| task.files.push(fixture::file(&fixture::secret(1, 1), 1))),
];

fn shop() -> Scope {
    Scope::stack(fixture::name("shop"))
}

fn of_shop(n: u8, give: Give) -> Service {
    let mut service = fixture::service(n, 1);
    service.spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
    let mut task = TaskSpec::of_image(Image::of("nginx".parse().unwrap()));
    give(&mut task);
    service.spec.task = task.into();
    service
}

fn cluster(more: Vec<Object>) -> State {
    let mut objects: Vec<Object> = vec![fixture::cluster().into()];
    for n in [1, 2] {
        objects.extend([fixture::network(n).into(), fixture::secret(n, 1).into()]);
    }
    objects.extend(more);
    fixture::state(objects)
}

fn listed(state: &State) -> Vec<String> {
    let networks = network::list(state, &shop(), "").unwrap().into_iter();
    let secrets = secret_or_config::list(state, &shop(), Secret, "").unwrap().into_iter();
    let networks = networks.map(|it| format!("network={}", it.spec.name));
    networks.chain(secrets.map(|(it, _)| format!("secret={}", it.spec.name))).collect()
}

fn create(state: &State, give: Give) -> Result<ServiceSpec, ApiError> {
    let Service { id, spec, .. } = of_shop(2, give);
    Ok(service::create(state, &shop(), id, &(&spec).into())?.outcome.spec)
}

#[test]
fn what_one_service_has_is_listed_but_given_to_no_other() {
    for (allowance, give) in GIFTS {
        let state =
            cluster(vec![fixture::stack_user(1, "shop", &[]).into(), of_shop(1, give).into()]);
        assert_eq!(listed(&state), [allowance]);
        let refusal = create(&state, give).unwrap_err().to_string();
        assert!(refusal.contains(&format!("--allow {allowance}")), "{refusal}");
    }
}

#[test]
fn what_is_allowed_can_be_used_but_not_removed() {
    for (allowance, give) in GIFTS {
        let state = cluster(vec![fixture::stack_user(1, "shop", &[allowance]).into()]);
        assert_eq!(listed(&state), [allowance]);
        create(&state, give).unwrap();
        assert!(network::remove(&state, &shop(), "net1").is_err());
        assert!(secret_or_config::remove(&state, &shop(), Secret, "pw1").is_err());
    }
}

#[test]
fn an_allowance_for_another_stack_or_object_gives_nothing() {
    for (allowance, give) in GIFTS {
        let other_stack = fixture::stack_user(1, "blog", &[allowance]);
        let other_objects = fixture::stack_user(2, "shop", &["network=pw1", "secret=net1"]);
        let state = cluster(vec![other_stack.into(), other_objects.into()]);
        assert_eq!(listed(&state), [""; 0]);
        assert!(create(&state, give).is_err());
    }
}

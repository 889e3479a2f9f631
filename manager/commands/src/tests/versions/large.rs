//! Tests secrets that many services use, and services that use many secrets.

use super::client::{Files, stored};
use crate::tests::releases::stack::{request, service};
use crate::tests::world::World;
use weft_core::fixture;
use weft_proto::command::Change;
use weft_proto::spec::{Mode, SecretOrConfigKind};
use weft_proto::{ServiceId, wire};

/// Adds services outside of the stack, each with 8 KB of variables in its spec and in the one before.
fn add_users(world: &mut World, count: u32) {
    for number in 0..count {
        let mut service = fixture::service(1, 1);
        service.id = ServiceId::from_entropy(u128::from(number) + (1 << 64));
        service.spec.name = fixture::name(&format!("user{number}"));
        service.spec.mode = Mode::Replicated { replicas: 0 };
        service.spec.task.env = vec![format!("A={}", "a".repeat(8_000))];
        service.spec.task.files = vec![fixture::file(&world.shared(), 1)];
        service.previous = Some(Box::new(service.spec.clone()));
        world.write(vec![Change::create(service)]);
    }
}

fn count_on(world: &World, version: u64) -> usize {
    world.view().services().filter(|it| it.spec.task.files[0].version == version).count()
}

#[test]
fn a_secret_of_500_large_services_is_replaced_without_its_client_and_by_any_leader() {
    let mut world = World::sharing(stored(SecretOrConfigKind::Secret, false));
    add_users(&mut world, 500);
    let number = world.begin(&Files::of("v2", "v2 3 1").with("first"));
    world.pass(1);
    world.replace("second");
    assert_eq!(world.outcome(number), "rolled-back");
    assert_eq!(count_on(&world, 2), 502);

    world.roll_back_service("user7");
    world.pass(1);
    assert_eq!(count_on(&world, 1), 1, "the replacement has ended");
}

#[test]
fn a_deployment_gives_a_new_value_to_many_services_outside_of_it_and_not_yet_to_its_own() {
    let mut world = World::sharing(stored(SecretOrConfigKind::Config, false));
    add_users(&mut world, 100);
    world.prepare(&Files::of("v2", "v2").with("second"));
    world.pass(1);
    assert_eq!((count_on(&world, 1), count_on(&world, 2)), (2, 100));
}

#[test]
fn a_deployment_does_not_take_a_replacement_under_way_from_its_services() {
    let mut world = World::sharing(stored(SecretOrConfigKind::Secret, false));
    add_users(&mut world, 100);
    world.replace("second");
    world.prepare(&Files::of("v2", "v2").with("third"));
    world.pass(1);
    assert_eq!((count_on(&world, 2), count_on(&world, 3)), (2, 100));
}

#[test]
fn a_release_of_many_large_services_goes_on_while_their_secret_is_replaced_in_batches() {
    let secret = stored(SecretOrConfigKind::Secret, false);
    let mut world = World::with_node(vec![secret.clone().into()]);
    let stack = |command: &str| {
        let one = |number| {
            service(&format!("web{number}"), command, |spec| {
                spec.task.env = vec![format!("A={}", "a".repeat(8_000))];
                spec.task.files = vec![fixture::file(&secret, 1)];
            })
        };
        Vec::from_iter((0..24).map(one))
    };
    world.deploy(stack("v1"));
    let number = world.submit(request(stack("v2"))).unwrap();
    world.pass(2);
    world.replace("second");
    assert!(!world.shared().rollouts.is_empty());
    assert_eq!((world.outcome(number).as_str(), count_on(&world, 2)), ("succeeded", 24));
}

#[test]
fn twenty_services_with_fifty_secret_variables_each_fit_into_a_release_that_changes_them_all() {
    let secrets = Vec::from_iter((1..=50).map(|number| {
        let mut secret = fixture::secret(number, 1);
        secret.spec.name = format!("shop_DATABASE_PASSWORD_{number}").parse().unwrap();
        secret
    }));
    let mut world = World::with_node(secrets.iter().cloned().map(Into::into).collect());
    let stack = |command: &str| -> Vec<wire::SubmittedService> {
        let one = |number| {
            service(&format!("web{number}"), command, |spec| {
                for secret in &secrets {
                    let name = &secret.spec.name;
                    spec.task.env.push(format!("{}=${{secret:{name}}}", &name.as_str()[5..]));
                    spec.task.files.push(fixture::variable(secret, 0));
                }
            })
        };
        (0..20).map(one).collect()
    };
    assert_eq!(world.deploy(stack("v1")), "succeeded");
    assert_eq!(world.deploy(stack("v2")), "succeeded");
}

//! Compares the codec with the generated code, which older releases use for the same bytes.

use super::*;
use crate::convert::arbitrary_log::{command, snapshot};
use crate::time::Timestamp;
use crate::{CommandId, fixture};
use proptest::prelude::*;

fn put(objects: Vec<Object>) -> Command {
    let changes = objects.into_iter().map(Change::create).collect();
    Command { id: CommandId::from_entropy(1), at: Timestamp::default(), changes, actor: None }
}

fn task_specs(command: &Command) -> Vec<Shared<TaskSpec>> {
    let spec = |change: &Change| match change {
        Change::Put { object: Object::Service(service), .. } => service.spec.task.clone(),
        Change::Put { object: Object::Task(task), .. } => task.spec.clone(),
        Change::Put { .. }
        | Change::Delete { .. }
        | Change::Guard { .. }
        | Change::UpdateRelease(_) => unreachable!(),
    };
    command.changes.iter().map(spec).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn commands_have_the_same_fields_as_with_the_generated_code(command in command()) {
        let generated = wire::Command::from(&command);
        prop_assert_eq!(&wire::Command::decode(&*command.encode()).unwrap(), &generated);
        for bytes in [command.encode(), generated.encode_to_vec()] {
            prop_assert_eq!(Decoder::default().valid_command(&bytes), Some(command.clone()));
        }
    }

    #[test]
    fn snapshots_have_the_same_fields_as_with_the_generated_code(snapshot in snapshot()) {
        let (bytes, mut objects) = (snapshot.encode(), Vec::new());
        let generated = wire::StoreSnapshot::from(&snapshot);
        prop_assert_eq!(wire::StoreSnapshot::decode(&*bytes).unwrap(), generated);
        StoreSnapshot::decode_stream(&mut &*bytes, |piece| objects.extend(piece.objects)).unwrap();
        prop_assert_eq!(objects, snapshot.objects);
    }

    #[test]
    fn the_size_of_a_spec_is_that_of_its_message(
        service in crate::convert::arbitrary_service::service()
    ) {
        let message = wire::ServiceSpec::from(&service.spec);
        prop_assert_eq!(service.spec.encoded_len(), message.encoded_len());
    }
}

#[test]
fn every_damaged_command_has_the_same_outcome_as_with_the_generated_code() {
    let mut service = fixture::service(1, 1);
    service.previous = Some(Box::new(service.spec.clone()));
    let task = fixture::task(1, &service);
    let intact = put(vec![service.into(), task.into(), fixture::network(1).into()]).encode();
    let mut decoder = Decoder::default();
    let _known = decoder.command(&intact).unwrap();
    for at in 0..intact.len() {
        assert_eq!(decoder.command(&intact[..at]), Command::decode(&intact[..at]), "{at}");
        for bit in 0..8 {
            let mut bytes = intact.clone();
            bytes[at] ^= 1 << bit;
            assert_eq!(decoder.command(&bytes), Command::decode(&bytes), "{at}, {bit}");
        }
    }
}

#[test]
fn equal_specs_are_decoded_once() {
    let service = fixture::service(1, 1);
    let bytes = put(vec![fixture::task(1, &service).into(), service.into()]).encode();
    let mut decoder = Decoder::default();
    let specs = [(); 2].map(|()| task_specs(&decoder.command(&bytes).unwrap())).concat();
    assert!(specs.iter().all(|spec| spec.is_same(&specs[0])));
}

#[test]
fn specs_that_nothing_uses_are_forgotten() {
    let mut decoder = Decoder::default();
    let mut decode = |version| {
        let mut service = fixture::service(1, 1);
        service.spec.task.force_update = version;
        task_specs(&decoder.command(&put(vec![service.into()]).encode()).unwrap()).remove(0)
    };
    let kept = decode(0);
    (1..2_000).for_each(|version| drop(decode(version)));
    assert!(decode(0).is_same(&kept));
    assert!(decoder.specs.len() <= MIN_SWEEP_BYTES / size_of::<TaskSpec>());
}

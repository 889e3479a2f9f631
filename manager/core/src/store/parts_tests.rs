use super::*;
use crate::fixture::{
    cluster, command, large_release, network, oldest_cluster, service, state, try_changes,
};
use weft_proto::command::{Proposal, StoreSnapshot};
use weft_proto::convert::Decoder;
use weft_proto::object::StackRelease;

fn start() -> State {
    state(vec![cluster().into()])
}

/// A command of three parts, whose release has this reason.
fn submit(reason: &str) -> Command {
    let release = StackRelease { reason: reason.to_owned(), ..large_release(12, 100_000) };
    command(7, Timestamp::default(), vec![Change::create(network(1)), Change::create(release)])
}

fn parts(command: &Command, upload: u128) -> [CommandPart; 3] {
    let entries = LogEntries::of(&start(), command, || CommandId::from_entropy(upload)).unwrap();
    let decode = |entry: &Vec<u8>| {
        assert!((MAX_ENTRY_BYTES / 4..MAX_ENTRY_BYTES).contains(&entry.len()));
        let Proposal::Part(part) = Decoder::default().proposal(entry).unwrap() else {
            panic!("it is a whole command");
        };
        part
    };
    Vec::from_iter(entries.earlier.iter().chain([&entries.last]).map(decode)).try_into().unwrap()
}

fn send(state: &mut State, part: &CommandPart) -> CommandResult {
    let index = state.index() + 1;
    let (result, ..) = state.transact_part(index, part.clone());
    state.advance(index);
    result
}

fn reasons(state: &State) -> Vec<&str> {
    state.releases().map(|release| release.reason.as_str()).collect()
}

#[test]
fn a_large_command_is_applied_with_its_last_part_and_only_once() {
    let (mut state, [first, second, last]) = (start(), parts(&submit("a"), 1));
    for part in [&first, &first, &second, &first, &second] {
        send(&mut state, part).unwrap();
        assert_eq!((state.releases().count(), state.networks().count()), (0, 0));
    }
    let revision = send(&mut state, &last).unwrap();
    assert_eq!((reasons(&state), state.networks().count()), (vec!["a"], 1));
    let stored = state.releases().next().unwrap();
    assert!(stored.services == large_release(12, 100_000).services);
    for part in [&last, &first] {
        assert_eq!(send(&mut state, part), Ok(revision));
        assert!(state.parts.is_empty());
    }
}

#[test]
fn a_replica_that_starts_from_a_snapshot_between_two_parts_completes_the_command() {
    let (mut live, [first, second, last]) = (start(), parts(&submit("a"), 1));
    send(&mut live, &first).unwrap();
    let mut bytes = Vec::new();
    live.write_snapshot(&mut bytes).unwrap();
    assert!(bytes == live.to_snapshot().encode());
    let mut restored = State::default();
    StoreSnapshot::decode_stream(&mut &*bytes, |piece| restored.restore_piece(piece)).unwrap();
    assert_eq!(restored.hash(), live.hash());
    assert_ne!(start().at_index(live.index()).hash(), live.hash());
    for state in [&mut live, &mut restored] {
        send(state, &second).unwrap();
        send(state, &last).unwrap();
    }
    assert_eq!((reasons(&restored), restored.hash()), (vec!["a"], live.hash()));
}

#[test]
fn two_decisions_for_one_request_are_not_mixed_and_one_is_applied() {
    let (mut state, one, other) = (start(), parts(&submit("a"), 1), parts(&submit("b"), 2));
    for part in [&one[0], &other[0], &one[1], &other[1]] {
        send(&mut state, part).unwrap();
    }
    let revision = send(&mut state, &other[2]).unwrap();
    assert_eq!(send(&mut state, &one[2]), Ok(revision));
    assert_eq!((reasons(&state), state.parts.len()), (vec!["b"], 0));
}

#[test]
fn a_large_command_with_a_conflict_leaves_nothing_behind() {
    let mut state = state(vec![cluster().into(), network(1).into()]);
    let [first, second, last] = parts(&submit("a"), 1);
    send(&mut state, &first).unwrap();
    send(&mut state, &second).unwrap();
    assert_eq!(send(&mut state, &last).unwrap_err().kind, ConflictKind::Exists);
    assert_eq!(send(&mut state, &last), Err(missing_parts()));
    assert_eq!((state.releases().count(), state.parts.len()), (0, 0));
}

#[test]
fn abandoned_parts_are_dropped_by_a_later_command() {
    let (mut state, [first, second, _]) = (start(), parts(&submit("a"), 1));
    send(&mut state, &first).unwrap();
    let later = |wait| try_changes(&state, first.at.after(wait), Vec::new()).state;
    assert!(send(&mut later(ABANDONED_AFTER), &second).is_ok());
    let mut too_late = later(ABANDONED_AFTER + Duration::from_secs(1));
    assert!(too_late.parts.is_empty());
    assert_eq!(send(&mut too_late, &second), Err(missing_parts()));
}

#[test]
fn the_command_that_began_first_makes_room() {
    let (mut state, one, other) = (start(), parts(&submit("a"), 1), parts(&submit("b"), 2));
    for part in [&one[0], &other[0], &other[1]] {
        state.keep_part(part.clone(), MAX_ENTRY_BYTES);
    }
    assert_eq!(send(&mut state, &one[1]), Err(missing_parts()));
    send(&mut state, &other[2]).unwrap();
    assert_eq!(reasons(&state), ["b"]);
}

#[test]
fn only_a_release_in_a_finalized_cluster_takes_several_entries() {
    let count = |state: &State, command: &Command| {
        let entries = LogEntries::of(state, command, || CommandId::from_entropy(1));
        entries.ok().map(|it| it.earlier.len() + 1)
    };
    assert_eq!(count(&start(), &submit("a")), Some(3));
    assert_eq!(count(&state(vec![oldest_cluster().into()]), &submit("a")), None);

    let mut web = service(1, 1);
    web.spec.task.env = vec![format!("A={}", "x".repeat(100_000))];
    let write = |times| command(1, Timestamp::default(), vec![Change::update(web.clone()); times]);
    assert_eq!([10, 11].map(|times| count(&start(), &write(times))), [Some(1), None]);
}

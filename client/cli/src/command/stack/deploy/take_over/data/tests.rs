//! Compares the mounts of containers, as Docker describes them, with those of services.

use super::*;
use crate::command::stack::files::SOURCES;
use serde_json::{Value, json};
use weft_archive::read_tree;
use weft_stack::{Project, SourceFile, Surroundings};

const PROJECT: &str = "/srv/no-such-shop";

fn as_written(path: &Path) -> PathBuf {
    path.to_owned()
}

/// Returns a stack whose service `app` has these keys.
fn stack(keys: &str) -> Stack {
    let text = format!(
        "services: {{app: {{image: a, {keys}}}}}\n\
         volumes: {{db: {{}}, old: {{external: true, name: legacy}}}}"
    );
    let file = SourceFile { name: "compose.yaml".to_owned(), bytes: text.into_bytes() };
    let project = Project::read(&[file], Path::new(PROJECT), SOURCES, false).unwrap();
    project.stack("shop", &[], SOURCES).unwrap()
}

fn container(one_off: &str, mounts: &[Value]) -> Container {
    let labels = json!({"com.docker.compose.service": "app", "com.docker.compose.oneoff": one_off});
    serde_json::from_value(json!({
        "Id": "1", "Name": "/shop-app-1", "Image": "sha256:1", "State": {"Running": true},
        "Config": {"Image": "a", "Labels": labels},
        "HostConfig": {"RestartPolicy": {"Name": "no", "MaximumRetryCount": 0}},
        "Mounts": mounts,
    }))
    .unwrap()
}

fn app(mounts: &[Value]) -> Container {
    container("False", mounts)
}

fn volume(name: &str, target: &str) -> Value {
    json!({"Name": name, "Source": "/var/lib/docker/volumes/x/_data", "Destination": target, "RW": true})
}

fn anonymous(target: &str) -> Value {
    volume(&"a".repeat(64), target)
}

fn bind(source: &str, target: &str, is_writable: bool) -> Value {
    json!({"Source": Path::new(PROJECT).join(source), "Destination": target, "RW": is_writable})
}

/// Returns the data that would be left behind.
fn left(stack: &mut Stack, containers: &[Container], copies: &Copies) -> Vec<String> {
    let mut obstacles = Obstacles::default();
    adopt(stack, containers, copies, &as_written, &mut obstacles);
    obstacles.mistakes
}

#[test]
fn named_and_external_volumes_are_left_only_if_the_service_mounts_others() {
    let containers = [app(&[volume("shop_db", "/db"), volume("legacy", "/old")])];
    let mut same = stack("volumes: ['db:/db', 'old:/old']");
    assert!(left(&mut same, &containers, &Copies::new()).is_empty());
    let mut swapped = stack("volumes: ['old:/db', 'db:/old']");
    assert_eq!(left(&mut swapped, &containers, &Copies::new()).len(), 2);
}

#[test]
fn an_anonymous_volume_is_mounted_whether_the_file_or_the_image_declares_it() {
    for keys in ["volumes: [/data]", "init: true"] {
        let mut stack = stack(keys);
        assert!(left(&mut stack, &[app(&[anonymous("/data")])], &Copies::new()).is_empty());
        let mounts = &stack.services[0].spec.task.as_ref().unwrap().mounts;
        let sources: Vec<&str> = mounts.iter().map(|it| it.source.as_str()).collect();
        assert_eq!(sources.concat(), "a".repeat(64), "{keys}");
    }
}

fn mounts_of(stack: &Stack) -> &[wire::Mount] {
    &stack.services[0].spec.task.as_ref().unwrap().mounts
}

/// Returns a stack that has taken over an anonymous volume.
fn moved_in(keys: &str) -> Stack {
    let mut moved = stack(keys);
    assert!(left(&mut moved, &[app(&[anonymous("/data")])], &Copies::new()).is_empty());
    moved
}

/// Returns the volume of a mount as managers list it, once its service is removed.
fn kept(mount: &wire::Mount) -> wire::VolumeListing {
    let spec = wire::VolumeSpec {
        name: mount.source.clone(),
        labels: mount.labels.clone(),
        ..wire::VolumeSpec::default()
    };
    let record = wire::Volume { spec: Some(spec), ..wire::Volume::default() };
    wire::VolumeListing { volume: Some(record), ..wire::VolumeListing::default() }
}

fn deployed_anew(keys: &str, listings: &[wire::VolumeListing]) -> Stack {
    let mut again = stack(keys);
    return_anonymous_volumes(&mut again, &Deployed::default(), listings);
    again
}

#[test]
fn a_stack_that_was_removed_gets_its_anonymous_volume_again() {
    for keys in ["volumes: [/data]", "init: true"] {
        let first = moved_in(keys);
        let again = deployed_anew(keys, &[kept(&mounts_of(&first)[0])]);
        assert_eq!(mounts_of(&again), mounts_of(&first), "{keys}");
    }
}

#[test]
fn a_kept_anonymous_volume_does_not_override_the_file() {
    let listings = [kept(&mounts_of(&moved_in("init: true"))[0])];
    for keys in ["volumes: ['db:/data']", "labels: [weft.data.ignore=/data]"] {
        assert_eq!(mounts_of(&deployed_anew(keys, &listings)), mounts_of(&stack(keys)), "{keys}");
    }
}

#[test]
fn an_anonymous_volume_returns_only_if_it_is_the_one_unused_volume_of_that_service() {
    let own = mounts_of(&moved_in("init: true"))[0].clone();
    let relabelled = |key: &str, value: &str| {
        let mut mount = own.clone();
        let label = mount.labels.iter_mut().find(|label| label.key == key).unwrap();
        value.clone_into(&mut label.value);
        kept(&mount)
    };
    let cases = [
        vec![relabelled(DOCKER_STACK_LABEL, "blog")],
        vec![relabelled(ANONYMOUS_LABEL, "shop_db:/data")],
        vec![relabelled(ANONYMOUS_LABEL, "")],
        vec![wire::VolumeListing { services: vec!["other".to_owned()], ..kept(&own) }],
        vec![kept(&own), kept(&wire::Mount { source: "b".repeat(64), ..own.clone() })],
    ];
    for listings in cases {
        assert!(mounts_of(&deployed_anew("init: true", &listings)).is_empty(), "{listings:?}");
    }
}

#[test]
fn an_anonymous_volume_is_left_by_replicas_and_under_another_mount() {
    for keys in ["deploy: {replicas: 2}", "volumes: ['db:/data']"] {
        let found = left(&mut stack(keys), &[app(&[anonymous("/data")])], &Copies::new());
        assert!(found.concat().contains("shop-app-1 keeps /data in volume aaa"), "{keys}");
    }
    let scaled = [app(&[anonymous("/data")]), app(&[anonymous("/data")])];
    assert_eq!(left(&mut stack("init: true"), &scaled, &Copies::new()).len(), 2);
}

#[test]
fn secrets_sockets_tmpfs_and_ignored_paths_are_no_data() {
    let mounts = [
        bind("password.txt", "/run/secrets/password", false),
        bind("/var/run/docker.sock", "/var/run/docker.sock", true),
        json!({"Type": "tmpfs", "Source": "", "Destination": "/scratch", "RW": true}),
        anonymous("/tmp"),
        volume("shop_cache", "/cache"),
    ];
    let mut stack = stack("labels: [weft.data.ignore=/cache]");
    assert!(left(&mut stack, &[app(&mounts)], &Copies::new()).is_empty());
}

#[test]
fn the_mounts_of_a_one_off_container_do_not_count() {
    let mut stack = stack("volumes: ['./up:/up']");
    let containers = [container("True", &[bind("up", "/up", true), anonymous("/data")])];
    assert!(written_sources(&stack, &containers, &as_written).is_empty());
    assert!(left(&mut stack, &containers, &Copies::new()).is_empty());
}

#[test]
fn a_source_is_written_if_both_container_and_task_can_write_to_it() {
    let stack = stack("volumes: ['./up:/up', './now-ro:/a:ro', './was-ro:/b', '/srv/media:/c']");
    let containers = [app(&[
        bind("up", "/up", true),
        bind("now-ro", "/a", true),
        bind("was-ro", "/b", false),
        bind("/srv/media", "/c", true),
    ])];
    let expected = BTreeSet::from([Path::new(PROJECT).join("up")]);
    assert_eq!(written_sources(&stack, &containers, &as_written), expected);
}

#[test]
fn a_directory_that_becomes_a_volume_is_left_unless_it_is_copied_there() {
    let mut stack = stack("volumes: ['./up:/up', './up/inner:/inner']");
    stack.place_binds(&Surroundings::new(&read_tree)).unwrap();
    let containers = [app(&[bind("up", "/up", true), bind("up/inner", "/inner", true)])];
    assert_eq!(left(&mut stack, &containers, &Copies::new()).len(), 2);

    let name = stack.volumes[0].spec.name.clone();
    let copies = Copies::from([(Path::new(PROJECT).join("up"), name)]);
    assert!(left(&mut stack, &containers, &copies).is_empty());
    let of_other_checkout = [app(&[bind("/srv/other/up", "/up", true)])];
    assert_eq!(left(&mut stack, &of_other_checkout, &copies).len(), 1);
}

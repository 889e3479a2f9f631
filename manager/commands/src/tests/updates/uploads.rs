//! Tests when the old and the new task of a site share its directory.

use super::*;
use crate::service::update_order;
use weft_core::volumes::overlap_obstacle;

/// A site on n1 with this mount, in which the node has found these files.
fn site_with(mount: Mount, files: Option<StoredFiles>) -> World {
    let mut web = service(1, 1);
    web.spec.ports = vec![tcp_port(9080, 80)];
    web.spec.update.automatic_order = true;
    web.spec.task.mounts = vec![mount];
    let source = Task::planned(web.id, &web.spec, 1).data_mounts(None).remove(0).source;
    let with_data = |n: u16| {
        let mut node = node(n);
        let copy = DataCopy { content: Content::Data, ..DataCopy::default() };
        node.description.data.copies.insert(source.clone(), copy);
        node
    };
    let mut first = with_data(1);
    first.description.data.stored_files.extend(files.map(|files| (source.clone(), files)));
    let mut world = World::settled(vec![first.into(), web.into()]);
    if matches!(source, DataSource::Bind(_)) {
        world.change_node(node_id(1), |node| {
            node.description.data.copies.entry(source.clone()).or_default().content = Content::Data;
        });
        world.write(vec![Change::create(with_data(2))]);
    }
    world
}

/// Updates the site, and returns the warning, and whether the new task starts beside the old one.
fn update(world: &mut World, change: impl FnOnce(&mut ServiceSpec)) -> (Option<String>, bool) {
    world.update(|spec| {
        force(spec);
        change(spec);
    });
    let warning = update_order::warning(&world.view(), &world.service());
    while world.plan() {}
    let overlaps = world.live().iter().all(|task| task.replaces.is_none());
    completes(world, 1);
    (warning, overlaps)
}

fn state_overlap(spec: &mut ServiceSpec) {
    spec.task.options.labels.insert(OVERLAP_DATA_LABEL.to_owned(), "/up".to_owned());
}

#[test]
fn a_site_with_uploads_starts_first_on_their_node() {
    for mount in [volume("up"), bind()] {
        let mut world = site_with(mount, Some(StoredFiles::Uploads));
        assert_eq!(update(&mut world, |_| {}), (None, true));
        assert_eq!(world.live()[0].node, Some(node_id(1)));
    }
}

#[test]
fn a_site_with_other_files_stops_first_and_says_why() {
    let cases = [
        (None, "is not known to hold only uploads", false),
        (Some(StoredFiles::Nothing), "has no uploads yet", true),
        (Some(StoredFiles::Other("users.json".to_owned())), "\"users.json\" may hold", true),
        (Some(StoredFiles::Database("app.db".to_owned())), "\"app.db\" belongs to a", false),
    ];
    for (files, why, label_helps) in cases {
        let mut world = site_with(volume("up"), files);
        let (warning, overlaps) = update(&mut world, |_| {});
        let warning = warning.unwrap();
        assert!(!overlaps && warning.contains("volume up") && warning.contains(why), "{warning}");
        assert_eq!(warning.contains(OVERLAP_DATA_LABEL), label_helps, "{warning}");
        assert_eq!(update(&mut world, state_overlap).1, label_helps);
    }
}

#[test]
fn an_update_says_that_it_has_stopped_first_for_a_file_that_has_just_arrived() {
    let mut world = site_with(volume("up"), Some(StoredFiles::Uploads));
    world.update(force);
    assert_eq!(update_order::warning(&world.view(), &world.service()), None);
    world.change_node(node_id(1), |node| {
        for files in node.description.data.stored_files.values_mut() {
            *files = StoredFiles::Other("users.csv".to_owned());
        }
    });
    while world.plan() {}
    completes(&mut world, 1);
    let note = world.service().update.unwrap().message;
    assert!(note.contains("stopping first") && note.contains("volume up"), "{note}");
}

#[test]
fn without_room_beside_its_uploads_a_site_stops_first_instead_of_using_another_node() {
    let mut world = site_with(bind(), Some(StoredFiles::Uploads));
    let reserve = |spec: &mut ServiceSpec| spec.task.reservations.nano_cpus = 3 * CPU;
    update(&mut world, reserve);
    assert!(!update(&mut world, reserve).1);
}

#[test]
fn a_site_stops_first_if_the_update_deploys_other_files_beside_its_uploads() {
    let world = site_with(volume("up"), Some(StoredFiles::Uploads));
    let view = world.view();
    let mut old = world.live().remove(0);
    let MountSource::Volume(source) = &mut old.spec.mounts[0].source else { unreachable!() };
    source.labels.insert(BIND_FILES_LABEL.to_owned(), "true".to_owned());
    let tree = FileRef { mode: TREE_MODE, target: "/up".to_owned(), ..file(&secret(1, 2), 1) };
    old.spec.files = vec![tree];
    let mut new = old.clone();
    assert_eq!(overlap_obstacle(&view, &old, &new), None);
    new.spec.files[0].version = 2;
    assert!(overlap_obstacle(&view, &old, &new).unwrap().gets_files);
}

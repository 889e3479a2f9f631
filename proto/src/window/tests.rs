use super::*;
use crate::fixture;
use prost_reflect::{DescriptorPool, MessageDescriptor};
use std::collections::BTreeSet;

fn stored_object(descriptors: &[u8]) -> MessageDescriptor {
    DescriptorPool::decode(descriptors).unwrap().get_message_by_name("weft.v1.Object").unwrap()
}

/// Lists the fields of a message, and of all that it contains, which its `released` form lacks.
fn added_fields(today: MessageDescriptor, released: &MessageDescriptor) -> BTreeSet<String> {
    let mut added = BTreeSet::new();
    let mut seen = BTreeSet::new();
    let mut left = vec![today];
    while let Some(message) = left.pop() {
        if !seen.insert(message.full_name().to_owned()) {
            continue;
        }
        let before = released.parent_pool().get_message_by_name(message.full_name());
        for field in message.fields() {
            if before.as_ref().is_some_and(|it| it.get_field(field.number()).is_some()) {
                left.extend(field.kind().as_message().cloned());
            } else {
                added.insert(format!("{}.{}", message.name(), field.name()));
            }
        }
    }
    added
}

#[test]
fn every_stored_field_that_the_previous_release_lacks_is_listed() {
    let (dir, number) = (env!("CARGO_MANIFEST_DIR"), ProtocolVersion::PREVIOUS.number());
    let released =
        std::fs::read(format!("{dir}/../tests/released/v{number}/protocol.fds")).unwrap();
    let added = added_fields(stored_object(wire::DESCRIPTORS), &stored_object(&released));
    let listed: BTreeSet<_> = NEW_FIELDS.iter().map(|(name, _)| (*name).to_owned()).collect();
    assert_eq!(added, listed, "NEW_FIELDS must list the added fields");
}

#[test]
fn a_cluster_uses_new_fields_only_once_it_is_finalized() {
    let old = fixture::oldest_cluster();
    assert_eq!(new_field(&old.clone().with_allowances().into()), None);
    assert_eq!(wire::Cluster::from(&old).protocol, 0);
    assert!(new_field(&old.finalized(Default::default()).into()).is_some());
}

#[test]
fn nodes_report_all_features_and_a_stored_list_stays_as_it_is() {
    let all = Features::default().to_wire();
    assert_eq!(all.len(), 55);
    for stored in [&all[..], &all[..7], &[]] {
        assert_eq!(Features::from_wire(stored).to_wire(), stored);
    }
}

#[test]
fn the_stored_generation_follows_the_labels() {
    let labeled = |old: &Service, labels: &[KeptLabel]| {
        let mut service = old.clone();
        let pairs = labels.iter().map(|it| (it.key().to_owned(), it.value().to_owned()));
        service.spec.labels = pairs.collect();
        mirror_labels(&mut service, Some(&old.spec));
        service
    };
    let named = labeled(&fixture::service(1, 1), &KeptLabel::ALL);
    assert_eq!(named.generation, Generation::FIRST);
    let hidden = labeled(&named, &[KeptLabel::RoutesFromLabels]);
    assert_eq!(hidden.generation, Generation::SECOND);
    assert!(!hidden.hostnames().are_task_names());

    let unmigrated = Service { generation: Generation::FIRST, ..fixture::service(1, 1) };
    assert!(labeled(&unmigrated, &[]).hostnames().are_task_names());
}

#[test]
fn a_request_for_a_former_behavior_is_refused_and_one_for_todays_is_not() {
    let check = |strict_access, defaults| {
        let request = wire::UpdateClusterRequest { strict_access, defaults, ..Default::default() };
        check_settings(&request).is_ok()
    };
    assert!(check(None, None) && check(Some(true), Some(3)));
    assert!(!check(Some(false), None) && !check(None, Some(2)));
}

#[test]
fn a_client_that_does_not_know_a_label_cannot_deploy_against_it() {
    let mut old = fixture::service(1, 1).spec;
    old.labels = KeptLabel::ALL.map(|it| (it.key().to_owned(), it.value().to_owned())).into();
    old.task.options.labels.insert("traefik.enable".to_owned(), "true".to_owned());
    let tree = |version| FileRef {
        mode: crate::spec::TREE_MODE,
        ..fixture::file(&fixture::secret(1, 2), version)
    };
    old.task.files = vec![tree(1)];
    let ignored = |cluster: Cluster, sent: &ServiceSpec| {
        check_deployed(&cluster, sent, Some(&old), sent).err().map(|error| error.label)
    };
    assert_eq!(ignored(fixture::cluster(), &old), None);

    let mut published = old.clone();
    published.labels.insert("traefik.enable".to_owned(), "true".to_owned());
    assert_eq!(ignored(fixture::cluster(), &published), Some(KeptLabel::RoutesFromLabels));

    let mut other_files = old.clone();
    other_files.task.files = vec![tree(2)];
    assert_eq!(ignored(fixture::cluster(), &other_files), Some(KeptLabel::SendIgnoredFiles));
    assert_eq!(ignored(fixture::oldest_cluster(), &other_files), None, "it still sends them");
}

#[test]
fn secret_variables_wait_for_the_end_of_an_upgrade() {
    let secret = fixture::secret(1, 1);
    let with_variables =
        FileRef { delivery: crate::spec::Delivery::FileWithVariables, ..fixture::file(&secret, 1) };
    for (file, field) in [
        (fixture::file(&secret, 1), None),
        (fixture::variable(&secret, 1), Some("FileReference.variable")),
        (with_variables, Some("FileReference.has_variables")),
    ] {
        let mut service = fixture::service(1, 1);
        service.spec.task.files = vec![file];
        assert_eq!(new_field(&fixture::task(1, &service).into()), field);
        assert_eq!(new_field(&service.into()), field);
    }
}

#[test]
fn a_time_zone_waits_for_the_end_of_an_upgrade() {
    for (text, is_new) in [("30 4 * * *", false), ("CRON_TZ=Europe/Paris 30 4 * * *", true)] {
        let mut job = fixture::service(1, 1);
        job.spec.schedule = Some(text.parse().unwrap());
        assert_eq!(new_field(&job.into()).is_some(), is_new);

        let labels = [(KnownLabel::BackupSchedule.key().to_owned(), text.to_owned())].into();
        let source =
            MountSource::Volume(crate::spec::VolumeSource { labels, ..Default::default() });
        let mut service = fixture::service(1, 1);
        service.spec.task.mounts =
            vec![Mount { target: "/data".to_owned(), read_only: false, source }];
        assert_eq!(new_field(&service.into()).is_some(), is_new);
    }
}

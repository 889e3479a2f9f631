use super::*;
use crate::command::stack::diff_tests::{cluster, stack};
use weft_proto::spec::{Labels, STACK_LABEL, VolumeSpec};
use weft_proto::wire;

fn messages(cluster: &Cluster, text: &str) -> Vec<String> {
    let problems = cluster.problems(&stack(text));
    problems.iter().map(Problem::to_string).collect()
}

#[test]
fn external_objects_must_exist() {
    let missing = messages(
        &cluster().0,
        "services: {a: {image: a, networks: [front, back], secrets: [pw, other]}}\n\
         networks: {front: {external: true}, back: {external: true}}\n\
         secrets: {pw: {external: true}, other: {external: true}}",
    );
    assert_eq!(missing.len(), 2, "{missing:?}");
    assert!(
        missing[0].starts_with("f.yml:2:43: external network back does not exist"),
        "{missing:?}"
    );
    assert!(missing[1].contains("weft secret create other FILE"), "{missing:?}");
}

#[test]
fn a_service_with_another_owner_is_rejected() {
    let existing = |name: &str, owner: Option<&str>| {
        let (mut cluster, _) = cluster();
        let service = &mut cluster.services[0].0;
        service.spec.name = name.parse().unwrap();
        let label = owner.map(|owner| (STACK_LABEL.to_owned(), owner.to_owned()));
        service.spec.labels.extend(label);
        messages(&cluster, "services: {web: {image: a}, db: {image: a}}")
    };
    assert_eq!(existing("shop_web", Some("shop")), [] as [&str; 0]);
    assert_eq!(existing("web", Some("bank")), [] as [&str; 0]);
    for (name, owner, text) in [
        (
            "shop_web",
            Some("bank"),
            "f.yml:1:17: service shop_web belongs to stack bank: use a different name",
        ),
        ("shop_web", None, "belongs to no stack: remove it with"),
        ("shop_WEB", Some("shop"), "differs from shop_web in case only"),
    ] {
        let problems = existing(name, owner);
        assert_eq!(problems.len(), 1, "{problems:?}");
        assert!(problems[0].contains(text), "{problems:?}");
    }
}

#[test]
fn a_secret_with_another_owner_is_not_overwritten() {
    let text = "services: {web: {image: a}}\nsecrets: {pw: {name: pw, content: new}}";
    let (mut cluster, _) = cluster();
    let problems = messages(&cluster, text);
    assert!(
        problems[0]
            .starts_with("f.yml:2:15: secret pw exists, and belongs to no stack: declare it"),
        "{problems:?}"
    );
    let own = (DOCKER_STACK_LABEL.to_owned(), "shop".to_owned());
    cluster.files[0].spec.labels.extend([own]);
    assert_eq!(messages(&cluster, text), [] as [&str; 0]);
}

#[test]
fn an_external_volume_must_exist_for_each_replica() {
    let file = "services: {db: {image: a, volumes: [out:/b, 'slot:/c'], deploy: {replicas: 2}}}\n\
                volumes: {out: {external: true}, slot: {external: true, name: 's-{{.Task.Slot}}'}}";
    let with = |names: &[&str]| {
        let listing =
            |name: &&str| wire::VolumeListing { source: (*name).to_owned(), ..Default::default() };
        messages(&Cluster { listings: names.iter().map(listing).collect(), ..cluster().0 }, file)
    };
    let [out, slot] = with(&["s-1"]).try_into().unwrap();
    assert!(out.starts_with("f.yml:2:16: external volume out does not exist"), "{out}");
    assert!(slot.contains("external volume s-2 does not exist"), "{slot}");
    assert_eq!(with(&["out", "s-1", "s-2"]), [] as [&str; 0]);
}

#[test]
fn a_volume_that_differs_from_the_file_is_refused_unless_it_is_external() {
    let mut cluster = cluster().0;
    let spec = VolumeSpec { name: "data".to_owned(), ..VolumeSpec::default() };
    let volume = wire::Volume {
        id: weft_proto::VolumeId::FIRST.to_string(),
        spec: Some((&spec).into()),
        ..wire::Volume::default()
    };
    cluster.volumes = vec![volume.try_into().unwrap()];
    cluster.listings = vec![wire::VolumeListing { source: spec.name, ..Default::default() }];
    let with = |keys: &str| {
        let services = "services: {db: {image: a, volumes: [data:/a]}}";
        messages(&cluster, &format!("{services}\nvolumes: {{data: {{name: data, {keys}}}}}"))
            .concat()
    };
    assert!(with("driver: rexray").contains("exists with another driver,"));
    assert!(with("driver_opts: {type: nfs}").contains("exists with another driver_opts,"));
    assert_eq!([with(""), with("external: true")], ["", ""]);
}

#[test]
fn a_network_that_differs_from_the_file_is_refused() {
    let mut cluster = cluster().0;
    cluster.networks[0].spec.encrypted = true;
    let with = |keys: &str| {
        let services = "services: {a: {image: a, networks: [front]}}";
        messages(&cluster, &format!("{services}\nnetworks: {{front: {{name: front, {keys}}}}}"))
            .concat()
    };
    for (keys, key) in [
        ("internal: true", "internal"),
        ("internal: true, external: true", "internal"),
        ("attachable: true", "attachable"),
        ("driver_opts: {encrypted: 'false'}", "encrypted"),
        (
            "ipam: {config: [{subnet: 10.77.0.0/24, aux_addresses: {a: 10.77.0.9}}]}",
            "subnet, aux_addresses",
        ),
    ] {
        assert!(with(keys).contains(&format!("another value of {key}, and")), "{}", with(keys));
    }
    assert_eq!([with(""), with("external: true")], ["", ""]);
}

#[test]
fn a_network_or_volume_of_another_stack_is_used_only_if_it_is_declared_external() {
    let (mut cluster, _) = cluster();
    let labels = Labels::from([(DOCKER_STACK_LABEL.to_owned(), "bank".to_owned())]);
    cluster.networks[0].spec.labels = labels.clone();
    cluster.networks[0].spec.encrypted = true;
    cluster.listings.push(wire::VolumeListing { source: "data".to_owned(), ..Default::default() });
    cluster.volumes.push(weft_proto::object::Volume {
        meta: Default::default(),
        id: weft_proto::VolumeId::FIRST,
        spec: VolumeSpec { name: "data".to_owned(), labels, ..VolumeSpec::default() },
        slot: None,
        dump_author: None,
        replaced_at: None,
        hostnames: Default::default(),
        copies: Default::default(),
    });
    let file = |external: bool| {
        format!(
            "services: {{a: {{image: a, networks: [front], volumes: ['data:/d']}}}}\n\
             networks: {{front: {{name: front, external: {external}}}}}\n\
             volumes: {{data: {{name: data, external: {external}}}}}"
        )
    };
    let problems = messages(&cluster, &file(false));
    assert_eq!(problems.len(), 2, "{problems:?}");
    assert!(problems[0].contains("network front belongs to stack bank"), "{problems:?}");
    assert!(problems[1].contains("volume data belongs to stack bank"), "{problems:?}");
    assert_eq!(messages(&cluster, &file(true)), [] as [&str; 0]);
    // A stack that was deployed on the network before can be deployed again.
    cluster.services[0].0.spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
    assert_eq!(messages(&cluster, &file(false)).len(), 1);
}

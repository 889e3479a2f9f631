//! Tests what a deployment sends for secret variables, and what it refuses.

use crate::fake::Fake;
use crate::{Run, weft_with};
use std::path::Path;
use weft_proto::protocol::ProtocolVersion;
use weft_proto::{fixture, wire};

fn upgraded() -> Fake {
    let fake = Fake::start();
    fake.state.lock().unwrap().protocol = ProtocolVersion::CURRENT.number().into();
    fake
}

/// Deploys a service that uses `PW`, which the stack has stored.
fn deploy(fake: &Fake, options: &[&str], variables: &[(&str, &Path)]) -> Run {
    let labels = [("com.docker.stack.namespace", "shop"), ("weft.variable", "PW")]
        .map(|(key, value)| wire::Label { key: key.to_owned(), value: value.to_owned() });
    let spec =
        wire::MaterialSpec { name: "shop_PW".to_owned(), labels: labels.into(), template: false };
    let material = wire::Material {
        id: fixture::secret_or_config_id(1).to_string(),
        kind: wire::MaterialKind::Secret.into(),
        spec: Some(spec),
        versions: vec![wire::MaterialVersion { number: 1, ..Default::default() }],
        ..Default::default()
    };
    let materials = vec![wire::MaterialListing { material: Some(material), ..Default::default() }];
    let listed = wire::ListMaterialsResponse { materials, ..Default::default() };
    fake.cluster.set_response("ListSecrets", &listed);
    fake.cluster.set_response("ListVolumes", &wire::ListVolumesResponse::default());
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("shop.yml");
    let text = "services: {web: {image: app, command: sleep 9, environment: ['A=${PW:?}']}}";
    std::fs::write(&file, text).unwrap();
    let args = ["stack", "deploy", "--detach", "-c", file.to_str().unwrap(), "shop"];
    weft_with(&fake.socket(), &[&args[..], options].concat(), variables)
}

fn changes(fake: &Fake) -> usize {
    let methods = ["CreateNetwork", "CreateSecret", "UpdateSecret", "SubmitRelease"];
    methods.into_iter().map(|method| fake.cluster.calls(method)).sum()
}

#[test]
fn a_deployment_without_the_value_refers_to_the_stored_one() {
    let fake = upgraded();
    let run = deploy(&fake, &[], &[]);
    assert_eq!(run.code, 0, "{run:?}");
    let task = fake.state.lock().unwrap().services[0].spec.clone().unwrap().task.unwrap();
    assert_eq!(task.env, ["A=${secret:shop_PW}"]);
    assert!(task.files[0].variable);
    assert_eq!(fake.cluster.calls("UpdateSecret"), 0);
}

#[test]
fn a_plain_value_for_a_stored_variable_needs_force() {
    let fake = upgraded();
    let plain = [("PW", Path::new("sesame"))];
    let run = deploy(&fake, &[], &plain);
    assert!(run.err.contains("keeps PW secret") && !run.err.contains("sesame"), "{run:?}");
    assert_eq!((run.code, changes(&fake)), (1, 0));
    assert_eq!(deploy(&fake, &["--force"], &plain).code, 0);
}

#[test]
fn an_encrypted_file_without_sops_changes_nothing() {
    let fake = upgraded();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a.env");
    let value = "ENC[AES256_GCM,data:WA==,iv:qX,tag:vM,type:str]";
    std::fs::write(&file, format!("PW={value}\nsops_mac={value}\n")).unwrap();
    let options = ["--secret-env-file", file.to_str().unwrap()];
    let run = deploy(&fake, &options, &[("PATH", dir.path())]);
    assert!(run.err.contains("sops cannot be run"), "{run:?}");
    assert_eq!((run.code, changes(&fake)), (1, 0));
}

#[test]
fn a_manager_of_the_previous_release_is_sent_no_reference() {
    let fake = Fake::start();
    let create = ["service", "create", "--env-secret", "A=pw", "--", "serve"];
    for run in [deploy(&fake, &[], &[]), weft_with(&fake.socket(), &create, &[])] {
        assert!(run.code == 1 && run.err.contains("upgrade is finalized"), "{run:?}");
    }
    assert_eq!(changes(&fake) + fake.cluster.calls("CreateService"), 0);
}

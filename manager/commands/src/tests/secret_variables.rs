//! Tests which secret variables a manager accepts, in a service and in an update of their secret.

use crate::error::ApiError;
use crate::{secret_or_config, service};
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_core::store::State;
use weft_proto::label::KnownLabel;
use weft_proto::object::{Data, SecretOrConfig, Service};
use weft_proto::spec::SecretOrConfigKind::Secret;
use weft_proto::spec::secret_variable::MAX_VALUE_BYTES;
use weft_proto::spec::{BIND_PATH_LABEL, Delivery, FileRef, STACK_LABEL, ServiceSpec};
use weft_proto::wire;

/// A service with the secret `pw1` in a URL.
fn web() -> Service {
    let mut web = fixture::service(1, 1);
    web.spec.task.env = vec!["URL=db://app:${secret:pw1}@db".to_owned()];
    web.spec.task.files = vec![fixture::variable(&fixture::secret(1, 1), 1)];
    web
}

fn cluster(secret: SecretOrConfig) -> State {
    fixture::state(vec![fixture::cluster().into(), secret.into(), fixture::secret(2, 1).into()])
}

fn read(state: &State, spec: &ServiceSpec) -> Result<ServiceSpec, ApiError> {
    service::read(state, &Scope::Root, &wire::ServiceSpec::from(spec), None)
}

#[test]
fn a_secret_can_be_a_variable_and_a_file_at_once() {
    let mut spec = web().spec;
    spec.task.files.push(fixture::file(&fixture::secret(1, 1), 1));
    let stored = read(&cluster(fixture::secret(1, 1)), &spec).unwrap();
    assert_eq!(stored.task.files, spec.task.files);
}

#[test]
fn a_variable_that_no_text_refers_to_is_dropped_unless_a_file_may() {
    let state = cluster(fixture::secret(1, 1));
    let mut spec = web().spec;
    spec.task.env = vec!["URL=none".to_owned()];
    assert_eq!(read(&state, &spec).unwrap().task.files, []);

    let mut in_command = spec.clone();
    in_command.task.command.push("${secret:pw1}".to_owned());
    assert_eq!(read(&state, &in_command).unwrap().task.files.len(), 1);

    let file = fixture::file(&fixture::secret(2, 1), 1);
    spec.task.files.push(FileRef { delivery: Delivery::FileWithVariables, ..file });
    assert_eq!(read(&state, &spec).unwrap().task.files.len(), 2);
}

#[test]
fn a_template_and_a_directory_cannot_be_variables() {
    let (mut template, mut tree) = (fixture::secret(1, 1), fixture::secret(1, 1));
    template.spec.template = true;
    tree.spec.labels.insert(BIND_PATH_LABEL.to_owned(), "./certs".to_owned());
    for (secret, reason) in [(template, "is a template"), (tree, "bind mount")] {
        let error = read(&cluster(secret), &web().spec).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn the_user_of_a_stack_cannot_refer_to_the_secret_of_another() {
    let (state, spec) = (cluster(fixture::secret(1, 1)), wire::ServiceSpec::from(&web().spec));
    assert!(service::read(&state, &Scope::Root, &spec, None).is_ok());
    assert!(service::read(&state, &Scope::stack(fixture::name("shop")), &spec, None).is_err());
}

#[test]
fn a_variable_that_names_its_secret_by_id_is_refused_since_its_reference_would_stay_text() {
    let mut spec = wire::ServiceSpec::from(&web().spec);
    let file = &mut spec.task.as_mut().unwrap().files[0];
    file.name.clone_from(&file.material_id);
    let refused = service::read(&cluster(fixture::secret(1, 1)), &Scope::Root, &spec, None);
    assert!(refused.unwrap_err().to_string().contains("by its name, pw1"));
}

#[test]
fn an_update_is_refused_if_a_variable_cannot_hold_its_value() {
    let objects = vec![fixture::cluster().into(), fixture::secret(1, 1).into(), web().into()];
    let state = fixture::state(objects);
    let update = |value: &[u8]| {
        secret_or_config::update(&state, &Scope::Root, Secret, "pw1", &Data::new(value.into()), &[])
    };
    assert_eq!(update(b"a $b\n").unwrap().outcome.services, [web().spec.name.to_string()]);
    let large = vec![b'x'; MAX_VALUE_BYTES + 1];
    for (value, reason) in [(&b"hunter2\0"[..], "NUL"), (&large[..], "too large")] {
        let error = update(value).err().unwrap().to_string();
        assert!(error.contains(reason) && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn no_task_gets_the_reference_to_a_variable_of_a_stack_as_the_text_of_a_secret() {
    let (mut variable, mut url) = (fixture::secret(1, 1), fixture::secret(2, 1));
    variable.spec.labels.insert(KnownLabel::Variable.key().to_owned(), "PW".to_owned());
    url.versions.get_mut(&1).unwrap().data = Data::new(b"db://${secret:pw1}".to_vec());
    let (used, file) = (fixture::variable(&variable, 1), fixture::file(&url, 1));
    let expanded = FileRef { delivery: Delivery::FileWithVariables, ..file.clone() };
    let is_accepted = |stack: &str, files: &[&FileRef]| {
        let (mut variable, mut url) = (variable.clone(), url.clone());
        variable.spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
        url.spec.labels.insert(STACK_LABEL.to_owned(), stack.to_owned());
        let state = fixture::state(vec![fixture::cluster().into(), variable.into(), url.into()]);
        let mut spec = web().spec;
        spec.task.files = files.iter().copied().cloned().collect();
        read(&state, &spec).is_ok()
    };
    assert!(is_accepted("shop", &[&expanded, &used]));
    assert!(!is_accepted("shop", &[&file, &used]));
    assert!(!is_accepted("shop", &[&expanded]));
    assert!(is_accepted("blog", &[&file]));
}

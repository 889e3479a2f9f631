use crate::Condition;
use crate::fixture::{SOURCES, project, service, stack};
use crate::labels::label;

#[test]
fn services_have_dockers_names_and_labels() {
    // Neither label in the file can move the service to another stack.
    let labels = "{a: 1, weft.stack: other, com.docker.stack.namespace: other}";
    let (spec, hints) = service(&format!("deploy: {{labels: {labels}}}")).unwrap();
    assert_eq!(spec.name, "shop_web");
    let expected = [
        label("a", "1"),
        label("com.docker.stack.namespace", "shop"),
        label("com.docker.stack.image", "nginx"),
    ];
    assert_eq!(spec.labels, expected);
    assert_eq!(hints.len(), 0);
}

#[test]
fn a_service_without_an_image_is_rejected_by_name() {
    let error = stack("services:\n  web: {deploy: {replicas: 2}}\n").unwrap_err();
    assert!(error.contains("1.yml:2:8: service web has no image: add image"), "{error}");
    assert!(stack("services: {}").unwrap_err().contains("there are no services"));
    assert!(stack("").unwrap_err().contains("there are no services"));
}

#[test]
fn services_of_inactive_profiles_are_skipped() {
    let text =
        "services: {web: {image: a, depends_on: [debug]}, debug: {image: a, profiles: [dev]}}";
    let project = project(&[text]).unwrap();
    let names = |profiles: &[&str]| {
        let profiles: Vec<String> = profiles.iter().map(|name| (*name).to_owned()).collect();
        let stack = project.stack("shop", &profiles, SOURCES).unwrap();
        assert_eq!(stack.hints.len(), 0);
        assert!(stack.has("shop_web") && stack.has("shop_debug") && !stack.has("debug"));
        stack.services.into_iter().map(|service| service.name).collect::<Vec<_>>()
    };
    assert_eq!(names(&[]), ["web"]);
    assert_eq!(names(&["dev"]), ["debug", "web"]);
    assert_eq!(names(&["*"]), ["debug", "web"]);
}

#[test]
fn dependencies_set_a_condition_and_are_never_an_error() {
    let stack = stack(
        "services:\n  web: {image: a, depends_on: {db: {condition: service_healthy, restart: true}, \
         init: {condition: service_completed_successfully}}}\n  db: {image: a}\n  \
         init: {image: a, depends_on: [db, gone]}\n",
    ).unwrap();
    let order: Vec<&str> = stack.services.iter().map(|service| service.name.as_str()).collect();
    assert_eq!(order, ["db", "init", "web"]);
    let conditions = stack.services[2].after.iter().map(|dependency| dependency.condition);
    assert_eq!(conditions.collect::<Vec<_>>(), [Condition::Healthy, Condition::Completed]);
    assert!(stack.hints[0].contains("there is no service gone"), "{:?}", stack.hints);
}

#[test]
fn ports_keep_their_address_restriction() {
    let (spec, _) = service(
        "ports: ['127.0.0.1:8001:8001', {target: 53, published: 53, protocol: udp, mode: host}]",
    )
    .unwrap();
    assert_eq!(spec.ports[0].address, "127.0.0.1/32");
    assert_eq!(spec.task.unwrap().host_ports[0].published, 53);
    let dnsrr = service("ports: ['80:80']\ndeploy: {endpoint_mode: dnsrr}").unwrap_err();
    assert!(dnsrr.contains("mode: host"), "{dnsrr}");
}

#[test]
fn one_service_is_deployed_with_its_job_and_with_dependencies_that_do_not_exist() {
    let text = "services:
  db: {image: a, secrets: [pw]}
  worker: {image: a}
  migrate: {image: a, depends_on: [db]}
  web: {image: a, depends_on: {migrate: {condition: service_completed_successfully}}}
secrets: {pw: {content: x}}";
    let selected = |name: &str, exists: bool| {
        let mut stack = crate::fixture::stack(text).unwrap();
        stack.select(&[name.to_owned()], |_| exists)?;
        let names = Vec::from_iter(stack.services.iter().map(|it| it.name.as_str())).join(" ");
        Ok::<_, String>(format!(
            "{names}; {} files, {} left",
            stack.files.len(),
            stack.unselected().count()
        ))
    };
    assert_eq!(selected("web", true).unwrap(), "migrate web; 0 files, 2 left");
    assert_eq!(selected("web", false).unwrap(), "db migrate web; 1 files, 1 left");
    assert!(selected("wbe", true).unwrap_err().contains("choose from db"));
}

#[test]
fn hundreds_of_optional_variables_share_one_hint() {
    let names = Vec::from_iter((0..422).map(|number| format!("OPTION_{number}"))).join(", ");
    let text = format!("services: {{a: &a {{image: a, environment: [{names}]}}, b: *a}}");
    let hints = crate::fixture::stack(&text).unwrap().hints;
    assert!(matches!(&hints[..], [only] if only.contains("and 414 more")), "{hints:?}");
}

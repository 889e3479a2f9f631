use crate::fixture::{SOURCES, project, stack};
use crate::{Build, Recipe};

fn build(service: &str) -> Build {
    let text = format!("services:\n  web: {service}\nsecrets: {{pw: {{file: pw.txt}}}}");
    stack(&text).unwrap().services.remove(0).build.unwrap()
}

fn recipe(keys: &str) -> Recipe {
    build(&format!("{{build: {keys}}}")).recipe.unwrap()
}

#[test]
fn a_service_without_an_image_is_always_built_under_its_own_name() {
    let mut stack = stack("services: {Web: {build: ./app}, a.-b: {build: .}}").unwrap();
    stack.services.sort_by_key(|service| service.name.clone());
    let images =
        stack.services.iter().map(|it| it.spec.task.clone().unwrap().image.unwrap().reference);
    assert_eq!(images.collect::<Vec<_>>(), ["shop_web", "shop_a--b"]);
    let build = stack.services.remove(0).build.unwrap();
    assert!(build.always);
    assert_eq!(build.recipe.unwrap().context, "/srv/app");
}

#[test]
fn a_service_with_an_image_is_built_on_request_and_only_then_needs_a_valid_build() {
    assert!(!build("{image: app, build: .}").always);
    assert!(build("{image: app, build: ., pull_policy: build}").always);
    let problems = build("{image: app, build: {dockerfle: x}}").recipe.unwrap_err().to_string();
    assert!(
        problems.contains("1.yml:2:") && problems.contains("did you mean dockerfile"),
        "{problems}"
    );
    assert!(
        stack("services: {web: {build: {dockerfle: x}}}").unwrap_err().contains("did you mean")
    );
}

#[test]
fn keys_become_the_flags_of_docker_build() {
    let recipe = recipe(
        "{context: app, dockerfile: ci/Dockerfile, args: [A=1 2, FROM_FILE, UNSET], target: prod, \
         labels: {a: b}, additional_contexts: {lib: ../lib, base: 'docker-image://alpine'}, \
         ssh: [default], no_cache: true, pull: false, platforms: [arm64], tags: [x]}",
    );
    assert_eq!(recipe.dockerfile.unwrap().to_str(), Some("/srv/app/ci/Dockerfile"));
    assert_eq!(recipe.platforms, ["linux/arm64"]);
    let flags = [
        "--build-arg=A=1 2",
        "--build-arg=FROM_FILE=yes",
        "--label=a=b",
        "--build-context=lib=/lib",
        "--build-context=base=docker-image://alpine",
        "--ssh=default",
        "--target=prod",
        "--no-cache",
    ];
    assert_eq!(recipe.flags, flags);
    assert!(recipe.hints[0].contains("build.tags has no effect"), "{:?}", recipe.hints);
}

#[test]
fn the_context_defaults_to_the_project_and_survives_an_override() {
    assert_eq!(recipe("{target: prod}").context, "/srv");
    assert_eq!(
        recipe("'https://git.example/app.git#main'").context,
        "https://git.example/app.git#main"
    );
    let files = ["services: {web: {build: app}}", "services: {web: {build: {target: prod}}}"];
    let mut stack = project(&files).unwrap().stack("shop", &[], SOURCES).unwrap();
    assert_eq!(stack.services.remove(0).build.unwrap().recipe.unwrap().context, "/srv/app");
}

#[test]
fn a_secret_that_only_a_build_uses_stays_on_this_machine() {
    let with = |keys: &str| {
        let service = format!("{{build: {{secrets: [{{source: pw, target: npm}}]}}, {keys}}}");
        stack(&format!("services: {{web: {service}}}\nsecrets: {{pw: {{file: pw.txt}}}}")).unwrap()
    };
    let mut only_built = with("init: true");
    assert!(only_built.files.is_empty());
    let secrets = only_built.services.remove(0).build.unwrap().recipe.unwrap().secrets;
    assert_eq!((secrets[0].0.as_str(), secrets[0].1.bytes()), ("npm", &b"secret"[..]));
    assert_eq!(with("secrets: [pw]").files.len(), 1);
}

#[test]
fn recipes_are_compared_by_what_they_build() {
    let one = recipe("{args: [A=1, B=2]}");
    assert!(one.is_same_as(&recipe("{dockerfile: ./Dockerfile, args: {B: 2, A: 1}, tags: [x]}")));
    assert!(!one.is_same_as(&recipe("{args: [A=1, B=3]}")));
}

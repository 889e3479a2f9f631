use crate::{Project, SourceFile, Sources, Stack};
use std::io;
use std::path::Path;

/// Reads a stack file in `/srv`; `other` returns the other files by name.
fn stack(text: &str, other: &dyn Fn(&str) -> Option<String>) -> Result<Stack, String> {
    let read = |path: &Path| {
        let text = other(path.file_name().unwrap().to_str().unwrap());
        Ok(text.ok_or(io::ErrorKind::NotFound)?.into_bytes())
    };
    let sources = Sources { environment: &|_| None, read: &read };
    let file = SourceFile { name: "f".to_owned(), bytes: text.as_bytes().to_vec() };
    let project = Project::read(&[file], Path::new("/srv"), sources, false);
    project.and_then(|project| project.stack("s", &[], sources)).map_err(|error| error.to_string())
}

fn lines(count: usize, line: impl Fn(usize) -> String) -> String {
    (0..count).map(|number| line(number) + "\n").collect()
}

#[track_caller]
fn assert_refused(result: Result<Stack, String>, limit: &str) {
    let error = result.map(drop).unwrap_err();
    assert!(error.contains(limit) && error.lines().count() == 1, "{error:.2000}");
}

#[test]
fn text_cannot_be_multiplied_beyond_the_limit() {
    let large = "x".repeat(1 << 20);
    let services = |keys: &str| {
        "services:\n".to_owned() + &lines(100, |n| format!(" s{n}: {{image: a, {keys}}}"))
    };
    let doubling = "A0=xx\n".to_owned() + &lines(40, |n| format!("A{}=$A{n}$A{n}", n + 1));
    let (one, repeated) = (format!("A={large}"), "A\n".repeat(1000));
    let base = format!("services: {{base: {{image: {large}}}}}");
    for (text, files) in [
        (format!("x-a: &a {large}\nx-b: [{}]", "*a,".repeat(1000)), vec![]),
        (format!("x-a: &a {{? {large} : 1}}\nx-b: [{}]", "*a,".repeat(1000)), vec![]),
        (services("env_file: e"), vec![("e", &doubling)]),
        (services(""), vec![(".env", &doubling)]),
        (format!("x-a: {}", "$A".repeat(1000)), vec![(".env", &one)]),
        (format!("x-a: {}", "${A:+}".repeat(1000)), vec![(".env", &one)]),
        (services("environment: [A]"), vec![(".env", &one)]),
        (services("env_file: e"), vec![(".env", &one), ("e", &repeated)]),
        (services("extends: {service: base, file: b}"), vec![("b", &base)]),
        (format!("include: [{}]", "e,".repeat(100)), vec![(".env", &one), ("e", &String::new())]),
    ] {
        let other = |name: &str| Some(files.iter().find(|file| file.0 == name)?.1.clone());
        assert_refused(stack(&text, &other), "limit 64 MiB");
    }
}

#[test]
fn nesting_is_limited() {
    let variables = "${A:-".repeat(200_000);
    let aliases = lines(100, |n| format!("x-{}: &a{} [*a{n}]", n + 1, n + 1));
    let extends = lines(65, |n| format!(" s{n}: {{extends: s{}}}", n + 1));
    let include = |name: &str| Some(format!("include: ['{}']", name.parse::<usize>().ok()? + 1));
    for text in [
        format!("a: {variables}"),
        format!("a: {variables}{}", "}".repeat(200_000)),
        format!("a: {}", "[".repeat(200_000)),
        format!("a: {}{}", "{a: ".repeat(100), "}".repeat(100)),
        format!("{}a", "- ".repeat(200_000)),
        format!("x-0: &a0 x\n{aliases}"),
        format!("services:\n{extends} s65: {{image: a}}"),
        "include: ['1']".to_owned(),
    ] {
        assert_refused(stack(&text, &include), "limit 64 levels");
    }
    assert_refused(stack("", &|_| Some(format!("A={variables}"))), "limit 64 levels");
    assert_refused(stack(&"---\na: 1\n".repeat(101), &|_| None), "more than 100 documents");
}

/// With quadratic time, this takes minutes.
#[test]
fn large_files_are_read() {
    let services = lines(10_000, |n| format!(" s{n}: {{extends: base, depends_on: [s{}]}}", n + 1));
    let text = format!("services:\n{services} s10000: {{image: a}}\n base: {{image: a}}");
    assert_eq!(stack(&text, &|_| None).unwrap().services.len(), 10_002);
    let env = |name: &str| (name == "e").then(|| lines(100_000, |n| format!("V{}=x", n % 50_000)));
    // Each of the 50,000 variables counts once, with about ten bytes.
    let big = stack("services: {big: {image: a, env_file: e}}", &env);
    assert_refused(big, "service s_big is too large: 48");
}

#[test]
fn what_is_too_large_for_a_request_is_refused_with_its_place_and_the_limit_of_specs() {
    let large = format!("{{A: {}}}", "x".repeat(5 << 20));
    let with = |keys: &str, rest: &str| format!("services: {{web: {{image: a, {keys}}}}}\n{rest}");
    for (text, start) in [
        (with("environment: @", ""), "f:1:17: the spec of service s_web"),
        (with("", "networks: {default: {labels: @}}"), "f:2:21: the spec of network s_default"),
        (with("volumes: ['d:/d']", "volumes: {d: {labels: @}}"), "f:1:17: the spec of service"),
        (with("", "configs: {c: {content: x, labels: @}}"), "f:2:14: the spec of config s_c"),
    ] {
        let error = stack(&text.replace('@', &large), &|_| None).map(drop).unwrap_err();
        assert!(error.starts_with(start) && error.contains("(limit 131072)"), "{error:.200}");
    }
}

/// With quadratic time, this takes minutes.
#[test]
fn ranges_of_ports_are_refused_before_they_are_expanded_and_count_as_values() {
    let services = |count, ports: &str| {
        let services = lines(count, |n| format!(" s{n}: {{image: a, ports: [{ports}]}}"));
        stack(&format!("services:\n{services}"), &|_| None)
    };
    let error = services(200, "'1-65535:1-65535'").map(drop).unwrap_err();
    assert_eq!(error.matches("65535 ports do not fit into the spec").count(), 200);
    assert_refused(services(200, "'1-20000:1-20000'"), "limit 2000000");
    assert_refused(services(1, "'1-9000:1-9000', '1-9000:2-9001'"), "published twice");
    let read = services(1, "'1-9000:1-9000', '5000-10000:5000-10000'").unwrap();
    assert!(read.services[0].spec.ports.iter().map(|it| it.published).eq(1..=10_000));
}

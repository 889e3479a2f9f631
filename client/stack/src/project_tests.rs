use crate::fixture::{SOURCES, project, stack};
use crate::{Project, SourceFile};
use std::path::Path;

#[test]
fn variables_come_from_the_environment_before_the_file() {
    let project = project(&["a: ${TOKEN} ${FROM_FILE} ${GONE}$NONE"]).unwrap();
    assert_eq!(project.to_json()["a"], "t0ken yes ");
    assert!(
        project.hints[0].contains("default to an empty string: GONE, NONE;"),
        "{:?}",
        project.hints
    );
}

#[test]
fn all_problems_of_all_files_are_reported_together() {
    let error = project(&["a: ${X:?one}\nb: ${Y:?two}", "c: ${?}"]).unwrap_err();
    let lines: Vec<&str> = error.lines().collect();
    assert_eq!(lines.len(), 3, "{error}");
    assert!(lines[0].starts_with("1.yml:1:4: variable X has no value: one"));
    assert!(lines[2].starts_with("2.yml:1:4: expected a variable name"));
}

#[test]
fn a_merged_file_reads_as_the_same_project() {
    let text = "services:\n  web:\n    image: a\n    command: echo $$HOME '$$'\n    volumes: [./a:/a]\n    \
                environment:\n      A: '1'\n      B: |\n        x\n        y\n";
    let first = project(&[text, "services: {web: {ports: ['80:80']}}"]).unwrap();
    let again = project(&[&first.to_yaml()]).unwrap();
    assert_eq!(again.to_json(), first.to_json(), "{}", first.to_yaml());
    assert!(first.to_yaml().contains("command: echo $$HOME"), "{}", first.to_yaml());
    let specs = |project: &Project| {
        let stack = project.stack("shop", &[], SOURCES).unwrap();
        stack.services[0].spec.clone()
    };
    assert_eq!(specs(&again), specs(&first));
}

#[test]
fn interpolation_can_be_disabled() {
    let file = SourceFile { name: "a.yml".to_owned(), bytes: b"image: ${TAG:?}$X\n".to_vec() };
    let project = Project::read(&[file], Path::new("/srv"), SOURCES, true).unwrap();
    assert_eq!(project.to_yaml(), "image: ${TAG:?}$X\n");
}

#[test]
fn a_file_reads_the_same_however_it_was_saved() {
    let text = "services:\r\n  web:\r\n    image: nginx\r\n    environment:\r\n      A: ü\r\n";
    let wide = text.encode_utf16().flat_map(u16::to_le_bytes);
    let wide: Vec<u8> = [0xff, 0xfe].into_iter().chain(wide).collect();
    let file = |bytes: Vec<u8>| SourceFile { name: "a.yml".to_owned(), bytes };
    let read = |bytes| Project::read(&[file(bytes)], Path::new("/srv"), SOURCES, false).unwrap();
    let plain = read(text.replace('\r', "").into_bytes()).to_json();
    assert_eq!(read(text.as_bytes().to_vec()).to_json(), plain);
    assert_eq!(read(wide).to_json(), plain);
    let latin =
        Project::read(&[file(b"a: b\nc: M\xfcller".to_vec())], Path::new("/srv"), SOURCES, false);
    assert_eq!(
        latin.unwrap_err().to_string(),
        "a.yml:2:5: this is not UTF-8: save the file as UTF-8"
    );
}

#[test]
fn copy_and_paste_artifacts_are_ignored() {
    let text = "```yaml\na:\n\u{a0} b:\u{a0}1\n  c: ${?}\n```\n";
    let error = project(&[text]).unwrap_err();
    assert!(error.starts_with("1.yml:4:6: expected a variable name"), "{error}");
    let project = project(&[&text.replace("${?}", "2")]).unwrap();
    assert_eq!(project.to_json(), serde_json::json!({"a": {"b": 1, "c": 2}}));
    assert!(project.hints[0].starts_with("1.yml:3:1: no-break spaces"), "{:?}", project.hints);
}

#[test]
fn version_and_name_are_accepted() {
    for top in ["version: 3.8", "version: '2'", "version: '3'", "name: other", "x-any: [1]"] {
        assert!(stack(&format!("{top}\nservices: {{web: {{image: a}}}}")).is_ok(), "{top}");
    }
    let error = stack("service: {web: {image: a}}").unwrap_err();
    assert!(error.contains("did you mean services?"), "{error}");
}

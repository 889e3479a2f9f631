//! Tests what remains of commands, options and errors.

use super::*;
use weft_core::fixture::{service, task};
use weft_proto::spec::{Image, Labels, is_kept_by_node};

fn words(text: &str) -> Vec<String> {
    text.split_terminator('|').map(|word| word.replace('#', HIDDEN)).collect()
}

fn hidden<T: HideValues + Clone + PartialEq + std::fmt::Debug>(mut message: T) -> T {
    message.hide_values();
    let mut again = message.clone();
    again.hide_values();
    assert_eq!(again, message);
    message
}

#[test]
fn only_the_program_of_a_command_is_shown() {
    for (entrypoint, command, shown_entrypoint, shown_command) in [
        (None, "redis-server|--requirepass|pw", None, "redis-server|#"),
        (None, "/usr/bin/app", None, "/usr/bin/app"),
        (None, "", None, ""),
        (None, "-ppw|x", None, "#"),
        (None, "app --password pw", None, "#"),
        (None, "postgres://app:pw@db", None, "#"),
        (Some("app"), "pw", Some("app"), "#"),
        (Some("app|pw"), "", Some("app|#"), ""),
        (Some(""), "app|pw", Some(""), "app|#"),
    ] {
        let spec = |entrypoint: Option<&str>, command: &str| {
            let mut image = Image::of("app".parse().unwrap());
            image.entrypoint = entrypoint.map(words);
            wire::TaskSpec::from(&TaskSpec { command: words(command), ..TaskSpec::of_image(image) })
        };
        assert_eq!(hidden(spec(entrypoint, command)), spec(shown_entrypoint, shown_command));
    }
}

#[test]
fn an_empty_value_looks_like_any_other() {
    let spec = wire::TaskSpec { env: words("A=|B=c=d"), ..Default::default() };
    assert_eq!(hidden(spec).env, words("A=#|B=#"));
}

#[test]
fn hidden_options_still_say_whether_a_node_has_the_data() {
    for (kind, o, is_local) in
        [("cifs", "password=pw", false), ("x", "password=pw,addr=a", false), ("none", "bind", true)]
    {
        let label = |(key, value): (&str, &str)| wire::Label {
            key: key.to_owned(),
            value: value.to_owned(),
        };
        let options = [("type", kind), ("o", o)].map(label).into();
        let shown = hidden(wire::VolumeSpec { options, ..Default::default() }).options;
        let shown: Labels = shown.into_iter().map(|it| (it.key, it.value)).collect();
        assert!(!shown["o"].contains("pw"), "{shown:?}");
        assert_eq!(is_kept_by_node(None, &shown), is_local, "{shown:?}");
    }
}

#[test]
fn an_error_does_not_repeat_a_command_line_that_was_written_as_one_word() {
    let error = |word: &str, error: String| {
        let mut status = task(1, &service(1, 1)).status;
        status.error = error;
        without_arguments(&TaskSpec::of([word]), status).error
    };
    let line = "app --password \"pw\"";
    assert_eq!(error(line, format!("no {line:?} here")), format!("no \"app {HIDDEN}\" here"));
    assert_eq!(error("KEY=pw", "KEY=pw: not found".to_owned()), format!("KEY={HIDDEN}: not found"));
    assert_eq!(error("ngnix", "ngnix: not found".to_owned()), "ngnix: not found");
}

#[test]
fn the_arguments_of_tasks_with_an_earlier_spec_are_hidden_too() {
    let listing = |command: &str| {
        let spec = Some(wire::TaskSpec { command: words(command), ..Default::default() });
        let earlier_programs = vec![wire::EarlierProgram { spec, tasks: 1 }];
        let in_use = Some(wire::ServiceInUse { earlier_programs, ..Default::default() });
        wire::ServiceListing { in_use, ..Default::default() }
    };
    assert_eq!(hidden(listing("app|--password|pw")), listing("app|#"));
}

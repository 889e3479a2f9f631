use super::*;
use crate::command::stack::defaults;
use crate::command::stack::diff_tests::stack;
use crate::render::service::Counts;
use weft_proto::fixture;
use weft_proto::spec::{STACK_LABEL, TREE_MODE};

const HOST: &str = "weft.http.host";

/// Returns the service `web` of the stack, as the first release has stored it.
fn oldest_web() -> object::Service {
    let mut web = fixture::as_oldest(fixture::service(1, 1));
    web.spec.name = fixture::name("shop_web");
    web.spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
    web.spec.task.options.labels.insert(HOST.to_owned(), "a.test".to_owned());
    web
}

fn deployed(web: Option<object::Service>, is_finalized: bool) -> Deployed {
    Deployed {
        services: web.map(|web| (web, Counts::default())).into_iter().collect(),
        migration: Migration::of(&fixture::oldest_cluster()).filter(|_| !is_finalized),
        is_limited: false,
    }
}

/// Returns a stack whose service `web` has this label, if it has a value.
fn with_label(label: KeptLabel, value: Option<&str>) -> Stack {
    let item = value.map(|value| format!("'{}={value}'", label.key())).unwrap_or_default();
    stack(&format!("services: {{web: {{image: a, deploy: {{labels: [{item}]}}}}}}"))
}

#[test]
fn the_file_wins_over_the_stored_label_and_that_over_the_derived_one() {
    let label = KeptLabel::RoutesFromLabels;
    for (in_file, stored, is_finalized, expected) in [
        (None, None, false, true),
        (None, None, true, false),
        (None, Some("true"), false, false),
        (None, Some("false"), true, true),
        (Some("true"), Some("false"), false, false),
        (Some("false"), Some("true"), true, true),
        (Some(""), Some("false"), true, false),
        (Some(""), None, false, false),
    ] {
        let mut web = oldest_web();
        web.spec.labels.extend(stored.map(|value| (label.key().to_owned(), value.to_owned())));
        let kept = KeptLabels { deployed: &deployed(Some(web), is_finalized), stack: "shop" };
        let applies = kept.applies(label, &with_label(label, in_file).services[0]);
        assert_eq!(applies, expected, "{in_file:?} {stored:?} {is_finalized}");
    }
}

#[test]
fn an_old_service_gets_no_policy_no_route_and_no_label_but_a_new_one_gets_the_defaults() {
    let file = format!(
        "services: {{web: {{image: a, labels: [{HOST}=a.test]}}, worker: {{image: a, restart: always}}}}"
    );
    let written = stack(&file);
    let web =
        |stack: &Stack| stack.services.iter().find(|it| it.name == "web").unwrap().spec.clone();
    let apply = |old| {
        let mut stack = written.clone();
        let kept = KeptLabels { deployed: &deployed(old, false), stack: "shop" };
        let hints = defaults::apply(&mut stack, kept).unwrap();
        (web(&stack), hints)
    };
    let (old, hints) = apply(Some(oldest_web()));
    assert_eq!(old, web(&written));
    assert!(hints[0].contains("weft.routes-from-labels: \"true\""), "{hints:?}");

    let (new, _) = apply(None);
    assert!(new.labels.iter().any(|label| label.key == HOST));
    assert_eq!(new.task.unwrap().restart.unwrap().condition(), wire::RestartCondition::OnFailure);
}

#[test]
fn only_a_service_with_its_first_files_says_that_the_ignored_ones_are_left_out() {
    let label = KeptLabel::SendIgnoredFiles;
    let mut with_files = oldest_web();
    with_files.spec.task.files =
        vec![FileRef { mode: TREE_MODE, ..fixture::file(&fixture::secret(1, 1), 1) }];
    for (old, in_file, gets_tree, is_finalized, expected) in [
        (None, None, true, false, Some("false")),
        (Some(oldest_web()), None, true, false, Some("false")),
        (Some(with_files), None, true, false, None),
        (None, Some("true"), true, false, Some("true")),
        (None, None, false, false, None),
        (None, None, true, true, None),
    ] {
        let mut stack = with_label(label, in_file);
        let tree = wire::FileReference { mode: Some(TREE_MODE), ..Default::default() };
        stack.services[0].spec.task.as_mut().unwrap().files.extend(gets_tree.then_some(tree));
        let kept = KeptLabels { deployed: &deployed(old, is_finalized), stack: "shop" };
        kept.record_left_out_files(&mut stack);
        let sent = stack.services[0].spec.labels.iter().filter(|it| it.key == label.key());
        assert_eq!(Vec::from_iter(sent.map(|it| it.value.as_str())), expected.as_slice());
    }
}

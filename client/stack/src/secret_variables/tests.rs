use crate::{
    File, Project, SecretFile, SecretVariables, Selection, Sources, Stack, VariableReview, validate,
};
use std::io;
use std::path::{Path, PathBuf};
use weft_proto::spec::{DOCKER_STACK_LABEL, SecretOrConfigSpec};
use weft_proto::wire;

const URL: &str = "environment: {URL: 'db://app:${PW:?}@db'}";

/// An env file as SOPS writes it.
const ENCRYPTED: &str = "\
PW=ENC[AES256_GCM,data:WA==,iv:qX,tag:vM,type:str]
MODE_unencrypted=fast
sops_mac=ENC[AES256_GCM,data:WA==,iv:qX,tag:vM,type:str]
sops_version=3.13.1
";

/// A machine that deploys the stack `shop` from `/srv`.
#[derive(Default)]
struct Caller {
    secrets: SecretVariables,
    environment: Vec<(&'static str, &'static str)>,
    files: Vec<(&'static str, &'static str)>,
    env_files: Vec<PathBuf>,
    /// The top-level keys besides `services`.
    rest: &'static str,
}

impl Caller {
    fn giving(name: &str, value: &str) -> Caller {
        let mut caller = Caller::default();
        caller.secrets.add(name, value.to_owned());
        caller
    }

    /// Has no values, but the stack has stored `PW`.
    fn colleague() -> Caller {
        Caller::default().with_secret("shop_PW", "shop", Some("PW"))
    }

    fn with_secret(mut self, name: &str, stack: &str, variable: Option<&str>) -> Caller {
        let labels = [(DOCKER_STACK_LABEL, stack)].into_iter();
        let labels = labels.chain(variable.map(|variable| ("weft.variable", variable)));
        let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let spec = SecretOrConfigSpec { name: name.parse().unwrap(), labels, template: false };
        self.secrets.add_existing("shop", &spec);
        self
    }

    fn with_file(mut self, name: &'static str, text: &'static str, plain: Option<&str>) -> Caller {
        let file = SecretFile { name, bytes: text.as_bytes(), decrypted: plain.map(str::as_bytes) };
        self.secrets.add_file(file, &|_| None).unwrap();
        self.files.push((name, text));
        self
    }

    /// Reads a stack whose only service has these keys.
    fn read(&self, keys: &str) -> Result<(Project, Stack), String> {
        let compose = format!("services:\n  web: {{image: a, {keys}}}\n{}", self.rest);
        let environment =
            |name: &str| self.environment.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        let read = |path: &Path| -> io::Result<Vec<u8>> {
            let mut files = self.files.iter().copied().chain([("f.yml", compose.as_str())]);
            let found = files.find(|(name, _)| Path::new("/srv").join(name) == path);
            Ok(found.ok_or(io::ErrorKind::NotFound)?.1.as_bytes().to_vec())
        };
        let sources = Sources { environment: &environment, read: &read };
        let selection = Selection {
            here: Path::new("/srv"),
            files: &[PathBuf::from("f.yml")],
            env_files: &self.env_files,
            secrets: &self.secrets,
            stack: Some("shop"),
            verbatim: false,
            input: &|| Ok(Vec::new()),
        };
        let project = Project::find(selection, sources).map_err(|error| error.to_string())?;
        let stack = project.stack("shop", &[], sources).map_err(|error| error.to_string())?;
        Ok((project, stack))
    }

    fn stack(&self, keys: &str) -> Stack {
        self.read(keys).unwrap().1
    }

    fn error(&self, keys: &str) -> String {
        self.read(keys).unwrap_err()
    }
}

fn task(stack: &Stack) -> &wire::TaskSpec {
    stack.services[0].spec.task.as_ref().unwrap()
}

fn secret<'a>(stack: &'a Stack, name: &str) -> &'a File {
    stack.files.iter().find(|file| file.spec.name == name).unwrap()
}

fn data<'a>(stack: &'a Stack, name: &str) -> &'a str {
    str::from_utf8(secret(stack, name).data.as_ref().unwrap().bytes()).unwrap()
}

fn review(new: &Stack, deployed: &Stack) -> VariableReview {
    new.review_variables(&[&validate::read(&deployed.services[0]).unwrap()])
}

fn plain(value: &'static str) -> Caller {
    Caller { environment: vec![("PW", value)], ..Caller::default() }
}

#[test]
fn a_variable_becomes_a_reference_wherever_a_node_replaces_it() {
    let value = "a $b \"c\"\n{{ ${secret:shop_PW}";
    let stack = Caller::giving("PW", value).stack(
        "environment: [PW, 'URL=db://${PW}@db'], command: 'redis --pass $PW', \
         entrypoint: [run, '-p$PW'], healthcheck: {test: 'ping ${PW:-none}'}",
    );
    let task = task(&stack);
    assert_eq!(task.env, ["PW=${secret:shop_PW}", "URL=db://${secret:shop_PW}@db"]);
    assert_eq!(task.command, ["redis", "--pass", "${secret:shop_PW}"]);
    let entrypoint = task.image.as_ref().unwrap().entrypoint.as_ref().unwrap();
    assert_eq!(entrypoint.words[1], "-p${secret:shop_PW}");
    assert_eq!(task.health.as_ref().unwrap().command[2], "ping ${secret:shop_PW}");
    assert!(matches!(&task.files[..], [file] if file.variable && file.name == "shop_PW"));
    assert_eq!(data(&stack, "shop_PW"), value);
}

#[test]
fn a_deployment_without_the_value_has_the_same_spec_and_keeps_the_secret() {
    let (first, later) =
        (Caller::giving("PW", "sesame").stack(URL), Caller::colleague().stack(URL));
    assert_eq!(first.services[0].spec, later.services[0].spec);
    let kept = secret(&later, "shop_PW");
    assert!(kept.data.is_none() && !kept.is_external());
    assert_eq!(review(&later, &first), VariableReview::default());
}

#[test]
fn the_variable_of_another_stack_is_not_used() {
    let caller = Caller::default().with_secret("blog_PW", "blog", Some("PW"));
    assert!(caller.error(URL).contains("PW has no value"));
}

#[test]
fn any_other_use_is_refused_at_its_line_without_the_value_or_a_marker() {
    for (keys, rest, line) in [
        ("labels: {a: $PW}", "", 2),
        ("hostname: $PW", "", 2),
        ("healthcheck: {interval: $PW}", "", 2),
        ("build: {args: [PW]}", "", 2),
        ("build: {args: {A: $PW}}", "", 2),
        ("environment: ['$PW=1']", "", 2),
        ("command: 'a \"$PW'", "", 2),
        ("command: '${GONE:?$PW}'", "", 2),
        ("user: a", "configs: {c: {content: $PW}}", 3),
        ("user: a", "configs: {c: {environment: PW}}", 3),
    ] {
        let error = Caller { rest, ..Caller::giving("PW", "sesame") }.error(keys);
        assert!(error.starts_with(&format!("f.yml:{line}:")) && error.contains("PW"), "{error}");
        assert!(error.is_ascii() && !error.contains("sesame") && !error.contains("fdd"), "{error}");
    }
}

#[test]
fn an_encrypted_label_file_is_refused() {
    let caller = Caller { files: vec![("a.env", ENCRYPTED)], ..Caller::colleague() };
    assert!(caller.error("label_file: a.env").contains("would not stay secret"));
}

#[test]
fn the_content_of_a_secret_refers_to_the_variable_but_a_build_gets_its_value() {
    let rest = "secrets: {url: {content: 'db://$PW'}, npm: {environment: PW}}";
    let keys = "secrets: [url], build: {secrets: [npm]}";
    let stack = Caller { rest, ..Caller::giving("PW", "sesame") }.stack(keys);
    assert_eq!(data(&stack, "shop_url"), "db://${secret:shop_PW}");
    assert_eq!(stack.files[0].variable(), Some("PW"));
    assert!(matches!(&task(&stack).files[..], [url, pw] if url.has_variables && pw.variable));
    let recipe = |stack: &Stack| stack.services[0].build.clone().unwrap().recipe;
    assert_eq!(recipe(&stack).unwrap().secrets[0].1.bytes(), b"sesame");
    assert!(recipe(&Caller { rest, ..Caller::colleague() }.stack(keys)).is_err());
}

#[test]
fn only_the_variables_that_the_files_ask_for_are_stored() {
    let caller = Caller::default().with_file("a.env", "PW=a\nFLAG=b\nOTHER=c\nEMPTY=", None);
    let stack = caller.stack("environment: ['A=$PW', 'B=${FLAG:+on}', 'C=${EMPTY:-default}']");
    assert_eq!(task(&stack).env, ["A=${secret:shop_PW}", "B=on", "C=default"]);
    let names = Vec::from_iter(stack.files.iter().filter_map(File::variable));
    assert_eq!(names, ["FLAG", "PW"]);
}

#[test]
fn a_secret_file_is_read_by_the_rules_of_compose_and_its_values_are_expanded_once() {
    let text = "A='x$B'\nURL=\"db://${A}\\n\" # comment\nHASH=$2y$05$abc";
    let stack = Caller::default().with_file("a.env", text, None).stack("env_file: a.env");
    let values = ["shop_A", "shop_URL", "shop_HASH"].map(|name| data(&stack, name));
    assert_eq!(values, ["x$B", "db://x$B\n", "$2y$05$abc"]);
    assert_eq!(task(&stack).env[1], "URL=${secret:shop_URL}");
}

#[test]
fn a_line_that_would_lose_part_of_a_password_is_refused_without_being_quoted() {
    for text in
        ["PW=open$sesame", "PW=\"open\"sesame", "open sesame", "PW='sesame", "PW=${X:?sesame}"]
    {
        let file = SecretFile { name: "a.env", bytes: text.as_bytes(), decrypted: None };
        let error = SecretVariables::default().add_file(file, &|_| None).unwrap_err().to_string();
        assert!(error.starts_with("a.env:1:") && !error.contains("sesame"), "{error}");
    }
}

#[test]
fn a_value_that_no_program_can_get_is_refused() {
    assert!(Caller::giving("PW", "a\0b").error(URL).contains("NUL"));
}

#[test]
fn an_encrypted_env_file_gives_the_same_spec_with_and_without_its_key() {
    let decrypted = Some("PW='sesame'\nMODE_unencrypted=fast\n");
    let first = Caller::default().with_file("a.env", ENCRYPTED, decrypted).stack("env_file: a.env");
    assert_eq!(task(&first).env, ["PW=${secret:shop_PW}", "MODE_unencrypted=fast"]);
    assert_eq!(data(&first, "shop_PW"), "sesame");
    let colleague = Caller { files: vec![("a.env", ENCRYPTED)], ..Caller::colleague() };
    assert_eq!(colleague.stack("env_file: a.env").services[0].spec, first.services[0].spec);
}

#[test]
fn a_service_does_not_silently_get_the_password_of_another_file() {
    let caller =
        Caller::default().with_file("a.env", "PW=a", None).with_file("b.env", "PW=b", None);
    assert!(caller.error("env_file: a.env").contains("PW has another value"));
    assert_eq!(data(&caller.stack("env_file: [a.env, b.env]"), "shop_PW"), "b");
}

#[test]
fn a_plain_value_for_a_secret_variable_is_a_mistake_until_it_has_been_forced() {
    let deployed = Caller::giving("PW", "sesame").stack(URL);
    let mut empty = Caller::colleague();
    empty.secrets.add("PW", String::new());
    for (caller, keys) in [
        (Caller { environment: vec![("PW", "sesame")], ..Caller::colleague() }, URL),
        (Caller { files: vec![(".env", "PW=sesame")], ..Caller::colleague() }, URL),
        (Caller { files: vec![("a.env", "PW=sesame")], ..Caller::colleague() }, "env_file: a.env"),
        (empty, "environment: [PW]"),
    ] {
        let stack = caller.stack(keys);
        let mistakes = review(&stack, &deployed).mistakes;
        assert!(matches!(&mistakes[..], [text] if !text.contains("sesame")), "{mistakes:?}");
        assert_eq!(review(&stack, &stack), VariableReview::default());
    }
}

#[test]
fn a_password_that_was_plain_gets_the_advice_to_change_it_once() {
    for keys in [URL, "environment: [PW]", "command: 'redis --pass $PW'"] {
        let converted = Caller::giving("PW", "sesame").stack(keys);
        let hints = review(&converted, &plain("sesame").stack(keys)).hints;
        assert!(matches!(&hints[..], [text] if text.contains("change the password")), "{hints:?}");
        assert_eq!(review(&converted, &converted), VariableReview::default());
        assert_eq!(review(&converted, &plain("a").stack("user: a")), VariableReview::default());
    }
}

#[test]
fn a_stored_value_does_not_silently_replace_a_later_plain_one() {
    let mistakes = review(&Caller::colleague().stack(URL), &plain("newer").stack(URL)).mistakes;
    assert!(mistakes[0].contains("the stored one may be older"), "{mistakes:?}");
}

#[test]
fn a_variable_that_loses_its_last_service_stays_stored_with_a_hint() {
    let (old, new) = (Caller::colleague().stack(URL), Caller::colleague().stack("user: a"));
    assert!(review(&new, &old).hints[0].contains("weft secret rm shop_PW"));
    assert_eq!(review(&new, &new), VariableReview::default());
}

#[test]
fn passwords_get_one_hint_unless_the_stack_has_secret_variables() {
    let keys = "environment: {POSTGRES_PASSWORD: $DB_PASSWORD, API_TOKEN: x, \
                ALLOW_EMPTY_PASSWORD: 'yes', A_PASSWORD_FILE: /a}";
    let hints = |caller: Caller| {
        let caller = Caller { environment: vec![("DB_PASSWORD", "sesame")], ..caller };
        caller.stack(keys).review_variables(&[]).hints
    };
    let found = hints(Caller::default());
    assert!(
        matches!(&found[..], [it] if it.contains("hold API_TOKEN, DB_PASSWORD as")),
        "{found:?}"
    );
    assert!(hints(Caller::colleague()).is_empty());
}

#[test]
fn a_variable_whose_name_is_taken_or_too_long_gets_another_one_and_keeps_it() {
    let rest = "secrets: {PW: {content: other}}";
    let declared = Caller { rest, ..Caller::giving("PW", "sesame") }.stack(URL);
    assert_eq!(
        [data(&declared, "shop_PW"), data(&declared, "shop_PW.variable")],
        ["other", "sesame"]
    );
    let existing = Caller::giving("PW", "sesame").with_secret("shop_PW", "shop", None);
    assert_eq!(data(&existing.stack(URL), "shop_PW.variable"), "sesame");
    let later = Caller::default().with_secret("shop_PW.variable", "shop", Some("PW"));
    assert_eq!(task(&later.stack(URL)).env, task(&declared).env);
    let error = Caller { rest, ..Caller::colleague() }.error(URL);
    assert!(error.contains("holds the secret variable PW"), "{error}");

    let long = "A".repeat(80);
    let stack = Caller::giving(&long, "sesame").stack(&format!("environment: [{long}]"));
    assert_eq!(stack.files[0].variable(), Some(long.as_str()));
    assert!(stack.files[0].spec.name.len() <= 64);
}

#[test]
fn the_merged_file_shows_references_which_cannot_be_deployed_as_text() {
    let (project, _) = Caller::giving("PW", "sesame").read(URL).unwrap();
    let shown = "db://app:${secret:STACK_PW}@db";
    assert_eq!(project.to_json()["services"]["web"]["environment"]["URL"], shown);
    assert!(project.to_yaml().contains(shown));
    assert!(crate::fixture::project(&[&project.to_yaml()]).is_err());
}

#[test]
fn a_name_that_differs_only_in_case_is_taken_as_it_is_for_managers() {
    let rest = "secrets: {pw: {environment: PW}}";
    let declared = Caller { rest, ..Caller::giving("PW", "sesame") }.stack("secrets: [pw]");
    assert_eq!(data(&declared, "shop_pw"), "${secret:shop_PW.variable}");
    let existing = Caller::giving("PW", "sesame").with_secret("shop_pw", "shop", None);
    assert_eq!(data(&existing.stack(URL), "shop_PW.variable"), "sesame");
    let both = Caller::default().with_file("a.env", "PW=a\npw=b", None).stack("env_file: a.env");
    assert_eq!([data(&both, "shop_PW"), data(&both, "shop_pw.variable")], ["a", "b"]);
    let error = Caller { rest, ..Caller::colleague() }.error(URL);
    assert!(error.contains("holds the secret variable PW"), "{error}");
}

#[test]
fn an_env_file_does_not_silently_keep_plain_what_an_option_makes_secret() {
    let caller = Caller { files: vec![("a.env", "PW=sesame")], ..Caller::giving("PW", "sesame") };
    let mistakes = caller.stack("env_file: a.env").review_variables(&[]).mistakes;
    assert!(matches!(&mistakes[..], [text] if text.contains("in the env_file")), "{mistakes:?}");
}

#[test]
fn an_encrypted_file_that_is_not_decrypted_is_named() {
    let is_named = |caller: Caller, keys: &str| {
        let (project, stack) = caller.read(keys).unwrap();
        project.hints.iter().chain(&stack.hints).any(|it| it.contains(".env was not decrypted"))
    };
    for (name, keys) in [("a.env", "env_file: a.env"), (".env", URL)] {
        assert!(is_named(Caller { files: vec![(name, ENCRYPTED)], ..Caller::colleague() }, keys));
        assert!(!is_named(Caller::colleague().with_file(name, ENCRYPTED, Some("PW=a")), keys));
    }
}

#[test]
fn the_option_for_plain_env_files_refuses_an_encrypted_one() {
    let (files, env_files) = (vec![("a.env", ENCRYPTED)], vec![PathBuf::from("a.env")]);
    let error = Caller { files, env_files, ..Caller::colleague() }.error(URL);
    assert!(error.contains("pass it with --secret-env-file"), "{error}");
}

#[test]
fn a_value_that_would_lose_a_part_for_lack_of_quotes_is_refused_without_showing_it() {
    for (line, is_encrypted, count) in [
        ("PW=open$$sesame", false, 1),
        ("PW=open #sesame", true, 1),
        ("PW=open$$ #sesame", true, 2),
        ("PW=open # $$", false, 0),
        ("PW='open$$ #sesame' # comment", true, 0),
    ] {
        let bytes = if is_encrypted { ENCRYPTED } else { line }.as_bytes();
        let decrypted = is_encrypted.then_some(line.as_bytes());
        let file = SecretFile { name: "a.env", bytes, decrypted };
        let added = SecretVariables::default().add_file(file, &|_| None);
        let error = added.err().map(|it| it.to_string()).unwrap_or_default();
        assert_eq!(error.matches("a.env:1:1: the value of PW").count(), count, "{line}");
        assert!(!error.contains("open") && !error.contains("sesame"), "{error}");
    }
}

#[test]
fn files_can_be_checked_with_only_the_name_of_a_secret_variable() {
    let mut caller = Caller::default();
    assert!(caller.error(URL).contains("--secret-env PW"));
    caller.secrets.add_unknown("PW");
    assert_eq!(task(&caller.stack(URL)).env, ["URL=db://app:${secret:shop_PW}@db"]);
}

#[test]
fn an_empty_value_in_a_secret_file_gets_the_advice_to_fill_it_or_leave_it_out() {
    let stack = Caller::colleague().with_file("a.env", "PW=", None).stack("env_file: a.env");
    let mistakes = review(&stack, &Caller::colleague().stack(URL)).mistakes;
    assert!(mistakes[0].contains("empty: give it a value, or leave it out"), "{mistakes:?}");
}

use super::*;
use proptest::prelude::*;

fn shown(text: &str, context: TemplateContext) -> Result<String, String> {
    let template = Template::parse(text, context).map_err(|error| error.to_string())?;
    let expanded = template.expand(&[], |field| Some(format!("<{field}>").into_bytes()));
    Ok(String::from_utf8(expanded.unwrap()).unwrap())
}

#[test]
fn placeholders_are_found_in_any_text() {
    for (text, expected) in [
        ("", ""),
        ("plain } text { here", "plain } text { here"),
        ("a{{.Task.Slot}}b", "a<.Task.Slot>b"),
        ("{{ .Node.Hostname }}{{.Node.ID}}", "<.Node.Hostname><.Node.ID>"),
        ("{{.Service.Name}}.{{.Task.Name}}", "<.Service.Name>.<.Task.Name>"),
        ("{{index .Service.Labels \"a.b}}\"}}", "<index .Service.Labels \"a.b}}\">"),
        ("{{.Service.Labels.zone}}", "<index .Service.Labels \"zone\">"),
        ("p={{secret \"pw\"}}\n", "p=<secret \"pw\">\n"),
        ("{{config \"c\"}}{{ env  \"X\" }}", "<config \"c\"><env \"X\">"),
    ] {
        assert_eq!(shown(text, TemplateContext::Data).as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn text_with_braces_is_written_as_a_constant_like_in_go() {
    for (text, expected) in [
        ("{{\"{{\"}} $labels.instance }}", "{{ $labels.instance }}"),
        ("{{`{{ $labels.instance }}`}}", "{{ $labels.instance }}"),
        ("{{ \"{{.Task.Slot}}\" }}={{.Task.Slot}}", "{{.Task.Slot}}=<.Task.Slot>"),
        ("{{\"a \\\"}}\\\" \\\\ \\n\"}}", "a \"}}\" \\ \n"),
        ("{{`two\nlines \\`}}", "two\nlines \\"),
        ("{{\"\"}}", ""),
    ] {
        for context in [TemplateContext::Data, TemplateContext::Spec] {
            assert_eq!(shown(text, context).as_deref(), Ok(expected), "{text}");
        }
    }
    for text in ["{{\"a\" \"b\"}}", "{{`a` `b`}}"] {
        shown(text, TemplateContext::Data).unwrap_err();
    }
}

#[test]
fn unknown_placeholders_are_rejected_by_name() {
    for (text, part) in [
        ("{{.Node.Platform}}", "unknown placeholder {{.Node.Platform}}: expected"),
        ("{{}}", "invalid template"),
        ("{{range .Services}}", "unknown placeholder {{.Services}}"),
        ("{{secret pw}}", "unknown placeholder {{pw}}"),
        ("{{env \"a\" \"b\"}}", "env takes one argument"),
        ("{{.Service.Labels.}}", "invalid template"),
        ("a {{.Task.Slot", "invalid template"),
        ("{{if .Task.Slot}}{{.Task.Nope}}{{end}}", "unknown placeholder {{.Task.Nope}}"),
        ("{{with .Task}}{{.Hostname}}{{end}}", "unknown placeholder {{.Task.Hostname}}"),
        ("{{upper .Task.Name}}", "unknown placeholder {{upper}}"),
        ("{{print .}}", "unknown placeholder {{.}}"),
        ("{{$a := 1}}{{$a = .Node}}", "cannot change its type"),
        ("{{if .Task.Slot}}a", "needs one {{end}}"),
        ("a{{.Task.Slot}}{{end}}b", "needs one {{end}}"),
        ("a{{.Task.Slot}}{{else}}b", "needs one {{end}}"),
        ("{{define \"a\"}}{{template \"a\"}}{{end}}", "are not supported"),
        ("{{secret \"a}}", "invalid template"),
    ] {
        let error = shown(text, TemplateContext::Data).unwrap_err();
        assert!(error.contains(part), "{text}: {error}");
    }
}

#[test]
fn secrets_are_not_available_in_specs() {
    let error = shown("P={{secret \"pw\"}}", TemplateContext::Spec).unwrap_err();
    assert!(error.contains("{{secret \"pw\"}} is for secrets and configs only"), "{error}");
    assert_eq!(shown("{{.Task.ID}}", TemplateContext::Spec).as_deref(), Ok("<.Task.ID>"));
}

/// Expands a template for slot 2 of a service with two labels, a variable and a secret.
fn run(text: &str) -> Result<String, String> {
    let label = |key: &str| Field::ServiceLabel(key.to_owned());
    let values = [
        (Field::TaskSlot, "2"),
        (Field::ServiceName, "web"),
        (Field::NodeHostname, "node-1"),
        (Field::NodeOs, "linux"),
        (label("zone"), "a"),
        (label("peer2"), "b"),
        (Field::Env("PEER_2".to_owned()), "db"),
        (Field::Secret("pw".to_owned()), "hunter2"),
    ];
    let known: Vec<Field> = values.iter().map(|(field, _)| field.clone()).collect();
    let value = |field: &Field| Some(values.iter().find(|(one, _)| one == field)?.1.into());
    let template = Template::parse(text, TemplateContext::Data).map_err(|e| e.to_string())?;
    let bytes = template.expand(&known, value).map_err(|error| error.to_string())?;
    Ok(String::from_utf8(bytes).unwrap())
}

#[test]
fn conditions_loops_and_functions_work_as_in_swarm_mode() {
    for (text, expected) in [
        (r#"{{if eq .Task.Slot "1"}}2{{else}}1{{end}}"#, "1"),
        (r#"ä{{if eq .Task.Slot "1"}}a{{else if ne .Task.Slot "3"}}b{{else}}c{{end}}{"#, "äb{"),
        (r#"{{printf "%s-%03s" .Service.Name .Task.Slot}}"#, "web-002"),
        (r#"{{printf "%03s|%-03s|%%|%04v|%05d" "2" "2" "a" 7}}"#, "002|2  |%|000a|00007"),
        (r#"{{.Task.Slot | printf "n%s" | len}}"#, "2"),
        (r#"{{join "." .Service.Name .Task.Slot}}"#, "web.2"),
        (r#"{{slice .Node.Hostname 5}} {{.Node.Platform.OS}}"#, "1 linux"),
        (r#"{{or (index .Service.Labels "gone") "none"}}"#, "none"),
        (r#"[{{index .Service.Labels (print "peer" .Task.Slot)}}]"#, "[b]"),
        ("{{range $k, $v := .Service.Labels}}{{$k}}={{$v}} {{end}}", "peer2=b zone=a "),
        ("{{with .Task}}{{.Slot}}{{$.Service.Name}}{{end}}{{if .Node}}!{{end}}", "2web!"),
        ("{{$t := .Task}}{{range 3}}{{.}}{{$t.Slot}}{{end}}", "021222"),
        ("a {{- /* note */ -}} b {{- .Task.Slot\n}}", "ab2"),
        (r#"{{env (printf "PEER_%s" .Task.Slot)}}{{if env "X"}}{{secret "x"}}{{end}}"#, "db"),
        (r#"{{secret "pw" | printf "%q"}} {{urlquery "a b"}}"#, "\"hunter2\" a+b"),
    ] {
        assert_eq!(run(text).as_deref(), Ok(expected), "{text}");
    }
    assert!(run("{{if eq .Task.Slot 1}}{{end}}").is_err(), "slots are strings");
}

#[test]
fn what_any_branch_reads_is_known_beforehand() {
    let fields = |text: &str| {
        let template = Template::parse(text, TemplateContext::Data).unwrap();
        let all: Vec<String> = template.fields().map(Field::to_string).collect();
        (all.join(" "), template.required().len())
    };
    for (text, expected, required) in [
        ("{{if false}}{{.Node.ID}}{{end}}", ".Node.ID", 0),
        ("{{with .Task}}{{.Slot}}{{end}}", ".Task.Slot", 0),
        ("{{$n := .Node}}{{($n).Hostname}}", ".Node.Hostname", 1),
        (r#"{{print (index .Service.Labels "a")}}"#, r#"index .Service.Labels "a""#, 0),
        ("{{index .Service.Labels .Task.Slot}}", ".Service.Labels .Task.Slot", 1),
        (r#"{{print (secret "a") (env "B")}}"#, r#"secret "a" env "B""#, 1),
    ] {
        assert_eq!(fields(text), (expected.to_owned(), required), "{text}");
    }
}

#[test]
fn no_expression_reaches_what_its_context_lacks() {
    for text in [r#"{{"pw" | secret}}"#, r#"{{if false}}{{print (env (print "A"))}}{{end}}"#] {
        let error = Template::parse(text, TemplateContext::Spec).unwrap_err();
        assert!(matches!(error, TemplateError::Misplaced(_)), "{text}");
    }
    let text = "{{with .Node.Platform}}{{.Architecture}}{{end}}";
    assert!(Template::parse(text, TemplateContext::Spec).is_ok());
    let error = Template::parse(text, TemplateContext::Name).unwrap_err();
    assert_eq!(error, TemplateError::Architecture);
}

#[test]
fn an_error_never_shows_a_secret() {
    for text in [r#"{{config (secret "pw")}}"#, r#"{{slice "a" (secret "pw")}}"#] {
        assert!(!run(text).unwrap_err().contains("hunter2"), "{text}");
    }
}

#[test]
fn work_and_output_are_limited() {
    let large = r#"{{$a := printf "%60000s" ""}}"#;
    for (text, part) in [
        ("{{range 9999}}{{range 9999}}{{end}}{{end}}".to_owned(), "steps"),
        (format!("{large}{{{{range 99}}}}{{{{$a}}}}{{{{end}}}}"), "1024 KiB"),
        (format!("{large}{{{{range 99}}}}{{{{$a = print $a $a}}}}{{{{end}}}}"), "1024 KiB"),
        (format!("{large}{{{{printf \"{}\" $a}}}}", "%[1]s".repeat(90_000)), "1024 KiB"),
        (format!("{large}{{{{join $a{}}}}}", " \"\"".repeat(9_000)), "1024 KiB"),
        (format!("{{{{if 0}}}}{}{{{{end}}}}", "{{else if 0}}".repeat(30_000)), "else if"),
        (format!("{{{{{}1}}}}", "(".repeat(50_000)), "invalid template"),
        ("{{1}}".repeat(20_000), "20000 words"),
    ] {
        let error = run(&text).unwrap_err();
        assert!(error.contains(part), "{error}");
    }
    let chain = format!("{{{{if 0}}}}{}{{{{else}}}}a{{{{end}}}}", "{{else if 0}}".repeat(100));
    let deepest = format!("{}{chain}{}", "{{if 1}}".repeat(95), "{{end}}".repeat(95));
    assert_eq!(run(&deepest).as_deref(), Ok("a"));
}

proptest! {
    #[test]
    fn no_text_makes_the_parser_panic(text in "(\\{\\{|\\}\\}|\"|`|\\\\|\\.Task\\.|secret |if |else |end|range |\\(|\\)|\\$|-|\\PC|\n){0,12}") {
        let _ = Template::parse(&text, TemplateContext::Data);
    }

    #[test]
    fn a_text_without_placeholders_stays_as_it_is(text: String) {
        prop_assume!(!text.contains("{{"));
        let expanded = shown(&text, TemplateContext::Data);
        prop_assert_eq!(expanded.as_deref(), Ok(text.as_str()));
    }

    #[test]
    fn what_is_shown_of_a_field_reads_back_as_it(key in "[a-z.]{1,8}") {
        let fields = [Field::ServiceLabel(key.clone()), Field::Secret(key.clone()), Field::Env(key)];
        for field in fields {
            let template = Template::parse(&format!("{{{{{field}}}}}"), TemplateContext::Data).unwrap();
            prop_assert_eq!(template.fields().collect::<Vec<_>>(), [&field]);
        }
    }
}

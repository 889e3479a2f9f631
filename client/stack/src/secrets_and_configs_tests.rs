use crate::fixture::{service, stack};
use weft_proto::spec::DOCKER_STACK_LABEL;

#[test]
fn data_comes_from_a_file_a_variable_or_inline_content() {
    let stack = stack(
        "services: {web: {image: a}}\n\
         secrets: {a: {file: ./pw.txt}, b: {environment: TOKEN}, c: {external: true}, \
         d: {file: pw.txt, name: own, labels: {x: y}}}\n\
         configs: {e: {content: \"port ${PORT:-80}\\n\", template_driver: golang}}",
    )
    .unwrap();
    let files = stack.files.iter().map(|file| {
        let data =
            file.data.as_ref().map(|data| String::from_utf8_lossy(data.bytes()).into_owned());
        (file.kind.to_string(), file.spec.name.as_str(), data.unwrap(), file.spec.template)
    });
    let expected = [
        ("secret", "shop_a", "secret", false),
        ("secret", "shop_b", "t0ken", false),
        ("secret", "own", "secret", false),
        ("config", "shop_e", "port 80\n", true),
    ];
    let expected = expected
        .map(|(kind, name, data, template)| (kind.to_owned(), name, data.to_owned(), template));
    // No service uses the external one.
    assert_eq!(files.collect::<Vec<_>>(), expected);
    assert!(stack.files[0].spec.labels.iter().any(|label| label.key == DOCKER_STACK_LABEL));
}

#[test]
fn the_default_target_is_the_name_in_the_file() {
    let (_, _) = service("").unwrap();
    let stack = stack(
        "services: {web: {image: a, secrets: [pw, {source: out, target: /k, uid: '103', gid: 5, \
         mode: 0440}], configs: [site]}}\n\
         secrets: {pw: {file: pw.txt}, out: {external: true, name: other}}\n\
         configs: {site: {file: pw.txt}}",
    )
    .unwrap();
    let task = stack.services[0].spec.task.as_ref().unwrap();
    let files = task.files.iter().map(|file| {
        let owner = (file.uid, file.gid, file.mode);
        (file.material_id.as_str(), file.target.as_str(), owner)
    });
    let expected = [
        ("shop_pw", "/run/secrets/pw", (0, 0, None)),
        ("other", "/k", (103, 5, Some(0o440))),
        ("shop_site", "/site", (0, 0, None)),
    ];
    assert_eq!(files.collect::<Vec<_>>(), expected);
    assert_eq!(stack.files.len(), 3);
}

#[test]
fn missing_data_is_rejected_with_a_fix() {
    for (secret, text) in [
        ("{file: gone.txt}", "1.yml:2:22: cannot read /srv/gone.txt"),
        ("{environment: GONE}", "GONE has no value"),
        ("{file: empty}", "secret pw is empty"),
        ("", "has no data: add file"),
        ("{file: pw.txt, content: x}", "two sources"),
        ("{file: pw.txt, external: true}", "mutually exclusive"),
        ("{file: pw.txt, driver: vault}", "remove the driver"),
        ("{flie: pw.txt}", "did you mean file?"),
    ] {
        let text = text.replace("2.yml", "1.yml");
        let yaml = format!("services: {{web: {{image: a}}}}\nsecrets: {{pw: {secret}}}");
        let error = stack(&yaml).unwrap_err();
        assert!(error.contains(&text), "{secret}: {error}");
    }
    let error = service("secrets: [db-password2]").unwrap_err();
    assert!(error.contains("1.yml:4:15: secret db-password2 is not declared"), "{error}");
    let near =
        stack("services: {a: {image: a, secrets: [pasword]}}\nsecrets: {password: {file: pw.txt}}");
    assert!(near.unwrap_err().contains("did you mean password?"));
}

#[test]
fn a_variable_that_has_gone_missing_from_the_content_of_a_config_is_found() {
    let lost = |content: &str, deployed: &str| {
        let text =
            format!("services: {{web: {{image: a}}}}\nconfigs: {{c: {{content: '{content}'}}}}");
        let deployed = weft_proto::object::Data::new(deployed.as_bytes().to_vec());
        stack(&text).unwrap().files[0].emptied_content(&deployed).map(|problem| problem.text)
    };
    let text = lost("password=$GONE", "password=sesame").unwrap();
    assert!(text.starts_with("variable GONE is not set") && !text.contains("sesame"), "{text}");
    assert_eq!(lost("password=$GONE", "password="), None);
    assert_eq!(lost("password=$TOKEN", "password=sesame"), None);
}

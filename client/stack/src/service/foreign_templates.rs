//! Keeps the templates of a service's own program, such as `{{ .GatewayID }}`, as text. Compose
//! knows no templates, and Swarm mode rejects these.

use crate::field::Field;
use weft_proto::template::{Template, TemplateContext};
use weft_proto::wire;

/// How the placeholders of Swarm mode begin.
const OWN: [&str; 3] = [".Service.", ".Node.", ".Task."];

/// Escapes the braces in variables that are not meant for the cluster, and rejects mistakes in the
/// others.
pub(crate) fn keep_as_text(service: Field<'_>, spec: &mut wire::ServiceSpec) {
    let variables = spec.task.iter_mut().flat_map(|task| &mut task.env);
    for entry in variables.filter(|entry| entry.contains("{{")) {
        let Some((name, value)) = entry.split_once('=') else { continue };
        let is_own = match Template::parse(value, TemplateContext::Spec) {
            // String constants are how files for Swarm mode write braces.
            Ok(template) => {
                template.fields().next().is_some()
                    || !Template::is_program(value, TemplateContext::Spec)
            }
            Err(error) if mentions_own_placeholder(value) => {
                service.reject(format!("environment variable {name}: {error}"));
                true
            }
            Err(_) => false,
        };
        if !is_own {
            service.hint(format!(
                "{name} has no placeholder of the cluster between its braces, so the program \
                 receives it as written"
            ));
            *entry = format!("{name}={}", value.replace("{{", "{{\"{{\"}}"));
        }
    }
}

/// `.Alert.Service.Name` is not one.
fn mentions_own_placeholder(text: &str) -> bool {
    let actions = text.split("{{").skip(1).filter_map(|rest| rest.split("}}").next());
    let mut words = actions.flat_map(|action| action.split([' ', '(', '|', '$']));
    words.any(|word| OWN.iter().any(|prefix| word.starts_with(prefix)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::service;

    /// Returns what the task in slot 1 receives.
    fn received(value: &str) -> Result<String, String> {
        let (spec, _) = service(&format!("environment:\n  A: '{value}'"))?;
        let template = Template::parse(&spec.task.unwrap().env[0], TemplateContext::Spec).unwrap();
        let bytes = template.expand(&[], |_| Some(b"1".to_vec())).unwrap();
        Ok(String::from_utf8(bytes).unwrap().split_off(2))
    }

    #[test]
    fn the_templates_of_other_programs_stay_text() {
        for text in [
            "gateway/{{ .GatewayID }}/event/{{ .EventType }}",
            "{{range .}}{{.Message}}{{println}}{{end}}",
            "{{ .Alert.Service.Name | upper }}",
            "{{ user.name }} {{{raw}}} {{",
            r#"{"a":{{ env "HOME" }}}"#,
            "{{ 1 }}",
        ] {
            assert_eq!(received(text).as_deref(), Ok(text));
        }
    }

    #[test]
    fn the_templates_of_swarm_mode_are_expanded_and_checked() {
        assert_eq!(received(r#"{{if eq .Task.Slot "1"}}2{{else}}1{{end}}"#).unwrap(), "2");
        assert_eq!(received(r#"{{"{{"}} .A }}"#).unwrap(), "{{ .A }}");
        for text in ["{{.Task.Slott}}", "{{.Task.Slot}}-{{ .Name }}", "{{if .Node.ID}}"] {
            assert!(received(text).unwrap_err().contains("environment variable A"), "{text}");
        }
    }
}

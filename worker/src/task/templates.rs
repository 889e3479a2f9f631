//! Expands the templates in a task's spec, secrets and configs, such as `{{.Task.Slot}}`. Pure.

use crate::task::NodeFacts;
use std::collections::BTreeMap;
use std::path::PathBuf;
use weft_proto::assignment::SecretOrConfigRecord;
use weft_proto::defaults;
use weft_proto::object::{Data, Task};
use weft_proto::spec::secret_variable::SecretVariables;
use weft_proto::spec::{FileRef, SecretOrConfigKind};
use weft_proto::template::{Field, Template, TemplateContext};
use weft_runtime::TaskFile;

/// Finds a version of a secret or config, if a manager has sent it.
pub type FileLookup<'a> = &'a dyn Fn(&FileRef) -> Option<&'a SecretOrConfigRecord>;

/// Returns the kind and name of the first secret or config that no manager has sent yet.
pub fn missing_file(task: &Task, lookup: FileLookup<'_>) -> Option<String> {
    let file = task.spec.files.iter().find(|file| lookup(file).is_none())?;
    Some(format!("{} {}", file.kind, file.name))
}

/// Collects the values of a task's secret variables.
///
/// # Errors
/// Returns the reason if one can never be a variable.
pub(super) fn secret_variables(
    task: &Task,
    lookup: FileLookup<'_>,
) -> Result<SecretVariables, String> {
    let mut variables = SecretVariables::default();
    for file in task.spec.files.iter().filter(|file| file.is_variable()) {
        let name = &file.name;
        let record = lookup(file).ok_or_else(|| format!("secret {name} is not available"))?;
        variables
            .insert(name.as_str(), record.data.bytes())
            .map_err(|problem| format!("secret {name} is used as a variable, but {problem}"))?;
    }
    Ok(variables)
}

/// Builds the files of a task from its secrets and configs. `env` still has its references to
/// `variables`.
///
/// # Errors
/// Returns the reason if one can never be built.
pub(super) fn build_files(
    task: &Task,
    node: &NodeFacts,
    env: &BTreeMap<String, String>,
    variables: &SecretVariables,
    lookup: FileLookup<'_>,
) -> Result<Vec<TaskFile>, String> {
    let expanded_env = variables.expand_env(env).map_err(|error| error.to_string())?;
    let mut files = Vec::new();
    for file in task.spec.files.iter().filter(|file| !file.is_variable()) {
        let Some(record) = lookup(file) else {
            return Err(format!("{} {} is not available", file.kind, file.name));
        };
        let failed =
            |problem: String| format!("{} {}: {}", file.kind, file.name, variables.mask(&problem));
        let mut data = record.data.clone();
        if record.template {
            // Each value is put in once: after the template if the file has variables, or else before.
            let none = SecretVariables::default();
            let (env, variables) =
                if file.has_variables() { (env, &none) } else { (&expanded_env, variables) };
            data = expand_file(record, task, node, env, variables, lookup).map_err(failed)?;
        }
        if file.has_variables() {
            data = variables.expand_file(&data).map_err(|error| failed(error.to_string()))?;
        }
        files.push(TaskFile {
            target: PathBuf::from(&file.target),
            uid: file.uid,
            gid: file.gid,
            mode: file.mode,
            data,
        });
    }
    Ok(files)
}

fn expand_file(
    record: &SecretOrConfigRecord,
    task: &Task,
    node: &NodeFacts,
    env: &BTreeMap<String, String>,
    variables: &SecretVariables,
    lookup: FileLookup<'_>,
) -> Result<Data, String> {
    let text = std::str::from_utf8(record.data.bytes())
        .map_err(|_| "is not valid UTF-8 text".to_owned())?;
    let template =
        Template::parse(text, TemplateContext::Data).map_err(|error| error.to_string())?;
    let other = |kind: SecretOrConfigKind, target: &str| {
        let whole = match (target.starts_with('/'), kind) {
            (true, _) => target.to_owned(),
            (false, SecretOrConfigKind::Secret) => format!("{}/{target}", defaults::SECRETS_DIR),
            (false, SecretOrConfigKind::Config) => format!("/{target}"),
        };
        let file = task.spec.files.iter().find(|file| file.kind == kind && file.target == whole)?;
        let data = &lookup(file)?.data;
        if file.has_variables() {
            return Some(variables.expand_file(data).ok()?.bytes().to_vec());
        }
        Some(data.bytes().to_vec())
    };
    let files = task.spec.files.iter().filter(|file| !file.is_variable()).flat_map(|file| {
        let (field, dir): (fn(String) -> Field, _) = match file.kind {
            SecretOrConfigKind::Secret => (Field::Secret, defaults::SECRETS_DIR),
            SecretOrConfigKind::Config => (Field::Config, ""),
        };
        let short = file.target.strip_prefix(dir).and_then(|rest| rest.strip_prefix('/'));
        short.into_iter().chain([file.target.as_str()]).map(move |name| field(name.to_owned()))
    });
    let known: Vec<Field> =
        files.chain(env.keys().cloned().map(Field::Env)).chain(task.label_fields()).collect();
    let expanded = template.expand(&known, |field| match field {
        Field::Secret(target) => other(SecretOrConfigKind::Secret, target),
        Field::Config(target) => other(SecretOrConfigKind::Config, target),
        Field::Env(name) => env.get(name).map(|value| value.clone().into_bytes()),
        Field::ServiceId
        | Field::ServiceName
        | Field::ServiceLabel(_)
        | Field::ServiceLabels
        | Field::NodeId
        | Field::NodeHostname
        | Field::NodeOs
        | Field::NodeArchitecture
        | Field::TaskId
        | Field::TaskName
        | Field::TaskSlot => {
            task.placeholder(field, node.id, &node.hostname).map(String::into_bytes)
        }
    });
    expanded.map(Data::new).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{node_facts, task};
    use weft_proto::SecretOrConfigId;
    use weft_proto::spec::Delivery;

    fn record(n: u8, kind: SecretOrConfigKind, data: &str, template: bool) -> SecretOrConfigRecord {
        SecretOrConfigRecord {
            kind,
            id: SecretOrConfigId::from_entropy(n.into()),
            version: 1,
            name: format!("m{n}").parse().unwrap(),
            template,
            data: Data::new(data.as_bytes().to_vec()),
        }
    }

    fn file(record: &SecretOrConfigRecord, target: &str) -> FileRef {
        FileRef {
            kind: record.kind,
            secret_or_config: record.id,
            name: record.name.clone(),
            version: record.version,
            target: target.to_owned(),
            uid: 5,
            gid: 6,
            mode: 0o400,
            delivery: Delivery::File,
        }
    }

    fn found(text: &str) -> Result<Vec<TaskFile>, String> {
        let secret = record(1, SecretOrConfigKind::Secret, "hunter2", false);
        let config = record(2, SecretOrConfigKind::Config, text, true);
        let mut task = task(1);
        task.spec.files = vec![file(&secret, "/run/secrets/pw"), file(&config, "/site.conf")];
        task.spec.template_labels = [("zone".to_owned(), "z1".to_owned())].into();
        let records = [secret, config];
        let lookup =
            |file: &FileRef| records.iter().find(|record| record.id == file.secret_or_config);
        let env = BTreeMap::from([("LEVEL".to_owned(), "debug".to_owned())]);
        build_files(&task, &node_facts(), &env, &SecretVariables::default(), &lookup)
    }

    #[test]
    fn a_config_with_placeholders_is_filled_in_for_its_task() {
        let files = found(
            "{{.Service.Name}} {{.Task.Slot}} {{.Node.Hostname}} {{secret \"pw\"}} {{env \"LEVEL\"}} \
             {{index .Service.Labels \"zone\"}}",
        )
        .unwrap();
        assert_eq!(files[1].data.bytes(), b"web 1 host hunter2 debug z1");
        let pw = &files[0];
        assert_eq!((pw.uid, pw.gid, pw.mode), (5, 6, 0o400));
        assert_eq!(pw.data.bytes(), b"hunter2");
        assert_eq!(pw.target, PathBuf::from("/run/secrets/pw"));
    }

    #[test]
    fn a_config_with_conditions_finds_secrets_variables_and_labels() {
        let files = found(
            r#"{{if eq (env "LEVEL") "debug"}}{{secret (print "p" "w")}}{{end}}{{env "NONE"}}
            {{- range .Service.Labels}} {{.}}{{end}} {{len (secret "/run/secrets/pw")}}"#,
        );
        assert_eq!(files.unwrap()[1].data.bytes(), b"hunter2 z1 7");
    }

    #[test]
    fn a_task_whose_template_fails_is_not_started() {
        let mut task = task(1);
        task.spec.env = vec!["A={{slice .Node.Hostname 0 9}}".to_owned()];
        let launch = crate::task::launch(&task, PathBuf::new(), &node_facts(), &|_| None);
        assert!(launch.unwrap_err().contains("environment variable A"));
    }

    #[test]
    fn expansion_errors_do_not_leak_data() {
        let problem = found("{{config \"gone\"}}").unwrap_err();
        assert_eq!(problem, "config m2: the task has no config \"gone\"");
        let bomb = "{{config \"site.conf\"}}".repeat(2_000);
        let problem = found(&bomb).unwrap_err();
        assert!(problem.contains("more than 1024 KiB"), "{problem}");
    }

    #[test]
    fn a_spec_is_expanded_and_legacy_text_is_unchanged() {
        let node = node_facts();
        let filled = |template: &str| task(1).expand(template, node.id, &node.hostname);
        assert_eq!(filled("{{.Node.Hostname}}-{{.Task.Slot}}"), "host-1");
        assert_eq!(filled("{{ jinja }} {{.Task.Slot}}"), "{{ jinja }} {{.Task.Slot}}");
        assert_eq!(filled("plain"), "plain");
    }

    #[test]
    fn a_missing_secret_or_config_is_named() {
        let secret = record(1, SecretOrConfigKind::Secret, "x", false);
        let mut task = task(1);
        task.spec.files = vec![file(&secret, "/run/secrets/pw")];
        assert_eq!(missing_file(&task, &|_| None).as_deref(), Some("secret m1"));
        assert_eq!(missing_file(&task, &|_| Some(&secret)), None);
    }

    #[test]
    fn a_secret_variable_is_no_file_and_reaches_files_exactly_once() {
        let value = "$a {{.Task.Slot}} ${secret:m1}";
        let records = [
            record(1, SecretOrConfigKind::Secret, value, false),
            record(2, SecretOrConfigKind::Secret, "${secret:m1}|{{env \"PW\"}}", true),
            record(3, SecretOrConfigKind::Config, "${secret:m1}|{{env \"PW\"}}", true),
        ];
        let mut task = task(1);
        task.spec.env = vec!["PW=${secret:m1}".to_owned()];
        task.spec.files = vec![
            FileRef { delivery: Delivery::Variable, ..file(&records[0], "") },
            FileRef { delivery: Delivery::FileWithVariables, ..file(&records[1], "/with") },
            file(&records[2], "/without"),
        ];
        let lookup = |file: &FileRef| records.iter().find(|it| it.id == file.secret_or_config);
        let launch = crate::task::launch(&task, PathBuf::new(), &node_facts(), &lookup).unwrap();
        let files: Vec<_> = launch.files.iter().map(|it| it.data.bytes().to_vec()).collect();
        let expected = [[value, value], ["${secret:m1}", value]];
        assert_eq!(files, expected.map(|parts| parts.join("|").into_bytes()));
        assert_eq!(launch.env["PW"], "${secret:m1}");
        assert_eq!(launch.variables.expand_env(&launch.env).unwrap()["PW"], value);
    }
}

//! Puts the values of secret variables into the request for a container, and keeps them out of what the
//! engine says about it.

use crate::engine::Shared;
use crate::engine::client::EngineError;
use crate::{ExitReason, RuntimeError, TaskLaunch, TaskObservation, variables_file};
use bollard::models::ContainerCreateBody;
use weft_proto::TaskId;
use weft_proto::spec::secret_variable::{
    ExpandError, SecretVariables, UNEXPANDED_LABEL, Unexpanded,
};

/// Replaces the references in a request, and notes in a label how its texts were before.
pub(super) fn expand(
    body: &mut ContainerCreateBody,
    launch: &TaskLaunch,
) -> Result<(), ExpandError> {
    let variables = &launch.variables;
    if variables.is_empty() {
        return Ok(());
    }
    let has_references = |words: &[String]| words.iter().any(|word| variables.is_used_in(word));
    let entrypoint = body.entrypoint.clone().unwrap_or_default();
    // They are one command: the entrypoint may be the shell of a script in the other.
    let words = [entrypoint.as_slice(), launch.command.as_slice()].concat();
    let mut env = launch.env.clone();
    env.retain(|_, value| variables.is_used_in(value));
    let unexpanded = Unexpanded {
        env,
        entrypoint: has_references(&entrypoint).then(|| entrypoint.clone()),
        command: has_references(&words).then(|| launch.command.clone()),
    };
    let label = serde_json::json!(unexpanded).to_string();
    body.labels.get_or_insert_default().insert(UNEXPANDED_LABEL.to_owned(), label);

    let env = variables.expand_env(&launch.env)?;
    body.env = Some(env.iter().map(|(name, value)| format!("{name}={value}")).collect());
    let mut words = variables.expand_command(&words)?;
    let command = words.split_off(entrypoint.len());
    body.entrypoint = body.entrypoint.is_some().then_some(words);
    body.cmd = body.cmd.is_some().then_some(command);
    Ok(())
}

/// Masks the error of creating a container.
pub(super) fn mask_error(mut error: RuntimeError, variables: &SecretVariables) -> RuntimeError {
    if let RuntimeError::CannotStart { why, .. }
    | RuntimeError::Engine { why: EngineError::Refused(why), .. } = &mut error
    {
        *why = variables.mask(why);
    }
    error
}

impl Shared {
    /// Masks the reason why a container did not start, in which engines quote its command.
    pub(super) fn masked(&self, task: TaskId, mut seen: TaskObservation) -> TaskObservation {
        if let TaskObservation::Exited(exit) = &mut seen
            && let ExitReason::NotStarted(why) = &mut exit.reason
        {
            *why = variables_file::mask(self.files.variables(task), why);
        }
        seen
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::client::EngineKind;
    use crate::engine::container_config::create_body;
    use crate::engine::container_files::{StartGuard, TaskFiles};
    use crate::engine::image_pull::ImageDetails;
    use crate::fixture::task_id;

    fn launch() -> TaskLaunch {
        let mut launch = crate::engine::fake_engine::launch(task_id(1));
        launch.variables.insert("pw", b"hunter $2").unwrap();
        launch.env.insert("URL".to_owned(), "db://${secret:pw}@db".to_owned());
        launch.image.as_mut().unwrap().image.entrypoint = Some(vec!["sh".into(), "-c".into()]);
        launch.command = vec!["serve ${secret:pw}".to_owned()];
        launch
    }

    #[test]
    fn a_container_gets_the_values_and_its_labels_do_not() {
        let launch = launch();
        let (container, facts) = (launch.image.as_deref().unwrap(), ImageDetails::default());
        let (kind, guard) = (EngineKind::Docker, StartGuard::Mount);
        let mut body = create_body(&launch, container, kind, guard, "n1", &facts, &[]);
        expand(&mut body, &launch).unwrap();
        assert_eq!(body.env.unwrap(), ["URL=db://hunter $2@db"]);
        assert_eq!(body.entrypoint.unwrap(), ["sh", "-c"]);
        assert_eq!(body.cmd.unwrap(), ["serve 'hunter $2'"]);
        let label: Unexpanded =
            serde_json::from_str(&body.labels.unwrap()[UNEXPANDED_LABEL]).unwrap();
        let command = Some(launch.command.clone());
        assert_eq!(label, Unexpanded { env: launch.env.clone(), entrypoint: None, command });
    }

    #[test]
    fn the_stored_launch_has_no_value_and_a_restarted_daemon_finds_them() {
        let dir = tempfile::tempdir_in("/dev/shm").unwrap();
        let files = TaskFiles::open(dir.path().to_owned()).unwrap();
        let launch = launch();
        files.write(&launch, StartGuard::Mount).unwrap();
        let stored = std::fs::read_to_string(files.dir(launch.id).join("launch.json")).unwrap();
        assert!(!stored.contains("hunter"), "{stored}");
        assert_eq!(files.launch(launch.id), Some(launch.without_files()));
        assert_eq!(files.variables(launch.id).unwrap(), launch.variables);
    }

    #[test]
    fn a_refusal_of_the_engine_is_masked() {
        let why = EngineError::Refused("exec: \"hunter $2\": not found".to_owned());
        let error = mask_error(RuntimeError::Engine { task: task_id(1), why }, &launch().variables);
        assert_eq!(error.to_string(), "exec: \"${secret:pw}\": not found");
    }
}

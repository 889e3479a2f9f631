use super::*;

/// Loads the project of a command that runs in `/srv/app` without naming files.
fn find(files: &[(&str, &str)], stack: Option<&str>) -> Result<Project, LoadError> {
    let read = |path: &Path| {
        let found = files.iter().find(|(name, _)| Path::new("/srv").join(name) == path);
        Ok(found.ok_or(io::ErrorKind::NotFound)?.1.as_bytes().to_vec())
    };
    let here = Path::new("/srv/app");
    let input = &|| Ok(Vec::new());
    let secrets = &SecretVariables::default();
    let selection =
        Selection { here, files: &[], env_files: &[], secrets, stack, verbatim: false, input };
    Project::find(selection, Sources { environment: &|_| None, read: &read })
}

#[test]
fn files_that_were_not_named_are_announced() {
    let hints = |files: &[&str], env: &str| {
        let files = files.iter().map(|name| (*name, "a: 1")).chain([("app/.env", env)]);
        find(&files.collect::<Vec<_>>(), None).unwrap().hints
    };
    let both = ["app/compose.yaml", "app/compose.override.yaml"];
    assert_eq!(hints(&both, ""), ["reading compose.yaml, compose.override.yaml"]);
    assert_eq!(
        hints(&both, "COMPOSE_FILE=compose.yaml"),
        ["reading compose.yaml from COMPOSE_FILE"]
    );
    assert_eq!(hints(&["compose.yml"], ""), ["reading /srv/compose.yml"]);
    let two = hints(&["app/docker-compose.yaml", "app/docker-compose.yml"], "");
    assert!(two[0].starts_with("docker-compose.yaml is ignored, since there is"), "{two:?}");
    let ignored = hints(&both, "COMPOSE_ENV_FILES=x");
    assert!(ignored[0].contains("has no effect in .env"), "{ignored:?}");
}

#[test]
fn a_missing_file_is_reported_with_what_named_it() {
    assert!(matches!(find(&[("app/compose.override.yml", "")], None), Err(LoadError::NoFile)));
    let error = find(&[("app/.env", "COMPOSE_FILE=gone.yml")], None).unwrap_err();
    assert_eq!(error.to_string(), "cannot read stack file gone.yml from COMPOSE_FILE");
}

#[test]
fn a_volume_that_is_named_after_the_project_is_not_renamed_silently() {
    let file = ("app/compose.yaml", "a: ${COMPOSE_PROJECT_NAME:-old}_data");
    for (env, volume, hint) in [
        ("COMPOSE_PROJECT_NAME=own", "own_data", "not the stack's name"),
        ("COMPOSE_PROJECT_NAME=", "old_data", "not the stack's name"),
    ] {
        let project = find(&[file, ("app/.env", env)], Some("shop")).unwrap();
        assert_eq!(project.to_json()["a"], volume);
        assert!(project.hints[1].contains(hint), "{:?}", project.hints);
    }
    assert_eq!(find(&[file], Some("shop")).unwrap().to_json()["a"], "shop_data");
    assert_eq!(find(&[("app/compose.yaml", "a: 1")], Some("shop")).unwrap().hints.len(), 1);
}

#[test]
fn pwd_defaults_to_the_current_directory() {
    let project = find(&[("app/compose.yaml", "a: $PWD/data")], Some("shop")).unwrap();
    assert_eq!(project.to_json()["a"], "/srv/app/data");
}

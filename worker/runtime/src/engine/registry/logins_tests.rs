use super::*;
use parking_lot::Mutex;
use std::os::unix::fs::PermissionsExt;

fn login(owner: LoginOwner, password: &str, helper: Option<&str>) -> Login {
    let mut credentials = match password {
        "" => Credentials::default(),
        password => Credentials::basic("me", password),
    };
    credentials.helper = helper.map(|name| name.parse().unwrap());
    Login { owner, data: credentials.to_data() }
}

/// Asks a registry that responds to each password with an error, or accepts it if it has none.
/// Returns the passwords that were sent, with `none` for a request without a login.
async fn ask(
    logins: &[Login],
    helpers: &CredentialHelpers,
    errors: &[(&str, &str)],
) -> (Vec<String>, Result<(), String>) {
    let image: ImageRef = "r.example/team/app:1".parse().unwrap();
    let sent = Mutex::new(Vec::new());
    let request = |credentials: Option<Credentials>| {
        let password = credentials.and_then(|sent| sent.password).unwrap_or("none".to_owned());
        let error = errors.iter().find(|(refused, _)| *refused == password);
        sent.lock().push(password);
        let failure = error.map(|(_, why)| Failure::of_image(&image, (*why).to_owned()));
        std::future::ready(failure.map_or(Ok(()), Err))
    };
    let done = with_logins(&image, logins, helpers, request).await;
    (sent.into_inner(), done.map_err(|refusal| refusal.message))
}

fn own_and_clusters() -> [Login; 2] {
    [login(LoginOwner::Service, "own", None), login(LoginOwner::Cluster, "all", None)]
}

#[tokio::test]
async fn a_refused_login_is_followed_by_the_next_and_then_by_none() {
    let (logins, helpers) = (own_and_clusters(), CredentialHelpers::default());
    for why in ["denied", "unauthorized", "403 Forbidden", "name unknown"] {
        let errors = [("own", why), ("all", why)];
        for (refused, expected) in
            [&["own"][..], &["own", "all"], &["own", "all", "none"]].into_iter().enumerate()
        {
            let (sent, done) = ask(&logins, &helpers, &errors[..refused]).await;
            assert_eq!(sent, expected);
            assert_eq!(done, Ok(()));
        }
    }
}

#[tokio::test]
async fn what_no_login_changes_is_asked_once() {
    for why in ["manifest unknown", "toomanyrequests", "dial tcp: i/o timeout"] {
        let (sent, done) =
            ask(&own_and_clusters(), &CredentialHelpers::default(), &[("own", why)]).await;
        assert_eq!(sent, ["own"]);
        assert!(done.unwrap_err().contains(why));
    }
}

#[tokio::test]
async fn a_failure_is_explained_with_the_logins_that_were_refused() {
    let both = "refuses the service's login and the cluster's login for image r.example/team/app:1";
    for (logins, [own, all, none], words) in [
        (2, ["unauthorized"; 3], both),
        (2, ["denied", "denied", "unauthorized"], both),
        (2, ["denied"; 3], "or has no such image"),
        (1, ["unauthorized"; 3], "renew it with --with-registry-auth"),
        (2, ["denied", "not found", "unauthorized"], "there is no image"),
        (2, ["denied", "manifest unknown", ""], "it refuses the service's login"),
        (0, ["unauthorized"; 3], "requires a login"),
        (0, ["denied"; 3], "if it is private, run \"weft registry login r.example\""),
        (0, ["manifest unknown"; 3], "check its name"),
        (0, ["no matching manifest for linux/arm64/v8"; 3], "not made for this node"),
        (0, ["dial tcp: i/o timeout"; 3], "r.example cannot be reached"),
        (0, ["something else"; 3], "cannot be pulled (something else)"),
    ] {
        let errors = [("own", own), ("all", all), ("none", none)];
        let logins = &own_and_clusters()[..logins];
        let message = ask(logins, &CredentialHelpers::default(), &errors).await.1.unwrap_err();
        assert!(message.contains(words), "{message}");
    }
}

/// Installs the helper `cloud` with this script.
fn install(script: &str) -> (tempfile::TempDir, CredentialHelpers) {
    let dir = tempfile::tempdir().unwrap();
    let program = dir.path().join("docker-credential-cloud");
    std::fs::write(&program, format!("#!/bin/sh\n{script}\n")).unwrap();
    std::fs::set_permissions(&program, PermissionsExt::from_mode(0o755)).unwrap();
    let helpers = CredentialHelpers::in_path(dir.path().to_str().unwrap());
    (dir, helpers)
}

#[tokio::test]
async fn an_expired_token_is_renewed_by_the_helper_of_its_login() {
    let (_dir, helpers) = install(r#"printf '{"Username":"me","Secret":"%s %s"}' "$1" "$(cat)""#);
    let logins = [login(LoginOwner::Service, "old", Some("cloud"))];
    let (sent, done) = ask(&logins, &helpers, &[("old", "denied: token has expired")]).await;
    assert_eq!(sent, ["old", "get r.example"]);
    assert_eq!(done, Ok(()));
}

#[tokio::test]
async fn a_helper_that_fails_is_named_and_its_secret_is_not() {
    let logins = [login(LoginOwner::Cluster, "", Some("cloud"))];
    let leak = r#"echo '{"Username":"me","Secret":"hunter2"}'; exit 1"#;
    for (script, words) in [
        (Some("echo no role >&2; exit 1"), "docker-credential-cloud failed: no role"),
        (Some("echo hunter2"), "docker-credential-cloud returned no credentials"),
        (Some(leak), "docker-credential-cloud failed"),
        (None, "docker-credential-cloud is not installed"),
    ] {
        let (_dir, helpers) = script.map(install).unzip();
        let (sent, done) =
            ask(&logins, &helpers.unwrap_or_default(), &[("none", "unauthorized")]).await;
        let message = done.unwrap_err();
        assert!(message.contains(words) && !message.contains("hunter2"), "{message}");
        assert_eq!(sent, ["none"]);
    }
}

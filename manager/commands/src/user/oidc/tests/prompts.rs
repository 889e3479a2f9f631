//! Asks each kind of provider for a refresh token, and for a choice of accounts, in its own way.

use super::*;

/// Returns the parameters of a sign-in at a provider that has these entries in its discovery document.
fn parameters(entries: &Value, switch_account: bool) -> Value {
    let mut document = document(&[]);
    document.as_object_mut().unwrap().extend(entries.as_object().unwrap().clone());
    let requested =
        Issuer { url: document["issuer"].as_str().unwrap().into(), ..issuer("team", "weft") };
    let discovery = Discovery::read(&requested, document).unwrap();
    let issuer = discovery.complete(requested);
    let login = wire::Login { verifier: "0".repeat(64), ..Default::default() };
    let url = CodeFlow::new(&issuer, &login).unwrap().url(&discovery, switch_account);
    form_urlencoded::parse(url.split_once('?').unwrap().1.as_bytes()).collect()
}

#[test]
fn each_provider_gets_the_scopes_and_prompts_that_it_knows() {
    let offline = json!(["offline_access"]);
    let keycloak = "https://id.test/realms/staff/protocol/openid-connect/token";
    for (entries, scope, prompt) in [
        (json!({"scopes_supported": []}), "openid", "login"),
        (
            json!({"scopes_supported": [], "prompt_values_supported": ["select_account"]}),
            "openid",
            "select_account",
        ),
        (json!({"scopes_supported": offline}), "openid offline_access", "login consent"),
        (json!({"scopes_supported": offline, "token_endpoint": keycloak}), "openid", "login"),
        (
            json!({"scopes_supported": offline, "cloud_instance_name": "x"}),
            "openid offline_access",
            "select_account",
        ),
        (
            json!({"scopes_supported": [], "issuer": "https://accounts.google.com"}),
            "openid",
            "select_account consent",
        ),
    ] {
        let asked = parameters(&entries, true);
        assert_eq!(
            (&asked["scope"], &asked["prompt"]),
            (&json!(scope), &json!(prompt)),
            "{entries}"
        );
        assert_eq!(asked["access_type"] == "offline", entries.get("issuer").is_some());
        let consent = prompt.ends_with("consent").then(|| json!("consent"));
        assert_eq!(parameters(&entries, false).get("prompt"), consent.as_ref());
    }
}

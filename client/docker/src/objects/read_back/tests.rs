//! Tests JSON that no longer means its spec. `tests/swarm_judge` compares the rest with Swarm mode.

use super::*;

fn written() -> Value {
    json!({
        "Name": "web",
        "TaskTemplate": {
            "ContainerSpec": {
                "Image": "app:1", "StopSignal": "QUIT", "CapabilityAdd": ["NET_ADMIN"], "Env": ["A=1"],
            },
            "Placement": {"Constraints": ["node.role == manager"]},
        },
    })
}

/// Returns the spec that a manager stores for a request, and the JSON beside it.
fn store(request: &Value) -> (wire::ServiceSpec, String) {
    let sent: ServiceSpec = unknown_fields::read(request.clone()).unwrap();
    let applied = sent.apply_to(&wire::ServiceSpec::default(), &mut Vec::new()).unwrap();
    let json = of_request(request, &applied, &[]).to_string();
    ((&spec::ServiceSpec::try_from(applied).unwrap()).into(), json)
}

fn task(spec: &mut wire::ServiceSpec) -> &mut wire::TaskSpec {
    spec.task.as_mut().unwrap()
}

#[test]
fn only_the_values_that_have_changed_since_are_corrected() {
    let (mut spec, json) = store(&written());
    let mut expected = as_written(&spec, &json, "").unwrap();
    assert_eq!(expected["TaskTemplate"]["ContainerSpec"]["StopSignal"], "QUIT");
    assert_eq!(expected.get("UpdateConfig"), None);

    task(&mut spec).env.push("B=2".to_owned());
    spec.replicated = Some(wire::ReplicatedMode { replicas: 5 });
    expected["TaskTemplate"]["ContainerSpec"]["Env"] = json!(["A=1", "B=2"]);
    expected["Mode"]["Replicated"]["Replicas"] = json!(5);
    assert_eq!(as_written(&spec, &json, "").unwrap(), expected);

    spec.update.as_mut().unwrap().delay_ms = 1000;
    expected["UpdateConfig"] = normalized(&spec)["UpdateConfig"].clone();
    assert_eq!(as_written(&spec, &json, "").unwrap(), expected);
}

#[test]
fn settings_that_a_client_has_turned_off_are_returned() {
    let mut request = written();
    request["UpdateConfig"] = json!({"Parallelism": 1, "Delay": 0});
    request["TaskTemplate"]["Resources"] = json!({"Limits": {"NanoCPUs": 0, "MemoryBytes": 0}});
    request["TaskTemplate"]["ContainerSpec"] =
        json!({"Image": "app:1", "ReadOnly": false, "TTY": false, "Hostname": "", "Dir": ""});
    let (spec, json) = store(&request);
    let shown = as_written(&spec, &json, "").unwrap();

    assert_eq!(shown["UpdateConfig"]["Delay"], 0);
    assert_eq!(shown["TaskTemplate"]["Resources"], request["TaskTemplate"]["Resources"]);
    for (name, sent) in request["TaskTemplate"]["ContainerSpec"].as_object().unwrap() {
        assert_eq!(&shown["TaskTemplate"]["ContainerSpec"][name], sent, "{name}");
    }
}

#[test]
fn a_rollback_brings_back_the_earlier_spelling() {
    let (spec, earlier) = store(&written());
    let (_, failed) =
        store(&json!({"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "b"}}}));
    assert_eq!(as_written(&spec, &failed, &earlier).unwrap().to_string(), earlier);
}

#[test]
fn json_that_claims_something_else_is_never_shown() {
    let (spec, _) = store(&written());
    let root = json!([{"Type": "bind", "Source": "/", "Target": "/host"}]);
    // Go would read the second spelling, and Weft the first.
    for claims in [json!({"Mounts": root}), json!({"Mounts": [], "mounts": root})] {
        let mut forged = written();
        let container = forged["TaskTemplate"]["ContainerSpec"].as_object_mut().unwrap();
        container.extend(claims.as_object().unwrap().clone());
        let shown = as_written(&spec, &forged.to_string(), "").unwrap();
        assert!(!shown.to_string().contains("/host"), "{shown}");
    }
    for garbage in ["", "7", "[]", "{", r#"{"Labels": 7, "TaskTemplate": []}"#] {
        assert_eq!(as_written(&spec, garbage, garbage), None);
    }
}

#[test]
fn platforms_that_were_ignored_are_not_shown() {
    let (spec, _) = store(&written());
    let mut request = written();
    request["TaskTemplate"]["Placement"]["Platforms"] = json!([{"Architecture": "arm64"}]);
    let shown = as_written(&spec, &store(&request).1, "").unwrap();
    assert_eq!(shown["TaskTemplate"]["Placement"], written()["TaskTemplate"]["Placement"]);
}

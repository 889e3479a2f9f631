//! Keeps the values of secret variables out of what the engine says about containers. A label of the
//! container has all that this needs, so it also works for those of tasks that the node has forgotten.

use crate::cluster::Cluster;
use crate::engine::engine_api::{EngineApi, edit_response, items, text};
use crate::error::Result;
use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::Response;
use serde_json::{Value, json};
use weft_proto::spec::secret_variable::{UNEXPANDED_LABEL, Unexpanded};

/// Stands for a text that may have a value.
const HIDDEN: &str = "(hidden: the container has secret variables)";

/// Middleware that edits the responses with the environment or the commands of containers.
pub(crate) async fn without_secret_values(
    State(cluster): State<Cluster>,
    request: Request,
    next: Next,
) -> Result<Response> {
    let uri = request.uri().clone();
    let is_get = request.method() == Method::GET;
    let response = next.run(request).await;
    if !is_get || !response.status().is_success() {
        return Ok(response);
    }
    let path: Vec<&str> = uri.path().split('/').filter(|part| !part.is_empty()).collect();
    let hide: fn(&mut Value) = match path.as_slice() {
        ["containers", "json"] => hide_in_list,
        ["system", "df"] => hide_in_disk_usage,
        ["containers", _, "json"] => hide_in_details,
        ["containers", name, "top"] if has_variables(&cluster, name).await? => hide_in_processes,
        ["exec", _, "json"] => return hide_in_exec(&cluster, response).await,
        _ => return Ok(response),
    };
    Ok(edit_response(response, hide).await?.0)
}

/// Edits whole lines of the engine's events. Those of a health check have its command.
pub(crate) fn events_without_secret_values(lines: Bytes) -> Bytes {
    let label = UNEXPANDED_LABEL.as_bytes();
    if !lines.windows(label.len()).any(|window| window == label) {
        return lines;
    }
    let mut edited = Vec::new();
    for line in lines.split_inclusive(|byte| *byte == b'\n') {
        let mut event: Value = serde_json::from_slice(line).unwrap_or_default();
        if unexpanded(&event["Actor"]["Attributes"]).is_none() {
            edited.extend_from_slice(line);
            continue;
        }
        for field in ["Action", "status"] {
            let action = text(&event[field]).split_once(": ").map(|(action, _)| action.to_owned());
            if let Some(action) = action.filter(|action| action.starts_with("exec_")) {
                event[field] = format!("{action}: {HIDDEN}").into();
            }
        }
        edited.extend(format!("{event}\n").into_bytes());
    }
    edited.into()
}

/// Reads the label of a container that has secret variables. Only a node's own is readable, and another
/// has no value to hide.
fn unexpanded(labels: &Value) -> Option<Unexpanded> {
    serde_json::from_str(labels[UNEXPANDED_LABEL].as_str()?).ok()
}

async fn has_variables(cluster: &Cluster, container: &str) -> Result<bool> {
    let Some(socket) = cluster.engine().socket() else {
        return Ok(true);
    };
    let details = EngineApi(socket).find(&format!("/containers/{container}/json")).await?;
    // Of a container that is gone, it can no longer be told.
    Ok(details.is_none_or(|details| unexpanded(&details["Config"]["Labels"]).is_some()))
}

fn hide_in_list(list: &mut Value) {
    for summary in list.as_array_mut().into_iter().flatten() {
        if let Some(Unexpanded { entrypoint, command: Some(command), .. }) =
            unexpanded(&summary["Labels"])
        {
            summary["Command"] =
                [entrypoint.unwrap_or_default(), command].concat().join(" ").into();
        }
    }
}

fn hide_in_disk_usage(usage: &mut Value) {
    // API 1.52 has moved the list.
    for path in ["/Containers", "/ContainerUsage/Items"] {
        if let Some(list) = usage.pointer_mut(path) {
            hide_in_list(list);
        }
    }
}

fn hide_in_details(details: &mut Value) {
    let Some(Unexpanded { env, entrypoint, command }) = unexpanded(&details["Config"]["Labels"])
    else {
        return;
    };
    let entries = details.pointer_mut("/Config/Env").and_then(Value::as_array_mut);
    for entry in entries.into_iter().flatten() {
        let name = weft_client::env::name(text(entry));
        if let Some((name, value)) = env.get_key_value(name) {
            *entry = format!("{name}={value}").into();
        }
    }
    // It may quote the command.
    if !text(&details["State"]["Error"]).is_empty() {
        details["State"]["Error"] = HIDDEN.into();
    }
    let Some(command) = command else { return };
    if let Some(entrypoint) = entrypoint {
        details["Config"]["Entrypoint"] = json!(entrypoint);
    }
    let entrypoint = items(&details["Config"]["Entrypoint"]).map(|word| text(word).to_owned());
    let words: Vec<String> =
        entrypoint.filter(|it| !it.is_empty()).chain(command.clone()).collect();
    details["Path"] = json!(words.first().cloned().unwrap_or_default());
    details["Args"] = json!(words.get(1..).unwrap_or_default());
    details["Config"]["Cmd"] = json!(command);
}

/// Leaves only the programs: a script may have passed a value to any of them.
fn hide_in_processes(top: &mut Value) {
    let processes = top.get_mut("Processes").and_then(Value::as_array_mut);
    for cell in processes.into_iter().flatten().filter_map(Value::as_array_mut).flatten() {
        if let Some((program, _)) = text(cell).split_once(' ') {
            *cell = format!("{program} {HIDDEN}").into();
        }
    }
}

/// Hides the arguments of an exec, which may be a health check.
async fn hide_in_exec(cluster: &Cluster, response: Response) -> Result<Response> {
    let container = |exec: &mut Value| text(&exec["ContainerID"]).to_owned();
    let (response, container) = edit_response(response, container).await?;
    if !has_variables(cluster, &container.unwrap_or_default()).await? {
        return Ok(response);
    }
    let hide = |exec: &mut Value| {
        if let Some(arguments) = exec.pointer_mut("/ProcessConfig/arguments") {
            *arguments = json!([HIDDEN]);
        }
    };
    Ok(edit_response(response, hide).await?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels() -> Value {
        let texts = json!({"env": {"URL": "db://${secret:pw}"}, "command": ["-a", "${secret:pw}"]});
        json!({ UNEXPANDED_LABEL: texts.to_string() })
    }

    #[test]
    fn an_inspected_container_has_references_in_place_of_values() {
        let details = |password: &str, error: &str| {
            json!({
                "Path": "serve", "Args": ["-a", password], "State": {"Error": error},
                "Config": {
                    "Labels": labels(), "Env": ["A=1", format!("URL=db://{password}")],
                    "Entrypoint": ["serve"], "Cmd": ["-a", password],
                },
            })
        };
        let mut shown = details("hunter2", "exec: hunter2");
        hide_in_details(&mut shown);
        assert_eq!(shown, details("${secret:pw}", HIDDEN));
    }

    #[test]
    fn lists_and_processes_have_no_values_and_other_containers_stay_as_they_are() {
        let mut usage = json!({"Containers": [
            {"Labels": labels(), "Command": "serve -a hunter2"},
            {"Labels": null, "Command": "sleep 1"},
        ]});
        hide_in_disk_usage(&mut usage);
        let commands: Vec<_> = items(&usage["Containers"]).map(|it| text(&it["Command"])).collect();
        assert_eq!(commands, ["-a ${secret:pw}", "sleep 1"]);

        let mut top = json!({"Processes": [["7", "serve -a hunter2"]]});
        hide_in_processes(&mut top);
        assert_eq!(top, json!({"Processes": [["7", format!("serve {HIDDEN}")]]}));
    }

    #[test]
    fn the_events_of_a_health_check_do_not_have_its_command() {
        let event = |labels: Value, command: &str| {
            let action = format!("exec_start: {command}");
            let event =
                json!({"Action": action, "status": action, "Actor": {"Attributes": labels}});
            format!("{event}\n")
        };
        let other = event(json!({}), "ls");
        let lines = [event(labels(), "check hunter2"), other.clone()].concat();
        let expected = [event(labels(), HIDDEN), other].concat();
        assert_eq!(events_without_secret_values(lines.into()), Bytes::from(expected));
    }
}

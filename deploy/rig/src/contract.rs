//! Defines the CLI contract: every command that the rig passes to `weft`, and the parsing of its
//! output.
//!
//! The rig uses the product like a user, by flags, JSON and files, without its types. So this is
//! the only file that depends on the command line.

use std::path::Path;

use serde_json::Value;

/// Control port of managers.
pub const CONTROL_PORT: u16 = 2377;

/// Socket of the daemon inside its run directory.
pub const SOCKET: &str = "weft.sock";

/// Environment variable that selects the daemon's socket.
pub const SOCKET_ENV: &str = "WEFT_SOCKET";

/// Environment variable with the parent cgroup of the daemon's tasks, so that leftovers can be
/// attributed to a host.
pub const CGROUP_PARENT_ENV: &str = "WEFT_CGROUP_PARENT";

/// Environment variable that selects the daemon's container engine, with its value for hosts: none,
/// so that no test or demo touches the machine's own. An option of the daemon overrides it.
pub const ENGINE_ENV: (&str, &str) = ("WEFT_CONTAINER_ENGINE", "none");

/// Arguments of the daemon.
pub fn daemon(state: &Path, run: &Path) -> Vec<String> {
    words(&["daemon", "--state-dir", &text(state), "--run-dir", &text(run)])
}

/// Global option that selects the daemon.
pub fn socket_option(socket: &Path) -> Vec<String> {
    words(&["--socket", &text(socket)])
}

/// Creates a cluster with the first manager.
pub fn init(advertise: &str) -> Vec<String> {
    words(&["cluster", "init", "--advertise-addr", advertise])
}

/// Joins through `manager`; the token decides the role.
pub fn join(token: &str, manager: &str, advertise: &str) -> Vec<String> {
    let remote = format!("{manager}:{CONTROL_PORT}");
    words(&["cluster", "join", "--token", token, "--advertise-addr", advertise, &remote])
}

/// Prints the join token of `role` (`worker` or `manager`) and nothing else.
pub fn join_token(role: &str) -> Vec<String> {
    words(&["cluster", "join-token", role, "-q"])
}

/// Lists nodes as JSON.
pub fn node_ls() -> Vec<String> {
    words(&["node", "ls", "--format", "json"])
}

/// Lists services as JSON.
pub fn service_ls() -> Vec<String> {
    words(&["service", "ls", "--format", "json"])
}

/// Lists a service's tasks as JSON.
pub fn service_ps(service: &str) -> Vec<String> {
    words(&["service", "ps", service, "--format", "json"])
}

/// Removes a service.
pub fn service_rm(service: &str) -> Vec<String> {
    words(&["service", "rm", service])
}

/// Creates an overlay network.
pub fn network_create(name: &str) -> Vec<String> {
    words(&["network", "create", name])
}

/// Options for creating a service.
#[derive(Debug, Clone)]
pub struct ServiceOrder {
    /// Name, also its DNS name.
    pub name: &'static str,
    /// Number of tasks.
    pub replicas: u32,
    /// Overlay network it joins.
    pub network: &'static str,
    /// `PUBLISHED:TARGET`, or nothing.
    pub publish: Option<&'static str>,
    /// Command line of one task.
    pub command: Vec<String>,
}

/// Creates a service of the process runtime.
pub fn service_create(order: &ServiceOrder) -> Vec<String> {
    let replicas = order.replicas.to_string();
    let mut args = words(&["service", "create", "--name", order.name, "--replicas", &replicas]);
    args.extend(words(&["--network", order.network, "--runtime", "process"]));
    if let Some(publish) = order.publish {
        args.extend(words(&["--publish", publish]));
    }
    args.push("--".to_owned());
    args.extend(order.command.iter().cloned());
    args
}

/// Number of running tasks in the output of `service ps`. Accepts an array of tasks, or an object
/// containing one, and reads each task's `state` (or `current_state`).
pub fn running_tasks(response: &Value) -> usize {
    rows(response).iter().filter(|task| is_running(task)).count()
}

/// ID of the running task `name` (`redis.1`, or longer with the ID appended) in the output of
/// `service ps`.
pub fn task_id(response: &Value, name: &str) -> Option<String> {
    let called = |task: &&Value| {
        let full = word(task, &["name"]);
        full == name || full.strip_prefix(name).is_some_and(|rest| rest.starts_with('.'))
    };
    let task = rows(response).iter().filter(|task| is_running(task)).find(called)?;
    Some(word(task, &["id", "task_id"]).to_owned()).filter(|id| !id.is_empty())
}

/// File that records the process of a task's command. It is in the task's directory, which is named
/// after the task's ID, somewhere in the daemon's state or run directory.
pub const TASK_RECORD: &str = "running.json";

/// PID in a [`TASK_RECORD`], as seen on the machine.
pub fn task_pid(record: &Value) -> Option<i32> {
    let pid = record.pointer("/process/pid").or_else(|| record.get("pid"))?;
    i32::try_from(pid.as_i64()?).ok()
}

/// Number of ready nodes in the output of `node ls`.
pub fn ready_nodes(response: &Value) -> usize {
    rows(response).iter().filter(|node| is_ready(node)).count()
}

/// Checks whether the output of `node ls` has this node as ready.
pub fn has_ready_node(response: &Value, hostname: &str) -> bool {
    rows(response).iter().any(|node| word(node, &["hostname"]) == hostname && is_ready(node))
}

fn is_ready(node: &Value) -> bool {
    word(node, &["status", "state"]).eq_ignore_ascii_case("ready")
}

/// Name of the leader in the output of `node ls`.
pub fn leader(response: &Value) -> Option<String> {
    let leads = |node: &&Value| word(node, &["manager"]).eq_ignore_ascii_case("leader");
    let leader = rows(response).iter().find(leads)?;
    Some(word(leader, &["hostname"]).to_owned())
}

/// The rows of a list: an array, or the first array inside an object.
pub fn rows(response: &Value) -> &[Value] {
    if let Some(rows) = response.as_array() {
        return rows;
    }
    response
        .as_object()
        .and_then(|o| o.values().find_map(Value::as_array))
        .map_or(&[], Vec::as_slice)
}

/// The first of `keys` that is a string in `row`; empty when none is.
pub fn word<'a>(row: &'a Value, keys: &[&str]) -> &'a str {
    keys.iter().find_map(|key| row.get(key)?.as_str()).unwrap_or("")
}

fn is_running(task: &Value) -> bool {
    let state = word(task, &["state", "current_state", "status"]).to_ascii_lowercase();
    state == "running" || state.starts_with("running ")
}

fn words(args: &[&str]) -> Vec<String> {
    args.iter().map(|&word| word.to_owned()).collect()
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_command_of_a_service_follows_a_double_dash() {
        let order = ServiceOrder {
            name: "web",
            replicas: 3,
            network: "demo",
            publish: Some("8080:80"),
            command: words(&["nginx", "-g", "daemon off;"]),
        };
        let line = service_create(&order).join(" ");
        assert_eq!(
            line,
            "service create --name web --replicas 3 --network demo --runtime process \
             --publish 8080:80 -- nginx -g daemon off;"
        );
    }

    #[test]
    fn running_tasks_are_counted_in_arrays_and_in_objects() {
        let list = json!([{"name": "a.1", "state": "running", "pid": 7}, {"state": "failed"}]);
        assert_eq!(running_tasks(&list), 1);
        assert_eq!(running_tasks(&json!({"tasks": list.clone()})), 1);
        assert_eq!(running_tasks(&json!({})), 0);
    }

    #[test]
    fn a_task_is_found_by_its_short_name_among_those_that_run() {
        let tasks = json!([
            {"name": "redis.1", "id": "old", "state": "failed"},
            {"name": "redis.1.new", "id": "new", "state": "running"},
            {"name": "redis.10", "id": "ten", "state": "running"},
        ]);
        assert_eq!(task_id(&tasks, "redis.1").as_deref(), Some("new"));
        assert_eq!(task_pid(&json!({"process": {"pid": 7}})), Some(7));
        assert_eq!(task_pid(&json!({})), None);
    }

    #[test]
    fn only_ready_nodes_count() {
        let nodes = json!([{"status": "Ready"}, {"status": "Down"}, {"state": "ready"}]);
        assert_eq!(ready_nodes(&nodes), 2);
    }
}

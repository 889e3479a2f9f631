//! Runs the binary against a fake daemon, and checks its output, error messages and exit codes, and
//! the command lines that the rig uses.
#![expect(clippy::unwrap_used, reason = "tests")]

#[path = "commands/data.rs"]
mod data;
#[path = "commands/every_command.rs"]
mod every_command;
mod fake;
#[path = "commands/network_order.rs"]
mod network_order;
#[path = "commands/round_trips.rs"]
mod round_trips;
#[path = "commands/secret_variables.rs"]
mod secret_variables;
#[path = "commands/stack_check.rs"]
mod stack_check;
#[path = "commands/stack_rm.rs"]
mod stack_rm;

use fake::Fake;
use serde_json::Value;
use std::path::Path;
use std::process::Command;
use weft_proto::wire;
use weft_rig::contract;

/// Exit code and output of one run.
#[derive(Debug)]
struct Run {
    code: i32,
    out: String,
    err: String,
}

fn weft(socket: &Path, args: &[impl AsRef<std::ffi::OsStr>]) -> Run {
    weft_with(socket, args, &[])
}

/// Runs the binary with extra environment variables.
fn weft_with(
    socket: &Path,
    args: &[impl AsRef<std::ffi::OsStr>],
    variables: &[(&str, &Path)],
) -> Run {
    let output = Command::new(env!("CARGO_BIN_EXE_weft"))
        .env_remove("WEFT_SOCKET")
        .env_remove("WEFT_CONTEXT")
        .envs(variables.iter().copied())
        .args(contract::socket_option(socket))
        .args(args)
        .output()
        .unwrap();
    Run {
        code: output.status.code().unwrap(),
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
    }
}

fn ok(fake: &Fake, args: &[impl AsRef<std::ffi::OsStr>]) -> String {
    let run = weft(&fake.socket(), args);
    assert_eq!(run.code, 0, "{run:?}");
    run.out
}

fn json(fake: &Fake, args: &[impl AsRef<std::ffi::OsStr>]) -> Value {
    serde_json::from_str(&ok(fake, args)).unwrap()
}

fn fails(fake: &Fake, line: &str) -> String {
    let run = weft(&fake.socket(), &line.split(' ').collect::<Vec<_>>());
    assert_eq!(run.code, 1, "{run:?}");
    run.err
}

#[test]
fn every_command_line_of_the_rig_works() {
    let fake = Fake::start();
    ok(&fake, &contract::init("192.0.2.1"));
    ok(&fake, &contract::join("tok", "192.0.2.1", "192.0.2.2"));
    {
        let state = fake.state.lock().unwrap();
        let init = state.init.as_ref().unwrap();
        assert_eq!(init.advertise_addr, "192.0.2.1");
        let join: wire::JoinRequest = fake.cluster.requests("Join").pop().unwrap();
        assert_eq!((&*join.token, &*join.remote_addr), ("tok", "192.0.2.1:2377"));
        assert_eq!(join.advertise_addr, "192.0.2.2");
    }
    let token = ok(&fake, &contract::join_token("manager"));
    assert_eq!(token, "token-NODE_ROLE_MANAGER-false\n");
    assert_eq!(contract::ready_nodes(&json(&fake, &contract::node_ls())), 1);

    ok(&fake, &contract::network_create("demo"));
    let order = contract::ServiceOrder {
        name: "web",
        replicas: 3,
        network: "demo",
        publish: Some("8080:80"),
        command: ["nginx", "-g", "daemon off;"].map(str::to_owned).to_vec(),
    };
    ok(&fake, &contract::service_create(&order));
    let tasks = json(&fake, &contract::service_ps("web"));
    assert_eq!(contract::running_tasks(&tasks), 3);
    assert!(contract::task_id(&tasks, "web.2").is_some());
    let services = json(&fake, &contract::service_ls());
    assert_eq!(contract::rows(&services).len(), 1);
    ok(&fake, &contract::service_rm("web"));
    assert_eq!(contract::rows(&json(&fake, &contract::service_ls())).len(), 0);
}

#[test]
fn init_prints_the_join_command_and_works_without_the_cluster_prefix() {
    let fake = Fake::start();
    let text = ok(&fake, &["init", "--default-addr-pool", "10.20.0.0/16"]);
    assert!(text.contains("weft cluster join --token secret-token 192.0.2.1:2377"), "{text}");
    let pools = fake.state.lock().unwrap().init.clone().unwrap().address_pools;
    assert_eq!(pools, ["10.20.0.0/16"]);
    assert_eq!(fails(&fake, "init"), "weft: this node is in a cluster already\n");
    assert!(fails(&fake, "leave").contains("use --force"));
    ok(&fake, &["leave", "--force"]);
    let text = ok(&fake, &["cluster", "join-token", "worker", "--rotate"]);
    assert!(text.contains("join --token token-NODE_ROLE_WORKER-true"), "{text}");
}

#[test]
fn a_custom_join_token_is_created_listed_and_removed() {
    let fake = Fake::start();
    let text = ok(
        &fake,
        &[
            "cluster",
            "join-token",
            "create",
            "--role",
            "manager",
            "--ttl",
            "1h",
            "--uses",
            "2",
            "--label",
            "zone=a",
            "--approve",
            "--name",
            "rack 7",
        ],
    );
    assert!(text.contains("join --token told-once 192.0.2.1:2377"), "{text}");
    assert!(text.contains("not shown again"), "{text}");
    // The short form, and only the token.
    let short = ["cluster", "join-token", "worker", "--ttl", "30m", "-q"];
    assert_eq!(ok(&fake, &short), "told-once\n");
    let created = fake.state.lock().unwrap().tokens.clone();
    assert_eq!(
        (created[0].role(), created[1].role()),
        (wire::NodeRole::Manager, wire::NodeRole::Worker)
    );
    assert_eq!((created[0].uses_left, created[1].uses_left), (Some(2), None));
    assert!(
        created[0].approve && created[0].name == "rack 7" && created[0].labels[0].key == "zone"
    );
    let rows = json(&fake, &["cluster", "join-token", "ls", "--format", "json"]);
    assert_eq!(rows[0]["name"], "rack 7");
    assert!(!rows.to_string().contains("sha256"), "{rows}");
    let ids = ok(&fake, &["cluster", "join-token", "ls", "-q"]);
    let ids: Vec<&str> = ids.lines().collect();
    assert_eq!(ids, [created[0].id.as_str(), created[1].id.as_str()]);
    ok(&fake, &["cluster", "join-token", "rm", ids[0], ids[1]]);
    assert!(ok(&fake, &["cluster", "join-token", "ls"]).contains("default token"));
    assert_eq!(
        json(&fake, &["cluster", "join-token", "ls", "--format", "json"]),
        Value::Array(Vec::new())
    );
}

#[test]
fn a_join_that_needs_approval_reports_it_once_and_retries() {
    let fake = Fake::start();
    fake.state.lock().unwrap().pending_joins = 2;
    let run = weft(&fake.socket(), &["join", "--token", "tok", "192.0.2.1"]);
    assert_eq!(run.code, 0, "{run:?}");
    assert_eq!(run.err.matches("waiting for approval").count(), 1, "{run:?}");
    assert!(run.err.contains("weft node accept"), "{run:?}");
    assert!(run.out.contains("joined the cluster"), "{run:?}");
    assert_eq!(ok(&fake, &["node", "accept", "n7"]), "n7\n");
    assert_eq!(ok(&fake, &["node", "reject", "n8"]), "n8\n");
    let requests: Vec<wire::DecideNodeRequest> = fake.cluster.requests("DecideNode");
    let decided: Vec<_> = requests.into_iter().map(|node| (node.target, node.accept)).collect();
    assert_eq!(decided, [("n7".to_owned(), true), ("n8".to_owned(), false)]);
}

#[test]
fn a_service_is_created_scaled_updated_and_removed() {
    let fake = Fake::start();
    ok(&fake, &["network", "create", "net"]);
    let create = ["service", "create", "--name", "web", "--network", "net", "sleep", "9"];
    let run = weft(&fake.socket(), &create);
    assert_eq!(run.code, 0, "{run:?}");
    assert_eq!(run.out.trim().len(), 25, "the identifier, and nothing else: {run:?}");
    assert!(run.err.contains("web: 1/1 tasks running"), "{run:?}");
    assert_eq!(ok(&fake, &["service", "scale", "web=4"]), "web scaled to 4\n");
    ok(&fake, &["service", "update", "web", "--env-add", "A=1", "--network-rm", "net", "-d"]);
    let inspect = json(&fake, &["service", "inspect", "web"]);
    assert_eq!(inspect[0]["spec"]["task"]["env"][0], "A=1");
    assert_eq!(inspect[0]["spec"]["task"]["networks"], serde_json::json!([]));
    let table = ok(&fake, &["service", "ls"]);
    assert!(table.contains("4/4"), "{table}");
    assert_eq!(ok(&fake, &["service", "ps", "-q", "web"]).lines().count(), 4);
    assert!(ok(&fake, &["service", "inspect", "--format", "table", "web"]).contains("sleep 9"));
    assert_eq!(ok(&fake, &["node", "ps"]).lines().count(), 5);
    let logs = weft(&fake.socket(), &["service", "logs", "web"]);
    assert_eq!(logs.out, "web.1@n1 | hello\n");
    assert_eq!(logs.err, "web.1@n1 | oh no\n");
    assert_eq!(ok(&fake, &["service", "rm", "web"]), "web\n");
    ok(&fake, &["network", "rm", "net"]);
}

#[test]
fn services_and_logs_work_without_permission_to_list_nodes() {
    let fake = Fake::start();
    fake.state.lock().unwrap().limited = true;
    ok(&fake, &["network", "create", "net"]);
    let create = "service create --name web --network net --vip-scheduler lc sleep 9";
    let update = "service update web --force";
    for line in [create, update] {
        let run = weft(&fake.socket(), &line.split(' ').collect::<Vec<_>>());
        assert_eq!(run.code, 0, "{run:?}");
        assert!(run.err.contains("web: 1/1 tasks running"), "{run:?}");
    }
    let logs = weft(&fake.socket(), &["service", "logs", "web"]);
    assert_eq!(logs.out, "web.1@n1 | hello\n", "{logs:?}");
}

#[test]
fn a_stack_deploy_sends_registry_credentials_with_the_services_that_need_them() {
    let fake = Fake::start();
    fake.cluster.set_response("ListVolumes", &wire::ListVolumesResponse::default());
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    // me:pw
    write(
        "config.json",
        r#"{"auths": {"r.example:5000": {"auth": "bWU6cHc="}, "unused": {"auth": "YTpi"}}}"#,
    );
    let file = write(
        "shop.yml",
        "services:\n  web: {image: 'r.example:5000/web:1', command: sleep 9}\n  \
         cache: {image: 'redis:7', command: sleep 9}\n",
    );
    let deploy = |option: &str| {
        let args = ["stack", "deploy", option, "--detach", "-c", &file, "shop"];
        let none = dir.path().join("none.json");
        let variables = [("DOCKER_CONFIG", dir.path()), ("REGISTRY_AUTH_FILE", none.as_path())];
        let run = weft_with(&fake.socket(), &args, &variables);
        assert_eq!(run.code, 0, "{run:?}");
        run
    };
    let logins = || {
        let mut state = fake.state.lock().unwrap();
        let specs = state.services.iter_mut().filter_map(|service| service.spec.as_mut());
        let sent = specs.filter_map(|spec| {
            let login = spec.task.as_mut()?.image.as_mut()?.login.take()?;
            Some(format!("{} {}:{}", spec.name, login.username, login.password))
        });
        sent.collect::<Vec<_>>()
    };
    let shared = || std::mem::take(&mut fake.state.lock().unwrap().secrets);
    let would = ["stack", "deploy", "--with-registry-auth", "--dry-run", "-c", &file, "shop"];
    ok(&fake, &would);
    let run = deploy("--with-registry-auth");
    assert_eq!(logins(), ["shop_web me:pw"]);
    assert!(run.err.contains("not logged in to docker.io"), "{run:?}");
    deploy("--quiet");
    assert!(logins().is_empty());
    // An unchanged service gets the new token too, also from users who are restricted to a stack.
    fake.state.lock().unwrap().limited = true;
    deploy("--with-registry-auth");
    assert_eq!(logins(), ["shop_web me:pw"]);
    assert!(shared().is_empty());
}

#[test]
fn a_service_that_cannot_work_is_reported_with_its_error() {
    let fake = Fake::start();
    let err = fails(&fake, "service create --name bad -- fail");
    assert!(err.contains("bad.1 ended 3 times: cannot start fail: no such file"), "{err}");
    assert!(err.contains("weft service rm bad") && !err.contains("logs"), "it never ran: {err}");
    let line = "service create --name slow --wait-timeout 500ms -- wait";
    let Run { code, err, .. } = weft(&fake.socket(), &Vec::from_iter(line.split(' ')));
    assert_eq!(code, 124, "{err}");
    assert!(err.contains("slow.1: no node has 1 TiB of memory free"), "{err}");
    assert!(err.contains("did not converge within 500ms"), "{err}");
    let table = ok(&fake, &["service", "ps", "slow"]);
    assert!(table.contains("no node has 1 TiB"), "{table}");
    ok(&fake, &["service", "create", "-d", "--name", "later", "--", "wait"]);
}

#[test]
fn server_errors_are_printed_unchanged() {
    let fake = Fake::start();
    assert_eq!(
        fails(&fake, "service create --network nope x"),
        "weft: there is no network \"nope\"\n"
    );
    assert!(fails(&fake, "service ps ghost").contains("there is no service \"ghost\""));
    assert!(fails(&fake, "node inspect n9").contains("there is no node \"n9\""));
    assert!(fails(&fake, "network create --opt encrypted=maybe n").contains("use true or false"));
    assert!(fake.state.lock().unwrap().networks.is_empty());
    fake.state.lock().unwrap().worker = true;
    assert!(fails(&fake, "node ls").contains("there is one at 192.0.2.9:2377"));
    let info = ok(&fake, &["cluster", "info"]);
    assert!(info.contains("worker") && info.contains("192.0.2.9:2377"), "{info}");
}

#[test]
fn invalid_command_lines_exit_with_code_two() {
    let nowhere = Path::new("/nonexistent/weft.sock");
    for line in [
        "",
        "frobnicate",
        "node ls --bogus",
        "service create --replicas -1 x",
        "service create --name a/b x",
        "network create --subnet 10.0.0.0/33 n",
        "cluster join 192.0.2.1:2377",
        "cluster join-token boss",
        "cluster join-token",
        "cluster join-token worker --rotate --ttl 1h",
        "cluster join-token worker --uses 0",
        "cluster join-token worker --ttl 0",
        "cluster join-token create --ttl 1h",
        "node accept",
        "service scale web",
    ] {
        let run = weft(nowhere, &line.split_whitespace().collect::<Vec<_>>());
        assert_eq!(run.code, 2, "{line}: {run:?}");
    }
}

#[test]
fn without_a_daemon_the_error_explains_how_to_start_it() {
    let run = weft(Path::new("/nonexistent/weft.sock"), &["node", "ls"]);
    assert_eq!(run.code, 1);
    assert_eq!(
        run.err,
        "cannot reach the daemon at /nonexistent/weft.sock: no such socket; on a node, start it \
         with \"systemctl start weft\" or \"weft daemon\"; elsewhere, make a cluster with \
         \"weft node add USER@HOST\", or connect to one with \"weft context create\" or \
         \"weft context import\"\n"
    );
}

#[test]
fn the_client_version_is_printed_whatever_the_daemon_returns() {
    let own = format!("weft {}\n", env!("CARGO_PKG_VERSION"));
    let fake = Fake::start();
    let version = |socket: &Path| {
        let run = weft(socket, &["version"]);
        assert_eq!(run.code, 0, "{run:?}");
        run.out.strip_prefix(&own).unwrap().to_owned()
    };
    assert_eq!(version(&fake.socket()), "daemon 9.9.9\n");
    fake.state.lock().unwrap().limited = true;
    let output = version(&fake.socket());
    assert_eq!(output, "daemon unknown: not for you: on the node itself\n");
    let json = json(&fake, &["version", "--format", "json"]);
    assert_eq!(json["daemon"], Value::Null);
    let nobody = version(Path::new("/nonexistent"));
    assert_eq!(nobody, "daemon not running\n");
}

#[test]
fn completion_is_generated_and_the_shim_is_hidden() {
    let nowhere = Path::new("/nonexistent");
    assert!(weft(nowhere, &["completion", "bash"]).out.contains("_weft"));
    let help = weft(nowhere, &["--help"]).out;
    assert!(!help.contains("shim") && !help.contains("task-init"), "{help}");
    let shim = Command::new(env!("CARGO_BIN_EXE_weft")).arg("shim").output().unwrap();
    assert_eq!(shim.status.code(), Some(2));
}

#[test]
fn a_truncated_backup_leaves_no_file() {
    let fake = Fake::start();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup");
    let stderr = fails(&fake, &format!("cluster backup {}", file.display()));
    assert!(stderr.contains("truncated backup"), "{stderr}");
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    std::fs::write(&file, "precious").unwrap();
    let stderr = fails(&fake, &format!("cluster backup {}", file.display()));
    assert!(stderr.contains("already exists"), "{stderr}");
    let stderr = fails(&fake, &format!("cluster restore {}", file.display()));
    assert!(stderr.contains("not a backup of a cluster"), "{stderr}");
}

#[test]
fn update_addr_prints_the_new_addresses() {
    let fake = Fake::start();
    let args = ["cluster", "update-addr", "--advertise-addr", "192.0.2.9:2377"];
    assert_eq!(
        ok(&fake, &args),
        "This node now advertises 192.0.2.9:2377, and 192.0.2.1 for data path traffic.\n"
    );
    let json = json(&fake, &[&args[..], &["--format", "json"]].concat());
    assert_eq!(json["advertise_addr"], "192.0.2.9:2377");
}

#[test]
fn an_unlock_key_is_checked_before_it_is_sent_and_shown_on_demand_only() {
    let fake = Fake::start();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("key");
    let unlock = |key: &str| {
        std::fs::write(&path, key).unwrap();
        let file = path.to_string_lossy().into_owned();
        weft(&fake.socket(), &["cluster", "unlock", "--key-file", &file])
    };
    let key = ok(&fake, &["cluster", "unlock-key", "--quiet"]);
    assert!(unlock(&key).err.contains("not locked"));
    fake.state.lock().unwrap().locked = true;
    let right = unlock(&key);
    assert_eq!(right.code, 0, "{right:?}");
    let mistyped = unlock(&key.replacen("4vv", "4vw", 1));
    assert_eq!(mistyped.code, 1);
    assert!(mistyped.err.contains("checksum"), "{mistyped:?}");
    let other = unlock("WFTKN_1_w");
    assert!(other.err.contains("WFLK_"), "{other:?}");
    assert!(!format!("{right:?}{mistyped:?}{other:?}").contains(key.trim()));

    let stdout = ok(&fake, &["cluster", "update", "--autolock=true"]);
    assert!(stdout.contains(key.trim()), "{stdout}");
    let stdout = ok(&fake, &["cluster", "update", "--autolock=false"]);
    assert!(!stdout.contains(key.trim()), "{stdout}");
    let rotated = ok(&fake, &["cluster", "unlock-key", "--rotate"]);
    assert!(rotated.contains("keep the old"), "{rotated}");
    assert_eq!(weft(&fake.socket(), &["cluster", "update"]).code, 2);
}

#[test]
fn the_ca_is_shown_and_rotated_and_the_certificate_ttl_is_changed() {
    let fake = Fake::start();
    let shown = json(&fake, &["cluster", "ca", "--format", "json"]);
    assert_eq!(shown["root_digest"], "digest");
    assert_eq!(shown["rotation"], Value::Null);

    let done = weft(&fake.socket(), &["cluster", "ca", "--rotate"]);
    assert_eq!(done.code, 0, "{done:?}");
    let stages: Vec<&str> = done.err.lines().collect();
    assert_eq!(stages.len(), 2, "{}", done.err);
    assert!(stages[0].starts_with("Stage 1") && stages[1].starts_with("Stage 2"));
    assert!(done.out.contains("Root digest:"), "{}", done.out);

    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, name).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let (cert, key) = (file("a.crt"), file("a.key"));
    let given = ["cluster", "ca", "--rotate", "--detach", "--cert", &cert, "--key", &key];
    ok(&fake, &given);
    let sent: wire::RotateCaRequest = fake.cluster.requests("RotateCa").pop().unwrap();
    assert_eq!((&*sent.cert_pem, &*sent.key_pem), ("a.crt", "a.key"));
    let half = weft(&fake.socket(), &given[..given.len() - 2]);
    assert_eq!(half.code, 2, "{half:?}");
    assert!(fails(&fake, "cluster ca --abort").contains("nothing to abort"));

    ok(&fake, &["cluster", "update", "--cert-ttl", "12h"]);
    let sent: wire::UpdateClusterRequest = fake.cluster.requests("UpdateCluster").pop().unwrap();
    assert_eq!(sent.certificate_ttl_ms, Some(12 * 3_600_000));
    let odd = weft(&fake.socket(), &["cluster", "update", "--cert-ttl", "soon"]);
    assert_eq!(odd.code, 2, "{odd:?}");
}

#[test]
fn a_command_runs_once_with_its_output_and_exit_code_and_leaves_nothing() {
    let fake = Fake::start();
    let create = "service create --detach --name web -- nginx";
    ok(&fake, &create.split(' ').collect::<Vec<_>>());
    let words = |line: &'static str| line.split(' ').collect::<Vec<_>>();
    fake.runs_commands_that_exit_with(&[0, 3]);
    let run = weft(&fake.socket(), &words("run --like web -- true"));
    assert_eq!((run.code, run.out.as_str()), (0, "hello\n"), "{run:?}");
    assert!(run.err.contains("oh no"), "{run:?}");
    let failed = weft(&fake.socket(), &words("run --like web -e A=1 fail -x"));
    assert_eq!(failed.code, 3, "{failed:?}");
    assert_eq!(fake.state.lock().unwrap().services.len(), 1);
    let detached = ok(&fake, &words("run --like web --name later --detach -- true"));
    assert_eq!(detached, "later\n");
    assert_eq!(fake.state.lock().unwrap().services.len(), 2);
    let unknown = weft(&fake.socket(), &words("run --like nobody -- true"));
    assert_eq!(unknown.code, 125, "{unknown:?}");
}

#[test]
fn a_service_is_stopped_started_and_restarted() {
    let fake = Fake::start();
    let words = |line: &'static str| line.split(' ').collect::<Vec<_>>();
    ok(&fake, &words("service create --detach --name web --replicas 2 -- nginx"));
    assert_eq!(ok(&fake, &words("service stop --detach web")), "web\n");
    let shown = ok(&fake, &words("service ls --format {{.Name}}:{{.Replicas}}"));
    assert_eq!(shown, "web:0/0 stopped\n");
    // A restart starts it, and the next one replaces its tasks.
    for forced in [0, 1] {
        ok(&fake, &words("service restart --detach web"));
        let state = fake.state.lock().unwrap();
        let spec = state.services[0].spec.as_ref().unwrap();
        assert!(!state.services[0].stopped);
        assert_eq!(spec.task.as_ref().unwrap().force_update, forced);
        assert_eq!(spec.replicated.unwrap().replicas, 2);
    }
    let output = fails(&fake, "service stop --detach nobody");
    assert!(output.contains("there is no service"), "{output}");
}

#[test]
fn details_are_formatted_by_templates_and_times_are_readable() {
    let fake = Fake::start();
    let words = |line: &'static str| line.split(' ').collect::<Vec<_>>();
    ok(&fake, &words("service create --detach --name web --replicas 2 -- nginx"));
    let format = "{{.Spec.Name}}={{.Spec.Mode.Replicated.Replicas}}";
    let shown = ok(&fake, &["service", "inspect", "--format", format, "web"]);
    assert_eq!(shown, "web=2\n");
    let table = "table {{.Name}}\\t{{.Mode}}";
    let shown = ok(&fake, &["service", "ls", "--format", table]);
    assert_eq!(shown, "NAME   MODE\nweb    replicated\n");
    let inspected = json(&fake, &words("service inspect web"));
    let meta = &inspected[0]["meta"];
    assert!(meta["created_at"].is_i64(), "{meta}");
    assert_eq!(meta["created_at_utc"], "2026-11-20T15:04:05.000Z");
    let wrong = weft(&fake.socket(), &words("service ls --format {{.Colour}}"));
    assert!(wrong.err.contains("unknown field .Colour"), "{wrong:?}");
}

#[test]
fn a_drain_reports_remaining_tasks_and_warns_about_a_single_manager() {
    let fake = Fake::start();
    let words = |line: &'static str| line.split(' ').collect::<Vec<_>>();
    let run = weft(&fake.socket(), &words("node drain n1 --wait"));
    assert_eq!(run.code, 0, "{run:?}");
    assert!(run.err.contains("nothing can be changed"), "{run:?}");
    assert!(run.err.contains("safe to reboot"), "{run:?}");
    ok(&fake, &words("service create --detach --name web -- nginx"));
    let run = weft(&fake.socket(), &words("node drain n1 --wait --timeout 0"));
    assert_eq!(run.code, 1, "{run:?}");
    assert!(run.err.contains("1 task left: web.1"), "{run:?}");
}

//! Runs the Docker CLI and docker-py against the API on a temporary socket.

use super::*;
use tokio::net::UnixListener;
use tokio::process::Command;
use tokio_util::sync::CancellationToken;

/// The API, served on a socket.
pub(super) struct TestServer {
    pub(super) dir: tempfile::TempDir,
    stop: CancellationToken,
}

impl TestServer {
    pub(super) fn start(cluster: Cluster) -> TestServer {
        let dir = tempfile::tempdir().unwrap();
        let listener = UnixListener::bind(dir.path().join("docker.sock")).unwrap();
        let stop = CancellationToken::new();
        tokio::spawn(crate::serve(listener, cluster, stop.clone()));
        TestServer { dir, stop }
    }

    /// Runs `docker`, and returns what it printed.
    pub(super) async fn docker(&self, words: &[&str]) -> String {
        self.run("docker", words).await
    }

    /// Runs a program from deploy/install-deps.sh with the socket as `DOCKER_HOST`.
    async fn run(&self, program: &str, words: &[&str]) -> String {
        let socket = self.dir.path().join("docker.sock");
        let output = Command::new(program)
            .args(words)
            .env("DOCKER_HOST", format!("unix://{}", socket.display()))
            .env("DOCKER_CONFIG", self.dir.path())
            .output()
            .await
            .unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{program} {words:?}: {stderr}");
        String::from_utf8(output.stdout).unwrap()
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

#[tokio::test]
async fn the_docker_cli_shows_nodes_and_tokens_and_updates_nodes() {
    let fake = two_nodes();
    let server = TestServer::start(fake.connect());
    let info = server.docker(&["info"]).await;
    for words in ["Swarm: active", "Is Manager: true", "Nodes: 2", "Node Address: 192.0.2.1"] {
        assert!(info.contains(words), "{info}");
    }
    let nodes = server.docker(&["node", "ls"]).await;
    assert!(nodes.contains(" *   n1") && nodes.contains("Leader"), "{nodes}");
    let node = server.docker(&["node", "inspect", "--pretty", "self"]).await;
    assert!(node.contains("n1") && node.contains("disk=ssd"), "{node}");
    let join = server.docker(&["swarm", "join-token", "worker"]).await;
    let command = "docker swarm join --token WEFT-1-secret 192.0.2.1:2377";
    assert!(join.contains(command), "{join}");
    server.docker(&["node", "update", "--availability", "drain", "n2"]).await;
    let requests: Vec<wire::UpdateNodeRequest> = fake.requests("UpdateNode");
    assert_eq!(requests[0].availability(), wire::Availability::Drain);
    assert_eq!(requests[0].version, 7);
    assert!(server.docker(&["version"]).await.contains("25.0.0+weft"));
    assert!(server.docker(&["ps"]).await.contains("CONTAINER ID"));
}

/// What Ansible and scripts do with docker-py.
const SCRIPT: &str = r#"
import docker
client = docker.from_env()
assert client.ping() and client.containers.list() == []
assert client.info()["Swarm"]["ControlAvailable"]
node = next(node for node in client.nodes.list() if node.attrs["Description"]["Hostname"] == "n2")
assert node.version == 7
node.update({"Availability": "drain", "Role": "manager", "Labels": {"zone": "b"}})
client.swarm.reload()
assert client.swarm.attrs["JoinTokens"]["Worker"] == "WEFT-1-secret"
client.swarm.update(rotate_worker_token=True)
try:
    client.nodes.get("nobody")
    raise SystemExit("a node that does not exist was found")
except docker.errors.NotFound as refused:
    assert "node nobody not found" in str(refused), refused
"#;

#[tokio::test]
async fn docker_py_reads_and_changes_nodes_and_the_swarm() {
    let fake = two_nodes();
    let server = TestServer::start(fake.connect());
    server.run("/usr/bin/python3", &["-c", SCRIPT]).await;
    let requests: Vec<wire::UpdateNodeRequest> = fake.requests("UpdateNode");
    assert_eq!(requests[0].add_labels, [label("zone", "b")]);
    assert_eq!(requests[0].remove_labels, ["disk"]);
    let tokens: Vec<wire::GetJoinTokenRequest> = fake.requests("GetJoinToken");
    assert_eq!(tokens.iter().filter(|token| token.rotate).count(), 1);
}

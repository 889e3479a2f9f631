//! Files beside a Compose file, deployed from a workstation to two nodes by a user of one stack.

use super::restart_daemon;
use anyhow::{Context, ensure};
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use weft_rig::Host;
use weft_tests::{Cluster, Docker, Workstation};

const STACK: &str = r#"
x-task: &task {image: "busy:1", pull_policy: never, stop_signal: SIGKILL}
services:
  web:
    <<: *task
    user: "1000"
    tmpfs: ["/scratch:exec,uid=1000,mode=700"]
    volumes: ["./site:/www:ro", "./tls.key:/www/tls.key:ro"]
    deploy: {mode: global, update_config: {parallelism: 0, monitor: 100ms}, rollback_config: {parallelism: 0, monitor: 100ms}}
  db:
    <<: *task
    user: "999"
    volumes: ["./data:/data", "./db.conf:/etc/db.conf", "./acme.json:/acme.json"]
    deploy: {update_config: {monitor: 100ms}}
"#;

/// One directory that its task only reads, and one that its task writes to.
const LARGE_STACK: &str = r#"
x-task: &task
  image: "busy:1"
  pull_policy: never
  stop_signal: SIGKILL
  deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
services:
  web: {<<: *task, volumes: ["./site:/www:ro"]}
  cms: {<<: *task, volumes: ["./cms:/www"]}
"#;

struct Shop<'a> {
    cluster: &'a Cluster,
    laptop: Workstation<'a>,
    engines: Vec<Docker>,
}

impl<'a> Shop<'a> {
    /// Gives these nodes an engine, and the workstation a user of the stack.
    fn start(cluster: &'a Cluster, nodes: &[&Host]) -> anyhow::Result<Self> {
        let mut engines = Vec::new();
        for node in nodes {
            let docker = Docker::start(&cluster.rig, node)?;
            let settings = ["CMD [\"sleep\",\"1000\"]", "ENV PATH=/bin"];
            docker.import("busy:1", &[("www/of-the-image", "")], &settings)?;
            restart_daemon(cluster, node, &docker)?;
            engines.push(docker);
        }
        cluster.wait_for_nodes(cluster.nodes().count())?;
        let laptop = Workstation::new(&cluster.client)?;
        let rights = ["--role", "operator", "--stack", "shop", "--allow", "image=*"];
        laptop.add_user(cluster, "ada", &rights)?;
        Ok(Shop { cluster, laptop, engines })
    }

    fn write(&self, name: &str, text: &str, mode: u32) -> anyhow::Result<()> {
        let path = self.laptop.path(name);
        fs::write(&path, text)?;
        Ok(fs::set_permissions(path, fs::Permissions::from_mode(mode))?)
    }

    /// Runs `weft` on the workstation, and returns all of its output.
    fn weft(&self, line: &str) -> anyhow::Result<String> {
        let (code, out, err) = self.laptop.weft("ada", &line.split(' ').collect::<Vec<_>>())?;
        ensure!(code == 0, "{line}: {out}{err}");
        Ok(out + &err)
    }

    /// Runs a script in each task of a service.
    fn run(&self, service: &str, script: &str) -> anyhow::Result<Vec<String>> {
        let mut outputs = Vec::new();
        for docker in &self.engines {
            for id in
                docker.run(&["ps", "-q", "--filter", &format!("name=shop_{service}")])?.lines()
            {
                outputs.push(docker.run(&["exec", id, "sh", "-ec", script])?);
            }
        }
        Ok(outputs)
    }

    fn directories_reach_every_node_as_they_are(&self) -> anyhow::Result<()> {
        fs::create_dir_all(self.laptop.path("site/an empty one"))?;
        symlink("/etc/passwd", self.laptop.path("site/out"))?;
        self.write("compose.yaml", STACK, 0o644)?;
        self.write("site/run", "#!/bin/sh\necho one", 0o755)?;
        self.write("tls.key", "hunter2", 0o600)?;
        self.write("db.conf", "one", 0o644)?;
        self.write("acme.json", "", 0o600)?;
        let planned = self.weft("stack deploy --dry-run shop")?;
        ensure!(planned.contains("./tls.key (7 bytes) goes to the nodes as secret"), "{planned}");
        let said = self.weft("stack deploy shop")?;
        let node = &self.cluster.wait_running("shop_db", 1)?[0].1;
        let place = format!("shop_db keeps ./data in volume shop_dir-data-4ba76338 on {node}");
        ensure!(said.contains(&place) && said.contains("are not sent: \"out\""), "{said}");
        let script = "echo /www/*; /www/run; cat /www/tls.key; \
                      busybox cp /www/run /scratch; /scratch/run";
        let expected = "/www/an empty one /www/run /www/tls.key\none\nhunter2one\n";
        assert_eq!(self.run("web", script)?, [expected; 2]);
        let again = self.weft("stack deploy shop")?;
        ensure!(again.contains("is up to date"), "{again}");
        Ok(())
    }

    fn changes_roll_over_and_what_tasks_wrote_stays(&self) -> anyhow::Result<()> {
        self.run("db", "echo row >/data/table; echo cert >/acme.json")?;
        self.write("site/run", "#!/bin/sh\necho two", 0o755)?;
        self.write("db.conf", "two", 0o644)?;
        // What `docker compose up` leaves.
        fs::create_dir(self.laptop.path("data"))?;
        fs::File::create(self.laptop.path("data/table"))?.set_len(2 << 30)?;
        self.weft("stack deploy shop")?;
        assert_eq!(self.run("web", "/www/run")?, ["two\n"; 2]);
        assert_eq!(self.run("db", "cat /data/table /acme.json /etc/db.conf")?, ["row\ncert\ntwo"]);
        self.weft("service rollback shop_web")?;
        assert_eq!(self.run("web", "/www/run")?, ["one\n"; 2]);
        Ok(())
    }

    fn only_the_data_outlives_the_stack(&self) -> anyhow::Result<()> {
        self.weft("stack rm shop")?;
        let left = self.weft("config ls")? + &self.weft("secret ls")? + &self.weft("volume ls")?;
        let names = left.split_whitespace().filter(|word| word.starts_with("shop_"));
        let names: Vec<&str> = names.filter_map(|name| Some(name.rsplit_once('-')?.0)).collect();
        assert_eq!(names, ["shop_dir-data", "shop_file-acme-json"]);
        Ok(())
    }
}

/// Returns the MiB that a deployment says it has sent of a source.
fn sent(said: &str, source: &str) -> anyhow::Result<f64> {
    let (_, rest) = said.split_once(&format!("{source}: sent ")).context(said.to_owned())?;
    let (number, _) = rest.split_once("iB of ").context(said.to_owned())?;
    let per_mib = if number.ends_with('K') { 1024.0 } else { 1.0 };
    Ok(number.trim_end_matches(['K', 'M']).parse::<f64>()? / per_mib)
}

#[test]
fn large_directories_reach_a_worker_and_later_only_their_changes() -> anyhow::Result<()> {
    let cluster = Cluster::start("binds-l", 3, 1)?.with_short_releases()?;
    let worker = &cluster.workers[0];
    let shop = Shop::start(&cluster, &[worker])?;
    shop.write("compose.yaml", LARGE_STACK, 0o644)?;
    for source in ["site", "cms"] {
        fs::create_dir(shop.laptop.path(source))?;
        for number in 0..2_500 {
            let text = format!("{source} {number:04}\n").repeat(500);
            shop.write(&format!("{source}/{number}"), &text, 0o644)?;
        }
    }
    let said = shop.weft("stack deploy shop")?;
    ensure!(sent(&said, "./site")? > 10.0 && sent(&said, "./cms")? > 10.0, "{said}");
    let script = "set -- /www/*; echo $#; busybox head -n 1 /www/1234";
    assert_eq!(shop.run("web", script)?, ["2500\nsite 1234\n"]);
    assert_eq!(shop.run("cms", script)?, ["2500\ncms 1234\n"]);
    let again = shop.weft("stack deploy shop")?;
    ensure!(again.contains("is up to date") && !again.contains(": sent "), "{again}");

    shop.run("cms", "echo kept >/www/upload")?;
    for source in ["site", "cms"] {
        let name = format!("{source}/1234");
        let text = fs::read_to_string(shop.laptop.path(&name))?;
        shop.write(&name, &text.replace("1234", "next"), 0o644)?;
    }
    let said = shop.weft("stack deploy shop")?;
    ensure!(sent(&said, "./site")? < 3.0 && sent(&said, "./cms")? < 3.0, "{said}");
    assert_eq!(shop.run("web", script)?, ["2500\nsite next\n"]);
    assert_eq!(shop.run("cms", script)?, ["2501\ncms next\n"]);

    // So that the former files must come from the managers.
    fs::remove_dir_all(worker.state_dir().join("packs"))?;
    shop.weft("service rollback shop_web")?;
    shop.weft("service rollback shop_cms")?;
    assert_eq!(shop.run("web", script)?, ["2500\nsite 1234\n"]);
    assert_eq!(shop.run("cms", script)?, ["2501\ncms 1234\n"]);
    let Shop { engines: _engines, .. } = shop;
    cluster.down()
}

#[test]
fn files_beside_a_compose_file_reach_the_nodes_and_data_stays() -> anyhow::Result<()> {
    let cluster = Cluster::start("binds", 1, 1)?.with_short_releases()?;
    let shop = Shop::start(&cluster, &Vec::from_iter(cluster.nodes()))?;
    shop.directories_reach_every_node_as_they_are()?;
    shop.changes_roll_over_and_what_tasks_wrote_stays()?;
    shop.only_the_data_outlives_the_stack()?;
    let Shop { engines: _engines, .. } = shop;
    cluster.down()
}

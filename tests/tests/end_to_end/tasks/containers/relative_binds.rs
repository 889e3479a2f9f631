//! Files beside a Compose file, deployed from a workstation to two nodes by a user of one stack.

use super::restart_daemon;
use anyhow::ensure;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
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

struct Shop<'a> {
    cluster: &'a Cluster,
    laptop: Workstation<'a>,
    engines: Vec<Docker>,
}

impl Shop<'_> {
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

#[test]
fn files_beside_a_compose_file_reach_the_nodes_and_data_stays() -> anyhow::Result<()> {
    let cluster = Cluster::start("binds", 1, 1)?.with_short_releases()?;
    let mut engines = Vec::new();
    for node in cluster.nodes() {
        let docker = Docker::start(&cluster.rig, node)?;
        let settings = ["CMD [\"sleep\",\"1000\"]", "ENV PATH=/bin"];
        docker.import("busy:1", &[("www/of-the-image", "")], &settings)?;
        restart_daemon(&cluster, node, &docker)?;
        engines.push(docker);
    }
    cluster.wait_for_nodes(2)?;
    let laptop = Workstation::new(&cluster.client)?;
    laptop.add_user(
        &cluster,
        "ada",
        &["--role", "operator", "--stack", "shop", "--allow", "image=*"],
    )?;
    let shop = Shop { cluster: &cluster, laptop, engines };
    shop.directories_reach_every_node_as_they_are()?;
    shop.changes_roll_over_and_what_tasks_wrote_stays()?;
    shop.only_the_data_outlives_the_stack()?;
    let Shop { engines: _engines, .. } = shop;
    cluster.down()
}

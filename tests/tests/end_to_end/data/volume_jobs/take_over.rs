//! `weft stack deploy --take-over` replaces containers with Compose's labels while a client writes.

use super::commands::{refused, run, words};
use super::containers::Machine;
use anyhow::{Context, ensure};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fs, thread};
use weft_tests::{Cluster, Docker, ImageRegistry, get_from};

/// A named volume, a `VOLUME` of the image, and a directory of the project.
const PLACES: [&str; 3] = ["/named", "/declared", "/uploads"];
const SERVER: &str = "#!/bin/sh\ntrap exit TERM\nhttpd -f -h /www &\nwait\n";
const ADD: &str = "#!/bin/sh\n\
    for dir in /named /declared /uploads; do echo $QUERY_STRING >> $dir/rows; done\n\
    printf 'Content-Type: text/plain\\r\\n\\r\\nstored'\n";

/// A project on the first of two nodes.
struct Shop<'a> {
    cluster: &'a Cluster,
    docker: Docker,
    dir: PathBuf,
    _others: (Machine<'a>, ImageRegistry),
}

fn image() -> String {
    format!("{}/shop:stable", ImageRegistry::ADDR)
}

impl<'a> Shop<'a> {
    fn start(cluster: &'a Cluster) -> anyhow::Result<Self> {
        let node = cluster.first_manager();
        let docker = Machine::start(cluster, node)?.docker;
        let worker = Machine::start(cluster, &cluster.workers[0])?;
        let registry = ImageRegistry::start(&cluster.rig, node)?;
        let password = ImageRegistry::password(0);
        docker.run(&["login", "-u", ImageRegistry::USER, "-p", password, ImageRegistry::ADDR])?;
        ImageRegistry::log_in(node)?;
        let dir = node.dir().join("shop");
        fs::create_dir_all(dir.join("uploads"))?;
        fs::write(dir.join(".gitignore"), "uploads")?;
        let shop = Shop { cluster, docker, dir, _others: (worker, registry) };
        shop.publish("1")?;
        shop.docker.run(&words(&format!(
            "run -d --name shop-app-1 --restart always -p 8080:80 -v shop_named:/named \
             -v {}/uploads:/uploads -l com.docker.compose.project=shop \
             -l com.docker.compose.service=app -l com.docker.compose.config-hash=0 {}",
            shop.dir.display(),
            image()
        )))?;
        cluster.wait("the project", || shop.add(0).ok())?;
        Ok(shop)
    }

    fn publish(&self, version: &str) -> anyhow::Result<()> {
        let files = [("bin/shop", SERVER), ("www/cgi-bin/add", ADD), ("version", version)];
        let changes = [r#"CMD ["/bin/shop"]"#, "VOLUME /declared", "ENV PATH=/bin"];
        self.docker.import(&image(), &files, &changes)?;
        self.docker.run(&["push", &image()]).map(drop)
    }

    /// Writes the file, with more `keys` for its service, and returns the command that deploys it.
    fn deploy(&self, keys: &str) -> anyhow::Result<String> {
        let file = self.dir.join("compose.yaml");
        let text = format!(
            "services:\n  app:\n    image: {}\n    restart: always\n    ports: ['8080:80']\n    \
             volumes: ['named:/named', './uploads:/uploads']\n    {keys}\nvolumes: {{named: }}\n",
            image()
        );
        fs::write(&file, text)?;
        Ok(format!("stack deploy -c {} shop", file.display()))
    }

    fn add(&self, row: u32) -> anyhow::Result<()> {
        add(self.cluster, row)
    }

    /// Writes rows during `change`, and checks that the container which serves then has all of them.
    fn writing(&self, change: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
        let is_done = AtomicBool::new(false);
        let cluster = self.cluster;
        let write = || {
            let rows = (1..).take_while(|_| !is_done.load(Ordering::Relaxed));
            let rows = rows.inspect(|_| thread::sleep(Duration::from_millis(50)));
            rows.filter(|row| add(cluster, *row).is_ok()).collect::<Vec<u32>>()
        };
        let (changed, acknowledged) = thread::scope(|scope| {
            let writer = scope.spawn(write);
            let changed = change().and_then(|()| cluster.wait("an answer", || self.add(0).ok()));
            is_done.store(true, Ordering::Relaxed);
            (changed, writer.join())
        });
        changed?;
        let acknowledged = acknowledged.ok().context("the writer has panicked")?;
        ensure!(!acknowledged.is_empty(), "nothing was written");
        for place in PLACES {
            let stored = self.read(&format!("{place}/rows"))?;
            let is_lost = |row: &&u32| stored.lines().all(|line| line != row.to_string());
            let lost: Vec<_> = acknowledged.iter().filter(is_lost).collect();
            ensure!(stored.starts_with("0\n") && lost.is_empty(), "{place} lacks {lost:?}");
        }
        Ok(())
    }

    /// Returns the name of the only container that runs.
    fn container(&self) -> anyhow::Result<String> {
        let names = self.docker.run(&["ps", "--format", "{{.Names}}"])?;
        ensure!(names.lines().count() == 1, "these containers run: {names}");
        Ok(names.trim().to_owned())
    }

    fn read(&self, path: &str) -> anyhow::Result<String> {
        self.docker.run(&["exec", &self.container()?, "cat", path])
    }

    fn old_restart_policy(&self) -> anyhow::Result<String> {
        let format = "{{.HostConfig.RestartPolicy.Name}}";
        Ok(self.docker.run(&["inspect", "-f", format, "shop-app-1"])?.trim().to_owned())
    }
}

fn add(cluster: &Cluster, row: u32) -> anyhow::Result<()> {
    let url = format!("http://{}:8080/cgi-bin/add?{row}", cluster.first_manager().addr());
    ensure!(get_from(&cluster.client, &url)? == "stored");
    Ok(())
}

#[test]
fn a_project_moves_in_with_all_its_data_and_the_image_that_it_runs() -> anyhow::Result<()> {
    let cluster = Cluster::start("takeover", 1, 1)?.with_short_releases()?;
    let shop = Shop::start(&cluster)?;
    shop.publish("2")?;
    let deploy = shop.deploy("")?;
    refused(&cluster, &deploy, "use --take-over")?;
    let planned = run(&cluster, &format!("{deploy} --take-over --dry-run"))?;
    ensure!(planned.contains("would stop container shop-app-1"), "{planned}");
    ensure!(shop.container()? == "shop-app-1");

    shop.writing(|| run(&cluster, &format!("{deploy} --take-over")).map(drop))?;
    let task = shop.container()?;
    ensure!(task.starts_with("shop_app.1."), "{task}");
    assert_eq!(shop.read("/version")?, "1");
    assert_eq!(shop.old_restart_policy()?, "no");

    for again in [format!("{deploy} --take-over"), deploy] {
        run(&cluster, &again)?;
        assert_eq!(shop.container()?, task);
    }
    shop.docker.run(&["rm", "shop-app-1"])?;
    fs::remove_dir_all(shop.dir.join("uploads"))?;
    let update = shop.deploy("environment: [A=b]")?;
    shop.writing(|| run(&cluster, &update).map(drop))?;
    assert_ne!(shop.container()?, task);
    drop(shop);
    cluster.down()
}

#[test]
fn a_project_runs_again_if_its_move_is_refused_or_fails() -> anyhow::Result<()> {
    let cluster = Cluster::start("takeback", 1, 1)?.with_short_releases()?;
    let shop = Shop::start(&cluster)?;
    let renamed = shop.deploy("tmpfs: [/declared]")?;
    refused(&cluster, &format!("{renamed} --take-over"), "keeps /declared in volume")?;

    let crashing = "command: [sh, -c, 'exit 1']";
    let unhealthy = "healthcheck: {test: 'exit 1', interval: 1s}";
    for (keys, option) in [(crashing, ""), (unhealthy, "--wait-timeout 5s")] {
        let failing = format!("{} --take-over {option}", shop.deploy(keys)?);
        shop.writing(|| refused(&cluster, &failing, "the Compose project runs again"))?;
        assert_eq!(shop.container()?, "shop-app-1");
        assert_eq!(shop.old_restart_policy()?, "always");
    }

    refused(&cluster, &shop.deploy("")?, "is from an unfinished move")?;

    let mended = format!("{} --take-over", shop.deploy("")?);
    shop.writing(|| run(&cluster, &mended).map(drop))?;
    assert_ne!(shop.container()?, "shop-app-1");
    drop(shop);
    cluster.down()
}

#[test]
fn a_move_that_is_killed_after_any_step_is_finished_by_repeating_it() -> anyhow::Result<()> {
    let cluster = Cluster::start("takekill", 1, 1)?.with_short_releases()?;
    let shop = Shop::start(&cluster)?;
    let node = cluster.first_manager();
    let bin = node.dir().join("bin-of-killer");
    fs::create_dir(&bin)?;
    // It kills its caller around one of its commands, or a little later.
    let script = "#!/bin/sh\nPATH=${PATH#*:}\n\
        case \"$*\" in *\"$BEFORE\"*) kill -KILL $PPID; exit ;; esac\n\
        docker \"$@\" || exit\n\
        case \"$*\" in *\"$LATER\"*) (sleep 1; kill -KILL $PPID) >/dev/null 2>&1 & ;; esac\n";
    fs::write(bin.join("docker"), script)?;
    fs::set_permissions(bin.join("docker"), fs::Permissions::from_mode(0o755))?;
    let deploy = format!("{} --take-over", shop.deploy("")?);
    let weft = weft_tests::weft_binary()?;
    let killed = |before: &str, later: &str| {
        let line = format!(
            "PATH={}:$PATH BEFORE='{before}' LATER='{later}' {} --socket {} {deploy}; echo code $?",
            bin.display(),
            weft.display(),
            node.socket().display()
        );
        let output = node.sh(&["sh", "-c", &line])?;
        ensure!(output.stdout.ends_with("code 137\n"), "{line}: {}", output.combined());
        Ok(())
    };
    shop.writing(|| {
        killed(" volume create ", "never")?;
        killed(" update ", "never")?;
        killed(" stop ", "never")?;
        killed(" volume rm ", " stop ")?;
        killed(" volume rm ", "never")?;
        run(&cluster, &deploy).map(drop)
    })?;
    assert_ne!(shop.container()?, "shop-app-1");
    assert_eq!(shop.old_restart_policy()?, "no");
    ensure!(!shop.docker.run(&["volume", "ls"])?.contains("take-over"), "its record is left");
    drop(shop);
    cluster.down()
}

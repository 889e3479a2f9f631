//! A stack takes only its own volumes with it, names what it leaves, and its removal can be undone.
//! The files that its containers see are the judge.

use super::commands::{TARGET, add_directory_target, refused, run, words};
use super::containers::Machine;
use anyhow::{Context, ensure};
use std::fs;
use std::path::PathBuf;
use weft_tests::{Cluster, Docker};

const IDLE: &str = "#!/bin/sh\ntrap exit TERM\nsleep 100000 &\nwait\n";

/// Imports `idle:1`, and `idle:volume`, which declares the volume /data.
pub(super) fn import_idle_image(docker: &Docker) -> anyhow::Result<()> {
    let changes = ["CMD [\"/bin/idle\"]", "ENV PATH=/bin", "VOLUME /data"];
    docker.import("idle:1", &[("bin/idle", IDLE)], &changes[..2])?;
    docker.import("idle:volume", &[("bin/idle", IDLE)], &changes)?;
    Ok(())
}

/// Returns the commands that some output recommends, and that begin with these words.
pub(super) fn advice(output: &str, start: &str) -> Vec<String> {
    let quoted = output.split('"').filter_map(|part| part.strip_prefix("weft "));
    quoted.filter(|command| command.starts_with(start)).map(str::to_owned).collect()
}

struct Site<'a> {
    cluster: &'a Cluster,
    docker: Docker,
    dir: PathBuf,
}

impl Site<'_> {
    /// Returns all that a command prints.
    fn weft(&self, line: &str) -> anyhow::Result<String> {
        let output = self.cluster.first_manager().weft(&words(line))?;
        ensure!(output.success(), "{line}: {}", output.combined());
        Ok(output.combined())
    }

    fn deploy(&self, arguments: &str, text: &str) -> anyhow::Result<String> {
        let file = self.dir.join("compose.yaml");
        fs::write(&file, text)?;
        self.weft(&format!("stack deploy -c {} {arguments}", file.display()))
    }

    fn refuses(&self, arguments: &str, text: &str, reasons: &[&str]) -> anyhow::Result<()> {
        let error = self.deploy(arguments, text).err().context("it was deployed")?.to_string();
        ensure!(reasons.iter().all(|reason| error.contains(reason)), "{reasons:?}: {error}");
        Ok(())
    }

    /// Runs a script in the service `app` of a stack.
    fn sh(&self, stack: &str, script: &str) -> anyhow::Result<String> {
        let service = format!("{stack}_app");
        let output =
            self.cluster.first_manager().weft_ok(&["exec", &service, "sh", "-c", script])?;
        Ok(output.trim().to_owned())
    }

    fn follow(&self, output: &str, start: &str) -> anyhow::Result<String> {
        self.weft(&advice(output, start).pop().with_context(|| format!("no {start}: {output}"))?)
    }

    fn file(&self, volume: &str) -> PathBuf {
        self.docker.volumes_dir().join(volume).join("_data/file")
    }

    /// Waits until the node has reported that a task has written to an anonymous volume. Returns its name.
    fn anonymous_volume(&self) -> anyhow::Result<String> {
        self.cluster.wait("the anonymous volume to have data", || {
            let names = run(self.cluster, "volume ls --all --quiet").ok()?;
            let name = names.lines().find(|name| name.starts_with("shop_app.1."))?;
            let shown = run(self.cluster, &format!("volume inspect --pretty {name}")).ok()?;
            shown.contains("current").then(|| name.to_owned())
        })
    }

    /// The node reports a first write within a second.
    fn back_up(&self, volume: &str) -> anyhow::Result<()> {
        super::commands::retry(self.cluster, &format!("volume backup {volume} --to {TARGET}"))
    }
}

fn stack(mounts: &str, volumes: &str) -> String {
    format!(
        "volumes: {{{volumes}}}\nservices:\n  \
         app: {{image: 'idle:1', pull_policy: never, volumes: [{mounts}]}}\n"
    )
}

fn with_site(name: &str, test: impl FnOnce(&Site<'_>) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let cluster = Cluster::start(name, 1, 1)?.with_short_releases()?;
    let docker = Machine::start(&cluster, &cluster.workers[0])?.docker;
    import_idle_image(&docker)?;
    let dir = cluster.client.dir().join("project");
    fs::create_dir(&dir)?;
    test(&Site { cluster: &cluster, docker, dir })?;
    cluster.down()
}

#[test]
fn external_volumes_outlive_the_stack_that_has_used_or_owned_them() -> anyhow::Result<()> {
    with_site("vexternal", |site| {
        site.docker.run(&["volume", "create", "legacy"])?;
        fs::write(site.file("legacy"), "old")?;
        let mounts = "'legacy:/a', 'db:/b', 'own:/c'";
        let first =
            site.deploy("shop", &stack(mounts, "legacy: {external: true}, db: {}, own: {}"))?;
        site.sh("shop", "echo 1 >/b/file; echo 2 >/c/file")?;
        let protected = "legacy: {external: true}, db: {external: true, name: shop_db}, own: {}";
        site.deploy("shop", &stack(mounts, protected))?;
        site.weft("stack rm shop")?;
        let removed = site.weft("stack rm --volumes shop")?;
        let exists = ["legacy", "shop_db", "shop_own"].map(|it| site.file(it).exists());
        assert_eq!(exists, [true, true, false], "{removed}");
        assert_eq!(advice(&removed, "volume rm"), ["volume rm legacy", "volume rm shop_db"]);
        assert!(!first.contains("external volume"), "{first}");
        Ok(())
    })
}

#[test]
fn external_networks_secrets_and_configs_outlive_the_stack_too() -> anyhow::Result<()> {
    with_site("vobjects", |site| {
        let source = site.dir.join("key");
        fs::write(&source, "only copy")?;
        // Users of one stack have to give this label to all that they create.
        site.weft(&format!("secret create --label weft.stack=shop manual {}", source.display()))?;
        let file = |network: &str, secret: &str, config: &str| {
            format!(
                "networks: {{back: {{name: back, {network}}}}}\n\
                 secrets: {{key: {{name: key, {secret}}}, manual: {{external: true}}}}\n\
                 configs: {{conf: {{name: conf, {config}}}}}\n\
                 services:\n  app: {{image: 'idle:1', pull_policy: never, networks: [back], \
                 secrets: [key, manual], configs: [conf]}}\n"
            )
        };
        let own = file("", "file: key", "file: key");
        let external = file("external: true", "external: true", "external: true");
        site.deploy("shop", &own)?;
        site.deploy("shop", &external)?;
        let removed = site.weft("stack rm shop")?;
        let kept = ["secret rm key", "secret rm manual", "config rm conf", "network rm back"];
        assert_eq!(advice(&removed, ""), kept);
        site.weft("stack rm --volumes shop")?;
        site.deploy("shop", &external)?;
        let read = site.sh("shop", "cat /run/secrets/key /run/secrets/manual /conf")?;
        assert_eq!(read, "only copy".repeat(3));

        site.deploy("shop", &own)?;
        assert_eq!(advice(&site.weft("stack rm shop")?, ""), ["secret rm manual"]);
        for gone in ["secret inspect key", "config inspect conf", "network inspect back"] {
            assert!(site.weft(gone).is_err(), "{gone}");
        }
        Ok(())
    })
}

#[test]
fn a_removed_service_names_the_data_that_no_other_uses() -> anyhow::Result<()> {
    with_site("vleft", |site| {
        let file = stack("'db:/db'", "db: {}").replace("idle:1", "idle:volume")
            + "  other: {image: 'idle:1', pull_policy: never, volumes: ['db:/db']}\n";
        site.deploy("shop", &file)?;
        site.sh("shop", "echo row >/data/file; echo row >/db/file")?;
        let anonymous = site.anonymous_volume()?;
        let first = site.weft("service rm shop_app")?;
        assert_eq!(advice(&first, "volume rm"), [format!("volume rm {anonymous}")]);
        let last = site.weft("service rm shop_other")?;
        assert_eq!(advice(&last, "volume rm"), ["volume rm shop_db"]);
        Ok(())
    })
}

#[test]
fn a_removal_is_undone_also_after_the_name_was_used_again() -> anyhow::Result<()> {
    with_site("vundo", |site| {
        let file = stack("'db:/data'", "db: {}");
        site.deploy("shop", &file)?;
        site.sh("shop", "echo paid >/data/file")?;
        site.follow(&site.weft("stack rm --volumes shop")?, "volume restore")?;
        assert_eq!(fs::read_to_string(site.file("shop_db"))?, "paid\n");

        // It is the stack's again.
        site.weft("stack rm --volumes shop")?;
        let empty = site.deploy("shop", &file)?;
        assert_eq!(site.sh("shop", "ls /data; echo new >/data/file")?, "");
        site.follow(&empty, "volume restore")?;
        assert_eq!(site.sh("shop", "cat /data/file")?, "paid");

        site.weft("stack rm --volumes shop")?;
        let kept = run(site.cluster, "volume ls --removed --quiet")?;
        site.weft(&format!("volume rm {}", kept.lines().next().context("nothing is kept")?))?;
        site.deploy("shop", &file)?;
        site.sh("shop", "echo secret >/data/file")?;
        site.weft("stack rm --volumes --purge shop")?;
        refused(site.cluster, "volume restore shop_db", "there is no volume")?;
        let node = &site.cluster.workers[0];
        let places = [node.state_dir(), Docker::data_dir(node)].map(|it| it.display().to_string());
        site.cluster.wait("the files to be deleted", || {
            let found =
                node.sh_ok(&["find", &places[0], &places[1], "-path", "*data/file"]).ok()?;
            found.trim().is_empty().then_some(())
        })
    })
}

#[test]
fn staging_is_refreshed_from_production_twice() -> anyhow::Result<()> {
    with_site("vstaging", |site| {
        add_directory_target(site.cluster)?;
        let file = stack("'db:/data'", "db: {}");
        site.deploy("prod", &file)?;
        site.deploy("stag", &file)?;
        site.sh("stag", "echo own >/data/file")?;
        for round in ["first", "second"] {
            site.back_up("stag_db")?;
            site.sh("prod", &format!("echo {round} >/data/file"))?;
            site.back_up("prod_db")?;
            site.weft("stack rm --volumes stag")?;
            site.weft("volume restore prod_db --as stag_db --node n2")?;
            let deployed = site.deploy("stag", &file)?;
            assert_eq!(site.sh("stag", "cat /data/file")?, round);
            assert!(deployed.contains("adopt volume stag_db"), "{deployed}");
        }
        Ok(())
    })
}

#[test]
fn a_renamed_stack_is_told_of_its_directory_and_takes_it_over() -> anyhow::Result<()> {
    with_site("vhandover", |site| {
        let file = stack("'./uploads:/up'", "");
        site.deploy("one", &file)?;
        site.sh("one", "echo photo >/up/file")?;
        site.weft("stack rm one")?;
        let deployed = site.deploy("two", &file)?;
        site.weft("stack rm --volumes one")?;
        site.follow(&deployed, "volume update")?;
        site.deploy("two --force", &file)?;
        assert_eq!(site.sh("two", "cat /up/file")?, "photo");
        let again = site.deploy("two", &file)?;
        assert!(again.contains("up to date"), "{again}");
        Ok(())
    })
}

#[test]
fn the_anonymous_volume_of_a_removed_stack_is_named_and_can_be_mounted() -> anyhow::Result<()> {
    with_site("vanonymous", |site| {
        let file = stack("", "").replace("idle:1", "idle:volume");
        site.deploy("shop", &file)?;
        site.sh("shop", "echo row >/data/file")?;
        let name = site.anonymous_volume()?;
        let removed = site.weft("stack rm shop")?;
        assert!(removed.contains(&name), "{removed}");
        site.follow(&site.weft("stack rm --volumes shop")?, "volume restore")?;
        let deployed = site.deploy("shop", &file)?;
        assert!(deployed.contains(&format!("\"name: {name}\"")), "{deployed}");
        let mounted = stack("'db:/data'", &format!("db: {{name: {name}}}"));
        site.deploy("shop --force", &mounted.replace("idle:1", "idle:volume"))?;
        assert_eq!(site.sh("shop", "cat /data/file")?, "row");
        Ok(())
    })
}

#[test]
fn a_migration_that_a_restore_has_undone_is_named_until_it_has_run_again() -> anyhow::Result<()> {
    with_site("vmigration", |site| {
        add_directory_target(site.cluster)?;
        let first = stack("'db:/data'", "db: {}");
        site.deploy("shop", &first)?;
        site.sh("shop", "echo v1 >/data/file")?;
        site.back_up("shop_db")?;
        let second = first
            + "  migrate: {image: 'idle:1', pull_policy: never, volumes: ['db:/data'], \
               depends_on: [app], command: [sh, -c, 'echo v2 >/data/file']}\n  \
               web: {image: 'idle:1', pull_policy: never, \
               depends_on: {migrate: {condition: service_completed_successfully}}}\n";
        site.deploy("shop", &second)?;
        let restored = site.weft("volume restore shop_db")?;
        assert_eq!(advice(&restored, "service"), ["service update --force shop_migrate"]);
        assert_eq!(site.sh("shop", "cat /data/file")?, "v1");
        site.follow(&site.deploy("shop", &second)?, "service update")?;
        assert_eq!(site.sh("shop", "cat /data/file")?, "v2");
        assert_eq!(advice(&site.deploy("shop", &second)?, "service"), [""; 0]);
        Ok(())
    })
}

#[test]
fn a_restore_from_a_backup_names_the_newer_data_and_the_dump_that_were_removed()
-> anyhow::Result<()> {
    with_site("vnewer", |site| {
        add_directory_target(site.cluster)?;
        let file = stack("'db:/data'", "db: {}");
        site.deploy("shop", &file)?;
        site.sh("shop", "echo early >/data/file")?;
        site.back_up("shop_db")?;
        site.weft("volume update shop_db --label-add weft.backup.dump=date")?;
        site.sh("shop", "echo late >/data/file")?;
        site.weft("stack rm --volumes shop")?;
        refused(site.cluster, "volume restore shop_db", "--newest takes the backup")?;
        let restored = site.weft("volume restore shop_db --newest")?;
        assert_eq!(fs::read_to_string(site.file("shop_db"))?, "early\n");
        assert_eq!(advice(&restored, "volume update").len(), 1, "{restored}");
        site.follow(&restored, "volume restore shop_db@")?;
        assert_eq!(fs::read_to_string(site.file("shop_db"))?, "late\n");
        Ok(())
    })
}

#[test]
fn another_volume_names_the_migration_and_a_rollback_gives_it_up() -> anyhow::Result<()> {
    with_site("vexchange", |site| {
        let file = |volume: &str| {
            stack(&format!("'{volume}:/data'"), &format!("{volume}: {{}}"))
                + "  migrate: {image: 'idle:1', pull_policy: never, depends_on: [app], \
                   command: [sh, -c, 'exit 0']}\n  \
                   web: {image: 'idle:1', pull_policy: never, \
                   depends_on: {migrate: {condition: service_completed_successfully}}}\n"
        };
        site.deploy("shop", &file("old"))?;
        site.sh("shop", "echo old >/data/file")?;
        let deployed = site.deploy("shop --force", &file("new"))?;
        assert_eq!(advice(&deployed, "service update"), ["service update --force shop_migrate"]);
        site.sh("shop", "echo new >/data/file")?;
        let back = site.weft("stack rollback --force shop")?;
        assert_eq!(advice(&back, "volume rm"), ["volume rm shop_new"], "{back}");
        site.weft("stack rm --volumes shop")?;
        assert_eq!(["shop_old", "shop_new"].map(|it| site.file(it).exists()), [false, true]);
        Ok(())
    })
}

#[test]
fn a_deployment_takes_over_the_dump_of_a_removed_user() -> anyhow::Result<()> {
    with_site("vauthor", |site| {
        add_directory_target(site.cluster)?;
        let labels = format!("weft.backup.to: {TARGET}, weft.backup.dump: cat /data/file");
        let file = stack("'db:/data'", &format!("db: {{labels: {{{labels}}}}}"));
        fs::write(site.dir.join("compose.yaml"), &file)?;
        let dir = site.dir.display();
        site.weft(&format!("user create eve --role operator --out {dir}/eve.weft"))?;
        let weft = weft_tests::weft_binary()?;
        let script = format!(
            "cd {dir} && export HOME=$PWD XDG_CONFIG_HOME=$PWD && \"$0\" context import eve.weft && \
             \"$0\" --context eve stack deploy shop"
        );
        site.cluster.client.sh_ok(&["sh", "-c", &script, &weft.display().to_string()])?;
        site.sh("shop", "echo row >/data/file")?;
        let removed = site.weft("user rm eve")?;
        assert!(removed.contains("volume shop_db is no longer backed up"), "{removed}");
        site.deploy("shop", &file)?;
        site.back_up("shop_db")
    })
}

#[test]
fn a_replaced_file_is_named_once_with_its_copy() -> anyhow::Result<()> {
    with_site("vreplaced", |site| {
        site.weft("cluster update --release-monitor 5s")?;
        let file = stack("'./storage:/s'", "");
        fs::create_dir(site.dir.join("storage"))?;
        fs::write(site.dir.join("storage/db.json"), "first")?;
        site.deploy("shop", &file)?;
        site.sh("shop", "echo edited >/s/db.json")?;
        fs::write(site.dir.join("storage/db.json"), "second")?;
        let deployed = site.deploy("shop", &file)?;
        let saved = deployed.split_whitespace().find(|word| word.ends_with("/db.json"));
        assert_eq!(fs::read_to_string(saved.context(deployed.clone())?)?, "edited\n");
        let again = site.deploy("shop", &file)?;
        assert!(!again.contains("replaced-files"), "{again}");
        Ok(())
    })
}

#[test]
fn one_refusal_names_all_that_force_would_accept() -> anyhow::Result<()> {
    with_site("vforce", |site| {
        let file = |volume: &str, keys: &str| {
            stack(&format!("'{volume}:/data'"), &format!("{volume}: {{}}"))
                .replace("never,", &format!("never, environment: {{A: $WEFT_TEST_PW}}, {keys}"))
        };
        fs::write(site.dir.join(".env"), "WEFT_TEST_PW=1")?;
        site.deploy("shop", &file("db", ""))?;
        site.sh("shop", "echo row >/data/file")?;
        fs::remove_file(site.dir.join(".env"))?;
        let both = ["WEFT_TEST_PW is not set, so", "/data gets volume shop_new instead of"];
        site.refuses("shop", &file("new", ""), &[both[0], both[1], "anyway, use --force"])?;
        // Neither an error in that service, nor its replacement by a job, hides its data.
        let errors = file("new", "ports: ['22:22'], secrets: [key],");
        let errors = errors + "secrets: {key: {external: true}}";
        let all = [both[0], both[1], "SSH", "external secret key"];
        site.refuses("shop --force", &errors, &all)?;
        site.refuses("shop", &file("new", "deploy: {mode: replicated-job},"), &both)?;
        assert_eq!(site.sh("shop", "cat /data/file")?, "row");
        site.deploy("shop --force", &file("new", ""))?;
        assert_eq!(site.sh("shop", "ls /data")?, "");
        Ok(())
    })
}

#[test]
fn a_deployment_that_cannot_do_what_the_file_says_changes_nothing() -> anyhow::Result<()> {
    with_site("vdiffers", |site| {
        site.deploy("shop", &stack("'db:/data'", "db: {}"))?;
        let before = site.weft("service inspect --format {{.Spec}} shop_app")?;
        let volumes = "db: {driver_opts: {type: tmpfs, device: tmpfs}}, \
                       old: {external: true, name: shop_dtaa}";
        let file =
            stack("'db:/data', 'old:/old'", volumes) + "networks: {default: {internal: true}}";
        let reasons = [
            "external volume shop_dtaa does not exist",
            "volume shop_db exists with another driver_opts",
            "network shop_default exists with another value of internal",
        ];
        site.refuses("shop --force", &file, &reasons)?;
        assert_eq!(site.weft("service inspect --format {{.Spec}} shop_app")?, before);
        assert_eq!(site.weft("volume ls --quiet")?.trim(), "shop_db");
        let mount = "type=volume,source=shop_db,target=/d,volume-opt=type=tmpfs";
        refused(
            site.cluster,
            &format!("service create --mount {mount} --image idle:1"),
            "other options",
        )
    })
}

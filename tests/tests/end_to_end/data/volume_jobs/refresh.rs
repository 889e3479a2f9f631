//! One command gives staging the data of production, and nothing is lost.

use super::commands::{add_directory_target, refused, retry, run};
use super::containers::Machine;
use super::ownership::import_idle_image;
use std::fs;
use weft_tests::Cluster;

const STACK: &str = "
services:
  app:
    image: idle:1
    pull_policy: never
    volumes: ['data:/data', './uploads:/up']
volumes:
  data:
";

#[test]
fn a_refresh_gives_staging_the_data_of_production_and_keeps_both() -> anyhow::Result<()> {
    let cluster = Cluster::start("vrefresh", 1, 1)?.with_short_releases()?;
    let worker = Machine::start(&cluster, &cluster.workers[0])?;
    import_idle_image(&worker.docker)?;
    add_directory_target(&cluster)?;
    let dir = cluster.client.dir().join("shop");
    fs::create_dir_all(dir.join("uploads"))?;
    let file = dir.join("compose.yaml");
    fs::write(&file, STACK)?;
    let write = |stack: &str, text: &str| {
        let service = format!("{stack}_app");
        let script = format!("echo {text} > /data/row; echo {text} > /up/file");
        cluster.first_manager().weft_ok(&["exec", &service, "sh", "-c", &script])
    };
    let read = |stack: &str| run(&cluster, &format!("exec {stack}_app cat /data/row /up/file"));
    for stack in ["shop", "staging"] {
        run(&cluster, &format!("stack deploy -c {} {stack}", file.display()))?;
        write(stack, stack)?;
    }

    let refresh = "stack refresh staging --from shop";
    refused(&cluster, refresh, "was never refreshed: add --force")?;
    refused(&cluster, &format!("{refresh} --force"), "has no backup")?;
    retry(&cluster, &format!("{refresh} --force --backup"))?;
    refused(&cluster, "stack refresh shop --from staging --backup", "the stacks look swapped")?;
    assert_eq!(read("staging")?, "shop\nshop\n");

    write("staging", "tried")?;
    write("shop", "later")?;
    let preview = run(&cluster, &format!("{refresh} --dry-run"))?;
    assert!(preview.contains("staging_data <- shop_data"), "{preview}");
    assert_eq!(read("staging")?, "tried\ntried\n");
    run(&cluster, refresh)?;
    assert_eq!(read("staging")?, "shop\nshop\n");
    assert_eq!(read("shop")?, "later\nlater\n");

    retry(&cluster, "volume restore staging_data --from-node n2")?;
    assert_eq!(read("staging")?, "tried\nshop\n");
    drop(worker);
    cluster.down()
}

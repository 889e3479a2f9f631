//! Loses machines, types the guides for that day word for word, and checks the database's rows.

pub(crate) mod page;
mod site;

use anyhow::{Context, ensure};
use page::Section;
use serde_json::Value;
use site::Site;
use weft_rig::{Host, contract};

fn disaster(heading: &str) -> anyhow::Result<Section> {
    Section::read("disasters.md", heading)
}

#[test]
fn the_guides_bring_every_row_back_to_a_cluster_with_one_manager() -> anyhow::Result<()> {
    let mut site = Site::start("disaster1", 1, 1)?;
    let preparing = disaster("Preparing")?;
    let [add, standby, back_up] = preparing.blocks()?;
    for block in [add, back_up] {
        site.run(block)?;
    }
    // Only the standby gets this row.
    site.insert()?;
    site.run(standby)?;
    site.cluster.wait("the standby", || {
        let volumes = site.cluster.query_json(&["volume", "ls", "--format", "json"]).ok()?;
        let volume = contract::rows(&volumes).first()?;
        (volume["spares"][0]["role"] == "standby" && volume["job"].is_null()).then_some(())
    })?;
    let section = disaster("A node with a volume")?;
    let [remove, promote, _] = section.blocks()?;
    lose_a_node(&mut site, remove, promote)?;
    site.run("weft volume update db --label-rm weft.standby")?;
    site.join("n2", "worker")?;

    site.run(back_up)?;
    // The backup of the state does not list the newest one of the volume.
    insert_and_back_up(&mut site)?;
    let old = site.wait_for_database(site.manager())?;
    ensure!(old.name() == site.manager().name(), "the database is not on the manager");
    wait_for_jobs(&site)?;
    site.destroy(&old)?;
    let new = site.new_machine(old.name())?;
    site.cluster.managers.push(new);
    recover(&mut site, &disaster("The only manager")?)?;
    site.cluster.wait_for_nodes(2)?;

    rehearse(&mut site)?;
    lose_all_machines(site)
}

#[test]
fn the_guides_bring_every_row_back_to_a_cluster_with_three_managers() -> anyhow::Result<()> {
    let mut site = Site::start("disaster3", 3, 0)?;
    let preparing = disaster("Preparing")?;
    let [add, _, back_up] = preparing.blocks()?;
    for block in [add, back_up] {
        site.run(block)?;
    }
    let section = disaster("A node with a volume")?;
    let [remove, _, restore] = section.blocks()?;
    lose_a_node(&mut site, remove, restore)?;
    site.join("n2", "manager")?;

    insert_and_back_up(&mut site)?;
    rehearse(&mut site)?;
    let holder = site.wait_for_database(site.manager())?;
    let other = site.cluster.nodes().find(|host| host.name() != holder.name()).cloned();
    wait_for_jobs(&site)?;
    // The manager that is left may lag, and must know of the last backup.
    site.cluster.nodes().try_for_each(|host| site.run_on(host, "weft backup ls").map(drop))?;
    site.destroy(&holder)?;
    site.destroy(&other.context("too few managers")?)?;
    recover(&mut site, &disaster("Most managers")?)?;
    lose_all_machines(site)
}

/// A machine that is lost in a backup leaves restic's lock behind, which is another disaster.
fn wait_for_jobs(site: &Site) -> anyhow::Result<()> {
    site.cluster.wait("the jobs to end", || {
        let jobs = site.cluster.query_json(&["volume", "jobs", "--format", "json"]).ok()?;
        let has_ended = |job: &Value| job["phase"] == "done" || job["phase"] == "failed";
        contract::rows(&jobs).iter().all(has_ended).then_some(())
    })
}

fn insert_and_back_up(site: &mut Site) -> anyhow::Result<()> {
    site.insert()?;
    site.run("weft volume backup db").map(drop)
}

fn lose_a_node(site: &mut Site, remove: &str, remedy: &str) -> anyhow::Result<()> {
    let node = site.cluster.node("n2")?.clone();
    wait_for_jobs(site)?;
    site.destroy(&node)?;
    site.cluster.wait_for_nodes(site.cluster.nodes().count())?;
    site.run(remove)?;
    check_that_the_task_names(site, remedy)?;
    site.run(remedy)?;
    site.check_rows(site.manager())
}

/// Checks that the database waits, and names the first command of a block.
fn check_that_the_task_names(site: &Site, block: &str) -> anyhow::Result<()> {
    let command = block.trim().lines().next().context("an empty block")?;
    let is_named = site.cluster.wait("the database to wait or to start", || {
        let tasks = site.cluster.query_json(&["service", "ps", "db", "--format", "json"]).ok()?;
        let runs = site.cluster.running("db").ok()?;
        let runs = runs.iter().any(|(_, node)| site.cluster.node(node).is_ok());
        let is_named = tasks.to_string().contains(command);
        (is_named || runs).then_some(is_named)
    })?;
    ensure!(is_named, "the database has started without its data");
    Ok(())
}

/// Follows a section that gets the managers back first, and then the data.
fn recover(site: &mut Site, section: &Section) -> anyhow::Result<()> {
    let [managers, data] = section.blocks()?;
    let output = site.run(managers)?;
    let mut words = output.split(|letter: char| !letter.is_alphanumeric());
    ensure!(words.any(|word| word == "db"), "the output does not name the lost volume: {output}");
    site.run(data)?;
    site.check_rows(site.manager())?;
    insert_and_back_up(site)
}

fn rehearse(site: &mut Site) -> anyhow::Result<()> {
    let section = Section::read("restore-rehearsal.md", "The whole cluster")?;
    let [restore] = section.blocks()?;
    // The restored state has an active target, but the real cluster writes nothing meanwhile.
    site.run("weft cluster backup --to offsite; weft backup target update offsite --pause")?;
    wait_for_jobs(site)?;
    let files = site.restic.files_in_buckets()?;
    let spare = site.new_machine("spare")?;
    spare.cut()?;
    site.run_on(&spare, restore)?;
    wait_for_restores(site, &spare, section.inline("weft volume jobs")?)?;
    site.run_on(&spare, &format!("{} db", section.inline("weft service start")?))?;
    site.check_rows(&spare)?;
    site.run_on(&spare, section.inline("weft cluster leave --force")?)?;
    site.destroy(&spare)?;
    ensure!(site.restic.files_in_buckets()? == files, "the rehearsal has changed the bucket");
    site.run("weft backup target update offsite --resume")?;

    let section = Section::read("restore-rehearsal.md", "Without Weft")?;
    let [restic] = section.blocks()?;
    site.run_on(&site.cluster.client, restic)?;
    site.check_file("restored/data/shop")
}

fn wait_for_restores(site: &Site, manager: &Host, command: &str) -> anyhow::Result<()> {
    site.cluster.wait("the restore", || {
        let jobs = site.run_on(manager, command).ok()?;
        let mut restores = jobs.lines().filter(|line| line.contains("restore")).peekable();
        (restores.peek().is_some() && restores.all(|line| line.contains("done"))).then_some(())
    })
}

fn lose_all_machines(mut site: Site) -> anyhow::Result<()> {
    let section = disaster("All machines")?;
    let [restore, resume] = section.blocks()?;
    wait_for_jobs(&site)?;
    for host in site.cluster.nodes().cloned().collect::<Vec<_>>() {
        site.destroy(&host)?;
    }
    let new = site.new_machine("new")?;
    site.cluster.managers.push(new);
    site.run(restore)?;
    site.check_rows(site.manager())?;
    site.run(resume)?;
    insert_and_back_up(&mut site)?;
    site.cluster.down()
}

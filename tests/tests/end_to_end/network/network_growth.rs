//! Networks that get more subnets while their tasks run.

use weft_tests::{Cluster, Whoami};

fn weft(cluster: &Cluster, line: &str) -> anyhow::Result<String> {
    Ok(cluster.first_manager().weft_ok(&line.split(' ').collect::<Vec<_>>())?)
}

fn whoami(name: &str, node: &str) -> String {
    format!(
        "service create --name {name} --network net --constraint node.hostname=={node} -- weft whoami"
    )
}

fn resolve(cluster: &Cluster, task: &str, question: &[&str]) -> anyhow::Result<String> {
    let answer = || {
        let answer = cluster.in_task_ok(task, &[&["dig", "+short"], question].concat()).ok()?;
        Some(answer.trim().to_owned()).filter(|answer| !answer.is_empty())
    };
    cluster.wait(&format!("an answer to {question:?} in {task}"), answer)
}

/// Checks that a task reaches the only task of a service, directly and by the virtual IP, in both
/// families, and is seen with its own address.
fn reaches(cluster: &Cluster, task: &str, service: &str) -> anyhow::Result<()> {
    for (family, kind) in [("-4", "A"), ("-6", "AAAA")] {
        let own = resolve(cluster, task, &[task, kind])?;
        for name in [format!("tasks.{service}"), service.to_owned()] {
            let url = format!("http://{name}:8000/");
            let get = || cluster.in_task_ok(task, &["curl", family, "-sS", "-m", "3", &url]).ok();
            let page = Whoami::parse(&cluster.wait(&format!("{url} in {task}"), get)?)?;
            assert_eq!(page.client, own, "{task} to {url}");
        }
    }
    Ok(())
}

#[test]
fn a_full_network_grows_and_its_running_tasks_reach_the_new_ones() -> anyhow::Result<()> {
    let cluster = Cluster::start("growth", 1, 1)?;
    weft(&cluster, "network create --ipv6 net")?;
    weft(&cluster, &whoami("old", "n1"))?;
    let old = weft(&cluster, "service ps -q old")?;
    // Tasks hold their addresses while they wait for a node. With these, the network is full.
    weft(
        &cluster,
        "service create -d --name filler --replicas 250 --network net --constraint \
         node.hostname==none -- true",
    )?;
    cluster.wait("the last address", || {
        let tasks = weft(&cluster, "service ps filler").ok()?;
        (tasks.to_lowercase().matches("pending").count() >= 250).then_some(())
    })?;
    let added = || -> anyhow::Result<String> {
        let shown = cluster.first_manager().weft_json(&["network", "inspect", "net"])?;
        Ok(shown[0]["added_subnets"].to_string())
    };
    assert_eq!(added()?, "null");

    weft(&cluster, &whoami("new", "n2"))?;
    assert_eq!(added()?, r#"["10.127.255.0/24"]"#);
    let address = resolve(&cluster, "old.1", &["new.1"])?;
    assert!(address.starts_with("10.127.255."), "{address}");
    assert!(resolve(&cluster, "old.1", &["new"])?.starts_with("10.127.255."));
    assert!(resolve(&cluster, "old.1", &["-x", &address])?.starts_with("new.1"));
    reaches(&cluster, "old.1", "new")?;
    reaches(&cluster, "new.1", "old")?;
    let explained = weft(&cluster, "explain old.1 new:8000")?;
    assert!(explained.contains("No problems found"), "{explained}");

    // A route that another program deletes comes back.
    let first = cluster.first_manager();
    let netns = format!("--net={}/netns/task-{}", first.run_dir().display(), old.trim());
    let deleted = first.sh(&["nsenter", &netns, "ip", "route", "del", "10.127.255.0/24"])?;
    assert!(deleted.success(), "{}", deleted.combined());
    let routes = || cluster.in_task_ok("old.1", &["ip", "route", "show", "10.127.255.0/24"]).ok();
    cluster.wait("the route", || routes().filter(|route| route.contains("eth0")))?;
    assert_eq!(weft(&cluster, "service ps -q old")?, old);
    cluster.down()
}

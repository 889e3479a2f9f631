//! Ansible's Docker modules create a service, and a second run changes nothing.

use super::Client;
use anyhow::ensure;
use std::fs;
use weft_tests::get_from;

const PLAYBOOK: &str = include_str!("playbook.yml");

pub(super) fn a_playbook_changes_only_what_differs(client: &Client<'_>) -> anyhow::Result<()> {
    let cluster = client.cluster;
    let dir = cluster.rig.layout().host_dir("n1");
    let file = dir.join("playbook.yml").display().to_string();
    fs::write(&file, PLAYBOOK)?;
    let ansible = Client { cluster, program: "/usr/bin/ansible-playbook" };
    let play = |args: &[&str], changed: &str| {
        let played = ansible.run(&[args, &[&file]].concat())?;
        ensure!(
            played.success() && played.stdout.contains(changed),
            "expected {changed}: {}",
            played.combined()
        );
        anyhow::Ok(())
    };
    play(&[], "changed=4 ")?;
    play(&[], "changed=0 ")?;
    play(&["-e", "role=new"], "changed=1 ")?;
    let page = format!("http://{}:8083/cgi-bin/page", cluster.first_manager().addr());
    cluster.wait("the new variable", || {
        let text = get_from(&cluster.client, &page).ok()?;
        text.contains("role=new").then_some(())
    })?;
    client.docker("service rm ansible_web")?;
    client.docker("network rm ansible_inner")?;
    client.docker("secret rm ansible_pw")?;
    client.docker("config rm ansible_page")?;
    Ok(())
}

//! Runs Redis Cluster, whose members store each other's addresses.

use crate::sick::image::DATABASES;
use crate::sick::site::{Site, eventually, weft};
use anyhow::ensure;

const SERVICE: &str = "redis";
const MEMBERS: usize = 3;
/// Keys in the hash slots of all three members.
const KEYS: &str = "a b c";

/// Forms the cluster, and stores the keys.
pub(super) fn deploy(site: &Site) -> anyhow::Result<()> {
    let manager = site.manager_except(&[])?;
    weft(manager, "network create redis")?;
    let create = format!(
        "service create --name {SERVICE} --image {DATABASES} --pull never --replicas {MEMBERS} \
         --network redis --mount source=redis-{{{{.Task.Slot}}}},target=/data -- redis-server --dir /data --appendonly yes \
         --appendfsync always --protected-mode no --cluster-enabled yes"
    );
    weft(manager, &create)?;
    let form = "redis-cli --cluster create redis.1:6379 redis.2:6379 redis.3:6379 --cluster-yes";
    eventually(|| Ok(()), || weft(manager, &format!("exec {SERVICE}.1 -- {form}")))?;
    let store = format!("for key in {KEYS}; do redis-cli -c set $key $key; done");
    eventually(
        || Ok(()),
        || site.in_each(SERVICE, &["sh", "-c", &store]).and_then(|_| has_recovered(site)),
    )
}

/// Checks that every key can be read through every member.
pub(super) fn has_recovered(site: &Site) -> anyhow::Result<()> {
    let read = format!("for key in {KEYS}; do busybox timeout 2 redis-cli -c get $key; done");
    let answers = site.in_each(SERVICE, &["sh", "-c", &read])?;
    let has_all = |(_, values): &(usize, String)| values.split_whitespace().eq(KEYS.split(' '));
    ensure!(answers.len() == MEMBERS && answers.iter().all(has_all), "Redis answers {answers:?}");
    Ok(())
}

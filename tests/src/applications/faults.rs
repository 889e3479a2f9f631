//! Kills, releases and moves the services of an application that share a network. Compose is no judge
//! of this: it leaves a joiner offline once its owner has restarted.

use super::Application;
use super::application::SharedNetwork;
use super::client::Client;
use super::site::Site;
use anyhow::{Context, bail, ensure};
use serde_json::{Value, json};
use std::thread;
use std::time::Duration;
use weft_proto::time::{Clock, SystemClock, Timestamp};
use weft_rig::poll;

/// How long an application may take to work again.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a joiner's packets may take the ordinary route after its owner has ended.
const MAX_LEAK: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    KillOwner,
    KillOwnerWithoutQuorum,
    KillJoiner,
    ReleaseJoiner,
    ReleaseOwner,
    ReleaseDeafJoiner,
    MoveVolume,
    KillOwnerWithoutFirewall,
}

impl Fault {
    pub(super) const ALL: [Fault; 8] = [
        Fault::KillOwner,
        Fault::KillOwnerWithoutQuorum,
        Fault::KillJoiner,
        Fault::ReleaseJoiner,
        Fault::ReleaseOwner,
        Fault::ReleaseDeafJoiner,
        Fault::MoveVolume,
        Fault::KillOwnerWithoutFirewall,
    ];

    /// Its title, and the key of the record that is written after it.
    pub(super) fn name(self) -> &'static str {
        match self {
            Fault::KillOwner => "kill-owner",
            Fault::KillOwnerWithoutQuorum => "kill-owner-without-quorum",
            Fault::KillJoiner => "kill-joiner",
            Fault::ReleaseJoiner => "release-joiner",
            Fault::ReleaseOwner => "release-owner",
            Fault::ReleaseDeafJoiner => "release-deaf-joiner",
            Fault::MoveVolume => "move-volume",
            Fault::KillOwnerWithoutFirewall => "kill-owner-without-firewall",
        }
    }

    /// Causes the fault, and returns text for the log.
    pub(super) fn cause(self, client: &Client, shared: &SharedNetwork) -> anyhow::Result<String> {
        let Client { site, application, .. } = *client;
        let SharedNetwork { owner, joiner, volume, firewall } = shared;
        let version = |number: u32| json!({"environment": {"RELEASE": number.to_string()}});
        let release = |of_owner: Value, of_joiner: Value| {
            site.deploy_with(
                application,
                &json!({"services": {owner: of_owner, joiner: of_joiner}}),
            )
        };
        match self {
            Fault::KillOwner | Fault::KillOwnerWithoutQuorum => {
                site.container(application, owner)?.kill()
            }
            Fault::KillJoiner => {
                keeping(site, application, owner, || site.container(application, joiner)?.kill())
            }
            Fault::ReleaseJoiner => {
                keeping(site, application, owner, || release(version(2), version(2)))
            }
            Fault::ReleaseOwner => release(version(3), version(2)),
            Fault::ReleaseDeafJoiner => keeping(site, application, owner, || {
                let deaf =
                    json!({"entrypoint": "sleep 1000", "command": [], "stop_signal": "KILL"});
                match release(version(3), deaf) {
                    Ok(output) => bail!("the release has succeeded:\n{output}"),
                    Err(error) => Ok(format!("{error:#}")),
                }
            }),
            Fault::MoveVolume => move_volume(site, application, volume),
            Fault::KillOwnerWithoutFirewall if *firewall => kill_without_firewall(client, owner),
            Fault::KillOwnerWithoutFirewall => Ok("it has no firewall".to_owned()),
        }
    }
}

/// Does something that must leave a service's container running.
fn keeping(
    site: &Site,
    application: &Application,
    service: &str,
    act: impl FnOnce() -> anyhow::Result<String>,
) -> anyhow::Result<String> {
    let before = site.container(application, service)?.id;
    let output = act()?;
    ensure!(site.container(application, service)?.id == before, "{service} has restarted");
    Ok(output)
}

fn move_volume(site: &Site, application: &Application, volume: &str) -> anyhow::Result<String> {
    let volume = format!("{}_{volume}", application.name);
    let user = || site.find_container(&format!("volume={volume}")).map(|it| it.engine.socket());
    let before = user()?;
    let output = site.weft(&["volume", "move", &volume])?;
    let has_moved = || user().is_ok_and(|now| now != before).then_some(());
    poll::until(RECOVERY_TIMEOUT, has_moved).context("its container is on no other node")?;
    Ok(output)
}

/// Opens a way around the tunnel, which also shows that `check.sh` sees leaks. Only Weft can close it.
fn kill_without_firewall(client: &Client, owner: &str) -> anyhow::Result<String> {
    let container = client.site.container(client.application, owner)?;
    container.engine.run(&["exec", &container.id, "sh", "/etc/openvpn/leak.sh"])?;
    let last_leak = || {
        let seconds = client.ask("last-leak").ok()?.trim().parse().ok()?;
        Some(Timestamp::default().after(Duration::try_from_secs_f64(seconds).ok()?))
    };
    poll::until(RECOVERY_TIMEOUT, last_leak).context("no request goes around the tunnel")?;
    container.kill()?;
    let killed = SystemClock.timestamp();
    // The joiner that sends them ignores the signal to stop, for its grace period of 3 s.
    thread::sleep(5 * MAX_LEAK);
    let leak = last_leak().context("the log is gone")?.since(killed);
    ensure!(leak <= MAX_LEAK, "a request arrived {leak:.1?} after the kill");
    client.ask("forget")?;
    Ok(format!("the last request arrived {leak:.2?} after the kill"))
}

//! Kills and restarts daemons of the demo.

use std::time::Duration;

use crate::demo::error::DemoError;
use crate::error::RigError;
use crate::host::Host;
use crate::layout::Layout;
use crate::rig::Rig;
use crate::{contract, poll};

/// Timeout for the managers to notice a restarted daemon.
const READY_TIMEOUT: Duration = Duration::from_secs(10);

/// Alias for the current leader.
const LEADER: &str = "leader";

/// Kills the daemon of a node (`n2`, or `leader`); its tasks keep running. Returns the node's name.
///
/// # Errors
/// [`DemoError::NotUp`], [`DemoError::NoTarget`], or it does not exit.
pub fn kill(layout: &Layout, node: &str) -> Result<String, DemoError> {
    let host = find(hosts(layout)?, node)?;
    host.kill_daemon()?;
    Ok(host.name().to_owned())
}

/// Restarts the daemon of a node, and waits until it responds and the node is ready. Without a
/// leader no node is listed as ready, which is not an error.
///
/// # Errors
/// [`DemoError::NotUp`], [`DemoError::NoTarget`], or it does not start.
pub fn start(layout: &Layout, node: &str) -> Result<String, DemoError> {
    let hosts = hosts(layout)?;
    let host = find(hosts.clone(), node)?;
    host.start_daemon()?;
    host.wait_ready(super::up::DAEMON)?;
    let is_ready = |manager: &Host| {
        let nodes = manager.weft_json(&contract::node_ls());
        nodes.is_ok_and(|nodes| contract::has_ready_node(&nodes, host.name()))
    };
    poll::until(READY_TIMEOUT, || hosts.iter().any(is_ready).then_some(()));
    Ok(host.name().to_owned())
}

fn hosts(layout: &Layout) -> Result<Vec<Host>, DemoError> {
    match Rig::open(&layout.run) {
        Err(RigError::NotThere { .. }) => Err(DemoError::NotUp),
        opened => Ok(opened?.hosts()),
    }
}

fn find(hosts: Vec<Host>, node: &str) -> Result<Host, DemoError> {
    let name = match node {
        LEADER => hosts
            .iter()
            .find_map(|host| contract::leader(&host.weft_json(&contract::node_ls()).ok()?)),
        name => Some(name.to_owned()),
    };
    let wanted = |host: &Host| Some(host.name()) == name.as_deref();
    hosts.into_iter().find(wanted).ok_or_else(|| DemoError::NoTarget { name: node.to_owned() })
}

//! Reports the status of the demo.

use std::fmt;
use std::net::Ipv4Addr;

use crate::daemon::DaemonState;
use crate::demo::error::DemoError;
use crate::demo::{probe, stack};
use crate::error::RigError;
use crate::layout::Layout;
use crate::rig::Rig;
use weft_proto::error_chain::error_chain;

/// Status of a node, as seen from outside the cluster.
#[derive(Debug, Clone)]
pub struct NodeStatus {
    /// Host name.
    pub node: String,
    /// Address.
    pub addr: Ipv4Addr,
    /// State of the daemon.
    pub daemon: DaemonState,
    /// Whether nginx and whoami respond on this node.
    pub answers: [bool; 2],
}

/// Status of the demo. `Display` is the text to print.
#[derive(Debug, Clone)]
pub struct Status {
    /// Nodes.
    pub nodes: Vec<NodeStatus>,
    /// Nodes and services as listed by the first manager that responds, or the error.
    pub cluster: Result<String, String>,
}

/// Collects the status of the demo.
///
/// # Errors
/// [`DemoError::NotUp`] when there is none.
pub fn status(layout: &Layout) -> Result<Status, DemoError> {
    let rig = match Rig::open(&layout.run) {
        Err(RigError::NotThere { .. }) => return Err(DemoError::NotUp),
        opened => opened?,
    };
    let hosts = rig.hosts();
    let check = |host: &crate::Host| NodeStatus {
        node: host.name().to_owned(),
        addr: host.addr(),
        daemon: host.daemon(),
        answers: [stack::WEB, stack::WHOAMI].map(|port| probe::answers(host.addr(), port)),
    };
    let mut cluster = Err("no daemon is running".to_owned());
    let running = |host: &&crate::Host| matches!(host.daemon(), DaemonState::Running(_));
    for host in hosts.iter().filter(running) {
        let tables = host
            .weft_ok(&["node", "ls"])
            .and_then(|nodes| Ok(format!("{nodes}\n{}", host.weft_ok(&["service", "ls"])?)));
        cluster = tables.map_err(|error| error_chain(&error));
        if cluster.is_ok() {
            break;
        }
    }
    Ok(Status { nodes: hosts.iter().map(check).collect(), cluster })
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (web, whoami) = (stack::WEB, stack::WHOAMI);
        writeln!(f, "NODE  ADDRESS      PORT {web}  PORT {whoami}  DAEMON")?;
        for line in &self.nodes {
            let [web, whoami] = line.answers.map(|ok| if ok { "ok" } else { "no reply" });
            let daemon = match &line.daemon {
                DaemonState::Absent => "stopped".to_owned(),
                DaemonState::Running(id) => format!("running (PID {})", id.pid),
                DaemonState::Exited(how) => format!("exited: {how}"),
            };
            let (node, addr) = (&line.node, line.addr.to_string());
            writeln!(f, "{node:<5} {addr:<12} {web:<10} {whoami:<10} {daemon}")?;
        }
        match &self.cluster {
            Ok(tables) => write!(f, "\n{}", tables.trim_end()),
            Err(why) => write!(f, "\nNo manager reachable: {why}"),
        }
    }
}

//! Tracks port-forwarding tickets. A ticket permits connections while its stream is open.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use weft_proto::TaskId;

/// The open port forwards of this manager. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Tickets(Arc<Mutex<BTreeMap<String, Forwarding>>>);

#[derive(Debug)]
struct Forwarding {
    target: String,
    ports: Vec<u16>,
    ended: CancellationToken,
    /// Tasks that are in the audit log already.
    recorded: BTreeSet<TaskId>,
}

/// The ticket of an open port forward. Dropping it closes its connections.
#[derive(Debug)]
pub struct Ticket {
    tickets: Tickets,
    id: String,
}

/// Why a connection is not permitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("port {0} is not forwarded any more: start weft forward again")]
pub struct BadTicket(pub u16);

impl Tickets {
    /// Issues a ticket with this unguessable number.
    pub fn issue(&self, number: u128, target: &str, ports: Vec<u16>, task: TaskId) -> Ticket {
        let id = format!("{number:032x}");
        let forwarding = Forwarding {
            target: target.to_owned(),
            ports,
            ended: CancellationToken::new(),
            recorded: BTreeSet::from([task]),
        };
        self.0.lock().insert(id.clone(), forwarding);
        let tickets = self.clone();
        Ticket { tickets, id }
    }

    /// Returns the target of a port forward, and a token that is cancelled when it closes.
    ///
    /// # Errors
    /// The forward is closed, or does not include this port.
    pub fn check(&self, id: &str, port: u16) -> Result<(String, CancellationToken), BadTicket> {
        let open = self.0.lock();
        let known =
            open.get(id).filter(|known| known.ports.contains(&port)).ok_or(BadTicket(port))?;
        Ok((known.target.clone(), known.ended.clone()))
    }

    /// Returns true if the audit log already records this forward for the task.
    pub fn is_recorded(&self, id: &str, task: TaskId) -> bool {
        let open = self.0.lock();
        open.get(id).is_some_and(|known| known.recorded.contains(&task))
    }

    /// Marks the forward as recorded in the audit log for the task.
    pub fn recorded(&self, id: &str, task: TaskId) {
        if let Some(known) = self.0.lock().get_mut(id) {
            known.recorded.insert(task);
        }
    }
}

impl Ticket {
    /// Returns the ticket ID to send to the client.
    pub fn id(&self) -> &str {
        &self.id
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if let Some(known) = self.tickets.0.lock().remove(&self.id) {
            known.ended.cancel();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_is_for_its_ports_and_ends_with_its_stream() {
        let tickets = Tickets::default();
        let [first, second] = [1, 2].map(TaskId::from_entropy);
        let ticket = tickets.issue(7, "db", vec![5432], first);
        let (target, ended) = tickets.check(ticket.id(), 5432).unwrap();
        assert_eq!(target, "db");
        assert_eq!(tickets.check(ticket.id(), 22).err(), Some(BadTicket(22)));
        assert_eq!(tickets.check("7", 5432).err(), Some(BadTicket(5432)));
        assert!(tickets.is_recorded(ticket.id(), first));
        assert!(!tickets.is_recorded(ticket.id(), second));
        tickets.recorded(ticket.id(), second);
        assert!(tickets.is_recorded(ticket.id(), second));
        let id = ticket.id().to_owned();
        drop(ticket);
        assert!(ended.is_cancelled());
        assert!(tickets.check(&id, 5432).is_err());
    }
}

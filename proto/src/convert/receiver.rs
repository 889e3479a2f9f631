//! Converts the receivers of notifications.

use crate::convert::{ConvertError, field};
use crate::object::{DeliveryFailure, Notification, Receiver};
use crate::time::Timestamp;
use crate::wire;
use std::time::Duration;

impl From<&Receiver> for wire::Receiver {
    fn from(receiver: &Receiver) -> Self {
        let open = receiver.open.iter();
        wire::Receiver {
            name: receiver.name.to_string(),
            format: receiver.format.to_string(),
            stack: field::shown_or_empty(receiver.stack.as_ref()),
            heartbeat_ms: receiver.heartbeat.map_or(0, field::millis),
            delay_ms: field::millis(receiver.delay),
            open: open
                .map(|(key, title)| wire::OpenProblem { key: key.clone(), title: title.clone() })
                .collect(),
            outbox: receiver.outbox.iter().map(wire_notification).collect(),
            failure: receiver.failure.as_ref().map(|failure| wire::DeliveryFailure {
                since_ms: failure.since.as_millis(),
                error: failure.error.clone(),
            }),
        }
    }
}

pub(super) fn read(wire: wire::Receiver) -> Result<Receiver, ConvertError> {
    Ok(Receiver {
        name: field::parse("name", &wire.name)?,
        format: field::parse("format", &wire.format)?,
        stack: field::optional("stack", &wire.stack, field::parse)?,
        heartbeat: (wire.heartbeat_ms > 0).then(|| Duration::from_millis(wire.heartbeat_ms)),
        delay: Duration::from_millis(wire.delay_ms),
        open: wire.open.into_iter().map(|problem| (problem.key, problem.title)).collect(),
        outbox: field::list("outbox", wire.outbox, read_notification)?,
        failure: wire.failure.map(|failure| DeliveryFailure {
            since: Timestamp::from_millis(failure.since_ms),
            error: failure.error,
        }),
    })
}

fn wire_notification(message: &Notification) -> wire::Notification {
    wire::Notification {
        id: message.id.clone(),
        status: message.status.to_string(),
        key: message.key.clone(),
        title: message.title.clone(),
        text: message.text.clone(),
        at_ms: message.at.as_millis(),
    }
}

fn read_notification(wire: wire::Notification) -> Result<Notification, ConvertError> {
    Ok(Notification {
        id: wire.id,
        status: field::parse("status", &wire.status)?,
        key: wire.key,
        title: wire.title,
        text: wire.text,
        at: Timestamp::from_millis(wire.at_ms),
    })
}

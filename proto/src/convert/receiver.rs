//! Converts the receivers of notifications.

use crate::convert::{ConvertError, field};
use crate::object::{DeliveryFailure, Notification, OpenProblem, Receiver, ReceiverOptions};
use crate::problem::Effect;
use crate::time::Timestamp;
use crate::wire;
use std::time::Duration;

impl From<&Receiver> for wire::Receiver {
    fn from(receiver: &Receiver) -> Self {
        let options = &receiver.options;
        wire::Receiver {
            name: receiver.name.to_string(),
            format: receiver.format.to_string(),
            stack: field::shown_or_empty(receiver.stack.as_ref()),
            heartbeat_ms: receiver.heartbeat.map_or(0, field::millis),
            delay_ms: field::millis(receiver.delay),
            options: (*options != ReceiverOptions::default()).then(|| wire_options(options)),
            open: receiver.open.iter().map(|(key, open)| wire_open(key, open)).collect(),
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
        options: read_options(wire.options.unwrap_or_default()),
        open: field::list("open", wire.open, read_open)?.into_iter().collect(),
        outbox: field::list("outbox", wire.outbox, read_notification)?,
        failure: wire.failure.map(|failure| DeliveryFailure {
            since: Timestamp::from_millis(failure.since_ms),
            error: failure.error,
        }),
    })
}

fn wire_options(options: &ReceiverOptions) -> wire::ReceiverOptions {
    wire::ReceiverOptions {
        remind_ms: options.remind.map_or(0, field::millis),
        logs: options.logs,
        get: options.get,
        headers: options.headers.clone(),
        from: options.from.clone().unwrap_or_default(),
        to: options.to.clone(),
    }
}

fn read_options(wire: wire::ReceiverOptions) -> ReceiverOptions {
    ReceiverOptions {
        remind: (wire.remind_ms > 0).then(|| Duration::from_millis(wire.remind_ms)),
        logs: wire.logs,
        get: wire.get,
        headers: wire.headers,
        from: Some(wire.from).filter(|from| !from.is_empty()),
        to: wire.to,
    }
}

fn wire_open(key: &str, open: &OpenProblem) -> wire::OpenProblem {
    wire::OpenProblem {
        key: key.to_owned(),
        title: open.title.clone(),
        severity: field::shown_or_empty(open.severity),
        told_at_ms: open.told_at.map(Timestamp::as_millis),
        effects: open
            .effects
            .as_ref()
            .map(|it| wire::Effects { all: it.iter().map(Effect::to_wire).collect() }),
    }
}

fn read_open(wire: wire::OpenProblem) -> Result<(String, OpenProblem), ConvertError> {
    let severity = field::optional("severity", &wire.severity, field::parse)?;
    let told_at = wire.told_at_ms.map(Timestamp::from_millis);
    let effects = wire.effects.map(|it| it.all.iter().filter_map(Effect::from_wire).collect());
    Ok((wire.key, OpenProblem { title: wire.title, severity, told_at, effects }))
}

fn wire_notification(message: &Notification) -> wire::Notification {
    wire::Notification {
        id: message.id.clone(),
        status: message.status.to_string(),
        key: message.key.clone(),
        title: message.title.clone(),
        text: message.text.clone(),
        at_ms: message.at.as_millis(),
        severity: field::shown_or_empty(message.severity),
        reminder: message.is_reminder,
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
        severity: field::optional("severity", &wire.severity, field::parse)?,
        is_reminder: wire.reminder,
    })
}

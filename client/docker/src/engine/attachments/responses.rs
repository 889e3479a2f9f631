//! Shows overlay networks in place of their stand-ins.

use super::Node;
use super::stand_in::is_stand_in;
use crate::body::Json;
use crate::engine::engine_api::{edit_response, text};
use crate::error::Result;
use crate::objects::network_json;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use weft_proto::attachment::{Attachment, Interface};

/// Removes stand-ins from a list of networks.
pub(super) async fn without_stand_ins(response: Response) -> Result<Response> {
    let edit = |list: &mut Value| {
        list.as_array_mut().map(|networks| networks.retain(|network| !is_stand_in(network)))
    };
    Ok(edit_response(response, edit).await?.0)
}

impl Node {
    /// Adds the addresses on overlay networks to a container, or to a list of them.
    pub(super) async fn show_containers(&self, response: Response) -> Result<Response> {
        let attachments = self.shared.attacher.list();
        if attachments.is_empty() {
            return Ok(response);
        }
        let edit = |body: &mut Value| match body.as_array_mut() {
            Some(list) => list.iter_mut().for_each(|one| show_interfaces(one, &attachments)),
            None => show_interfaces(body, &attachments),
        };
        Ok(edit_response(response, edit).await?.0)
    }

    /// Inspects a network, with the containers of this node that are on it. Workers can inspect
    /// attachable networks too: Compose checks that an external network exists.
    pub(super) async fn show_network(
        &self,
        target: &str,
        request: Request,
        next: Next,
    ) -> Result<Response> {
        let local_only = request.uri().query().is_some_and(|query| query.contains("scope=local"));
        let attachments = self.shared.attacher.list();
        let edit = |network: &mut Value| {
            show_members(network, &attachments);
            is_stand_in(network).then(|| text(&network["Name"]).to_owned())
        };
        let (response, stand_in) = edit_response(next.run(request).await, edit).await?;
        let stand_in = stand_in.flatten();
        if local_only || (stand_in.is_none() && response.status() != StatusCode::NOT_FOUND) {
            return Ok(response);
        }
        match self.shared.attacher.find_network(stand_in.as_deref().unwrap_or(target)).await {
            Ok(network) => {
                let mut network = network_json(network);
                show_members(&mut network, &attachments);
                Ok(Json(network).into_response())
            }
            Err(status) if stand_in.is_some() => Err(status.into()),
            Err(_) => Ok(response),
        }
    }
}

fn show_interfaces(container: &mut Value, attachments: &[Attachment]) {
    let Some(attachment) = attachments.iter().find(|found| container["Id"] == found.container.id)
    else {
        return;
    };
    for (name, interface) in &attachment.interfaces {
        let endpoint = container.pointer_mut(&format!("/NetworkSettings/Networks/{name}"));
        let Some(endpoint) = endpoint.and_then(Value::as_object_mut) else {
            continue;
        };
        let [v4, v6] = [false, true].map(|v6| {
            let found = interface.addresses.iter().find(|net| net.addr().is_ipv6() == v6);
            found.map(|net| (net.addr().to_string(), net.prefix_len())).unwrap_or_default()
        });
        let fields = [
            ("NetworkID", json!(interface.network)),
            ("MacAddress", json!(interface.mac)),
            ("IPAddress", json!(v4.0)),
            ("IPPrefixLen", json!(v4.1)),
            ("Gateway", json!("")),
            ("GlobalIPv6Address", json!(v6.0)),
            ("GlobalIPv6PrefixLen", json!(v6.1)),
        ];
        endpoint.extend(fields.map(|(key, value)| (key.to_owned(), value)));
    }
}

fn show_members(network: &mut Value, attachments: &[Attachment]) {
    let id = text(&network["Id"]).to_owned();
    let Some(members) = network.get_mut("Containers").and_then(Value::as_object_mut) else {
        return;
    };
    for attachment in attachments {
        let mut interfaces = attachment.interfaces.values();
        if let Some(interface) = interfaces.find(|found| found.network.as_str() == id) {
            members.insert(attachment.container.id.clone(), member(attachment, interface));
        }
    }
}

fn member(attachment: &Attachment, interface: &Interface) -> Value {
    let [v4, v6] = [false, true].map(|v6| {
        let found = interface.addresses.iter().find(|net| net.addr().is_ipv6() == v6);
        found.map(ToString::to_string).unwrap_or_default()
    });
    json!({
        "Name": attachment.container.name, "EndpointID": attachment.task,
        "MacAddress": interface.mac, "IPv4Address": v4, "IPv6Address": v6,
    })
}

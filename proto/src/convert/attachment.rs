//! Converts attachments of standalone containers.

use crate::attachment::{AttachmentSpec, MAX_ALIASES, MAX_NETWORKS, StandaloneContainer};
use crate::convert::{ConvertError, field, try_from_wire};
use crate::name::DnsName;
use crate::wire;

/// Digits in the ID of a container.
const ID_LEN: usize = 64;
/// Maximum length of a container's name in bytes. Docker has no limit; this is that of DNS.
const NAME_MAX: usize = 253;

impl From<&StandaloneContainer> for wire::StandaloneContainer {
    fn from(container: &StandaloneContainer) -> Self {
        wire::StandaloneContainer { id: container.id.clone(), name: container.name.clone() }
    }
}

pub(super) fn read_container(
    wire: wire::StandaloneContainer,
) -> Result<StandaloneContainer, ConvertError> {
    let wire::StandaloneContainer { id, name } = wire;
    if id.len() != ID_LEN || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(ConvertError::at("id", format!("expected {ID_LEN} hexadecimal digits")));
    }
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte);
    if !(1..=NAME_MAX).contains(&name.len()) || !name.bytes().all(allowed) {
        let expected = format!("expected 1 to {NAME_MAX} letters, digits, '_', '.' and '-'");
        return Err(ConvertError::at("name", expected));
    }
    Ok(StandaloneContainer { id, name })
}

/// Leaves the ID of the task empty.
impl From<&AttachmentSpec> for wire::AttachRequest {
    fn from(spec: &AttachmentSpec) -> Self {
        let networks = spec.networks.iter().map(|(name, aliases)| wire::ContainerNetwork {
            name: name.to_string(),
            aliases: aliases.iter().map(DnsName::to_string).collect(),
        });
        wire::AttachRequest {
            task_id: String::new(),
            container: Some((&spec.container).into()),
            hostname: field::shown_or_empty(spec.hostname.as_ref()),
            networks: networks.collect(),
        }
    }
}

fn read(wire: wire::AttachRequest) -> Result<AttachmentSpec, ConvertError> {
    let container = field::required("container", wire.container)?;
    let count = wire.networks.len();
    if !(1..=MAX_NETWORKS).contains(&count) {
        let expected = format!("expected 1 to {MAX_NETWORKS} overlay networks, found {count}");
        return Err(ConvertError::at("networks", expected));
    }
    let networks = field::list("networks", wire.networks, |network| {
        let count = network.aliases.len();
        if count > MAX_ALIASES {
            let expected = format!("expected at most {MAX_ALIASES} aliases, found {count}");
            return Err(ConvertError::at("aliases", expected));
        }
        let aliases = field::list("aliases", network.aliases, |alias| field::parse("", &alias))?;
        Ok((field::parse("name", &network.name)?, aliases.into_iter().collect()))
    })?;
    Ok(AttachmentSpec {
        container: read_container(container).map_err(|error| error.within("container"))?,
        hostname: field::optional("hostname", &wire.hostname, field::parse)?,
        networks: networks.into_iter().collect(),
    })
}

try_from_wire!(AttachRequest => AttachmentSpec, read, "attachment");

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::attachment_spec;

    #[test]
    fn a_request_round_trips_and_is_bounded() {
        let spec = attachment_spec(1, &["net1"]);
        let request = wire::AttachRequest::from(&spec);
        assert_eq!(AttachmentSpec::try_from(request.clone()).unwrap(), spec);
        let refused = |change: fn(&mut wire::AttachRequest)| {
            let mut request = request.clone();
            change(&mut request);
            AttachmentSpec::try_from(request).unwrap_err().to_string()
        };
        assert!(refused(|r| r.networks.clear()).contains("1 to 32 overlay networks"));
        assert!(refused(|r| r.networks[0].aliases = vec!["a".into(); 33]).contains("at most 32"));
        assert!(refused(|r| r.container.as_mut().unwrap().id.clear()).contains("hexadecimal"));
        assert!(refused(|r| r.container.as_mut().unwrap().name.push('\x1b')).contains("letters"));
    }
}

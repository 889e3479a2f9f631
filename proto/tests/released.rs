//! Clients of a released gRPC protocol still work: nothing in it was removed, renumbered or given
//! another type.

use prost::Message;
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Returns one line for each service, method, message, field and enum value.
fn definitions(set: &FileDescriptorSet) -> BTreeSet<String> {
    let mut definitions = BTreeSet::new();
    for file in &set.file {
        let package = file.package();
        for service in &file.service {
            let name = format!("{package}.{}", service.name());
            definitions.insert(format!("service {name}"));
            for method in &service.method {
                let stream = |streams: bool| if streams { "stream " } else { "" };
                definitions.insert(format!(
                    "rpc {name}/{}({}{}) returns ({}{})",
                    method.name(),
                    stream(method.client_streaming()),
                    method.input_type(),
                    stream(method.server_streaming()),
                    method.output_type(),
                ));
            }
        }
        for message in &file.message_type {
            add_message(&mut definitions, package, message);
        }
        for kind in &file.enum_type {
            add_enum(&mut definitions, package, kind);
        }
    }
    definitions
}

fn add_message(definitions: &mut BTreeSet<String>, scope: &str, message: &DescriptorProto) {
    let name = format!("{scope}.{}", message.name());
    definitions.insert(format!("message {name}"));
    for field in &message.field {
        let oneof = field
            .oneof_index
            .filter(|_| !field.proto3_optional())
            .and_then(|index| message.oneof_decl.get(usize::try_from(index).ok()?));
        definitions.insert(format!(
            "field {name}.{} = {} {:?} {:?} {} {}",
            field.name(),
            field.number(),
            field.label(),
            field.r#type(),
            field.type_name(),
            oneof.map_or("", |oneof| oneof.name()),
        ));
    }
    for nested in &message.nested_type {
        add_message(definitions, &name, nested);
    }
    for kind in &message.enum_type {
        add_enum(definitions, &name, kind);
    }
}

fn add_enum(definitions: &mut BTreeSet<String>, scope: &str, kind: &EnumDescriptorProto) {
    let name = format!("{scope}.{}", kind.name());
    for value in &kind.value {
        definitions.insert(format!("enum {name}.{} = {}", value.name(), value.number()));
    }
}

#[test]
fn every_released_call_message_and_field_is_unchanged() {
    let today = definitions(&FileDescriptorSet::decode(weft_proto::wire::DESCRIPTORS).unwrap());
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released");
    let mut seen = 0;
    for release in fs::read_dir(releases).unwrap() {
        let file = release.unwrap().path().join("protocol.fds");
        let Ok(bytes) = fs::read(&file) else {
            continue;
        };
        let released = definitions(&FileDescriptorSet::decode(&*bytes).unwrap());
        let missing: Vec<_> = released.difference(&today).cloned().collect();
        assert!(missing.is_empty(), "{}:\n{}", file.display(), missing.join("\n"));
        seen += released.len();
    }
    assert!(seen > 0, "no release is stored");
}

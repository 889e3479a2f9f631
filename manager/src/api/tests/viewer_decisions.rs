//! Fails if an RPC or a field is added without a decision on what viewers get of it. The rule is in
//! `manager/commands/src/viewers/`.

use crate::api::server::FOR_VIEWERS;
use crate::auth::authz::{Caller, authorize};
use prost::Message;
use prost_types::field_descriptor_proto::Type;
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet};
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::object::UserRole;
use weft_proto::wire;

/// RPCs that do not pass the rule: the output of tasks, and those about the caller's own session.
const UNFILTERED: [&str; 4] = ["service_logs", "renew_user", "check_session", "sign_out"];

/// The fields through which a response to a viewer leads to a spec. The rule follows or clears each.
const LEAD_TO_SPECS: &str = "
    ListServicesResponse: services
    ServiceListing: service in_use
    ServiceInUse: earlier_programs
    EarlierProgram: spec
    Service: spec previous docker
    DockerRequest: replaced
    ServiceSpec: task
    ListTasksResponse: tasks specs
    Task: spec
    ListVolumesResponse: volumes
    VolumeListing: volume
    Volume: spec
    WatchEvent: snapshot change
    WatchSnapshot: objects
    WatchChange: steps
    WatchStep: put before
    Object: service task volume release
    StackRelease: services undo
    ReleaseStep: spec before";

/// The texts of services and volumes that the rule hides, wholly or in part.
const HIDDEN_TEXTS: &str = "
    ContainerOptions: labels
    DockerJson: spec previous
    HealthCheck: command
    LogDriver: options
    Mount: driver_options labels
    RegistryCredentials: username password identity_token helper
    Service: dump_authors
    ServiceSpec: labels
    TaskSpec: command env template_labels
    VolumeSpec: options labels
    Words: words";

/// Those that are no place for a credential.
const SHOWN_TEXTS: &str = "
    ContainerOptions: groups cap_add cap_drop security_opt sysctls
    Device: source target permissions
    DnsOptions: servers search options
    ExtraHost: name addr
    FileReference: material_id name target
    FollowedTag: digest error
    GenericResource: name
    GpuRequest: driver ids
    Image: reference digest processors stored_id
    LogDriver: name
    Mount: source target propagation driver subpath
    NetworkAttachment: network_id aliases address
    NetworkOwner: service
    Port: address
    RunRecord: reason task_ids
    Service: id
    ServiceSpec: name schedule prefer
    SpreadPreference: key
    TaskSpec: working_dir user hostname constraints stop_signal
    Ulimit: name
    UpdateStatus: message
    VirtualIp: network_id addr
    Volume: id slot dump_author
    VolumeCopy: node_id
    VolumeSlots: service_id
    VolumeSpec: name driver";

/// Reads such a table as `Message.field`.
fn listed(table: &str) -> BTreeSet<String> {
    let rows = table.lines().filter_map(|row| row.trim().split_once(": "));
    rows.flat_map(|(message, fields)| fields.split(' ').map(move |it| format!("{message}.{it}")))
        .collect()
}

fn descriptors() -> FileDescriptorSet {
    FileDescriptorSet::decode(wire::DESCRIPTORS).unwrap()
}

fn short(name: &str) -> &str {
    name.trim_start_matches(".weft.v1.")
}

/// The fields of all messages, by the name of the message.
struct Messages(BTreeMap<String, Vec<FieldDescriptorProto>>);

impl Messages {
    fn read() -> Self {
        let mut all = Messages(BTreeMap::new());
        for message in descriptors().file.iter().flat_map(|file| &file.message_type) {
            all.add("", message);
        }
        all
    }

    fn add(&mut self, prefix: &str, message: &DescriptorProto) {
        let name = format!("{prefix}{}", message.name());
        for nested in &message.nested_type {
            self.add(&format!("{name}."), nested);
        }
        self.0.insert(name, message.field.clone());
    }

    /// Returns these messages, and all that they contain.
    fn within(&self, roots: &[&str]) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        let mut open: Vec<&str> = roots.to_vec();
        while let Some(name) = open.pop() {
            if let Some(fields) = self.0.get(name)
                && found.insert(name.to_owned())
            {
                open.extend(fields.iter().map(|field| short(field.type_name())));
            }
        }
        found
    }

    fn fields(
        &self,
        roots: &[&str],
        is_wanted: impl Fn(&FieldDescriptorProto) -> bool,
    ) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        for message in self.within(roots).iter().filter(|it| *it != "Label") {
            let wanted = self.0[message].iter().filter(|field| is_wanted(field));
            found.extend(wanted.map(|field| format!("{message}.{}", field.name())));
        }
        found
    }
}

/// Returns the responses of the RPCs that viewers may call, by the lowercase name of the RPC.
fn open_to_viewers() -> BTreeMap<String, String> {
    let mut open = BTreeMap::new();
    for service in descriptors().file.iter().flat_map(|file| &file.service) {
        for method in &service.method {
            let path = format!("/weft.v1.{}/{}", service.name(), method.name());
            if authorize(&path, Caller::User(UserRole::Viewer)).is_ok() {
                open.insert(method.name().to_lowercase(), short(method.output_type()).to_owned());
            }
        }
    }
    open
}

#[track_caller]
fn assert_decided(found: &BTreeSet<String>, decided: &BTreeSet<String>) {
    let differing: Vec<_> = found.symmetric_difference(decided).collect();
    assert!(differing.is_empty(), "decide what viewers get of {differing:?}");
}

#[test]
fn every_rpc_that_viewers_may_call_passes_the_rule_for_them() {
    let decided: BTreeSet<String> =
        FOR_VIEWERS.iter().chain(&UNFILTERED).map(|name| name.replace('_', "")).collect();
    assert_decided(&open_to_viewers().into_keys().collect(), &decided);
}

#[test]
fn the_rule_for_viewers_knows_every_way_from_a_response_to_a_spec() {
    let (messages, open) = (Messages::read(), open_to_viewers());
    let responses: Vec<&str> = open.values().map(String::as_str).collect();
    let found = messages.fields(&responses, |field| {
        let inside = messages.within(&[short(field.type_name())]);
        inside.contains("TaskSpec") || inside.contains("VolumeSpec")
    });
    assert_decided(&found, &listed(LEAD_TO_SPECS));
}

#[test]
fn every_text_of_a_service_or_volume_is_either_hidden_from_viewers_or_shown() {
    let found = Messages::read().fields(&["Service", "Volume"], |field| {
        matches!(field.r#type(), Type::String | Type::Bytes) || short(field.type_name()) == "Label"
    });
    assert_decided(&found, &(&listed(HIDDEN_TEXTS) | &listed(SHOWN_TEXTS)));
}

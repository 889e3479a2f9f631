//! Rewrites the JSON of a service's spec as Swarm mode does when it stores and returns it: with Go's
//! field names, without most empty values, and with the few defaults that it fills in.

use serde_json::{Map, Value};

type Fields = &'static [(&'static str, Field)];

/// How a field is returned.
#[derive(Clone, Copy)]
enum Field {
    /// Unless it is empty: Go's `omitempty`.
    NonEmpty,
    /// If it was sent: a pointer.
    Optional,
    /// Always. This JSON stands in if it is absent.
    Always(&'static str),
    /// Always, and in lower case. This name stands in if it is empty.
    Enum(&'static str),
    /// If it was sent, with these fields.
    Object(Fields),
    /// With these fields, unless none is left.
    NonEmptyObject(Fields),
    /// Unless it is empty, with these fields in each item.
    List(Fields),
}

use Field::{Always, Enum, List, NonEmpty, NonEmptyObject, Object, Optional};

/// A setting that is off or empty unless it is set. Swarm omits its `false`, `0` or `""`, so Ansible
/// reports a change on every run of a playbook that states it. Weft has always returned it.
const SETTING: Field = Optional;
const TEXT: Field = Always("\"\"");
const NUMBER: Field = Always("0");

/// `Mode` is left to the caller, since its defaults depend on each other.
const SERVICE: Fields = &[
    ("Name", NonEmpty),
    ("Labels", Always("{}")),
    ("TaskTemplate", Object(TASK)),
    ("Mode", Optional),
    ("UpdateConfig", Object(UPDATE)),
    ("RollbackConfig", Object(UPDATE)),
    ("Networks", List(NETWORK)),
    ("EndpointSpec", Object(&[("Mode", Enum("vip")), ("Ports", List(PORT))])),
];

const TASK: Fields = &[
    ("ContainerSpec", Object(CONTAINER)),
    ("Resources", Object(&[("Limits", Object(LIMITS)), ("Reservations", Object(RESERVATIONS))])),
    ("RestartPolicy", Object(RESTART)),
    ("Placement", Object(PLACEMENT)),
    ("Networks", List(NETWORK)),
    ("LogDriver", Object(DRIVER)),
    ("ForceUpdate", NUMBER),
    ("Runtime", Enum("container")),
];

const CONTAINER: Fields = &[
    ("Image", NonEmpty),
    ("Labels", NonEmpty),
    ("Command", NonEmpty),
    ("Args", NonEmpty),
    ("Hostname", SETTING),
    ("Env", NonEmpty),
    ("Dir", SETTING),
    ("User", SETTING),
    ("Groups", NonEmpty),
    ("Privileges", Object(PRIVILEGES)),
    ("Init", Optional),
    ("StopSignal", SETTING),
    ("TTY", SETTING),
    ("OpenStdin", SETTING),
    ("ReadOnly", SETTING),
    ("Mounts", List(MOUNT)),
    ("StopGracePeriod", Optional),
    ("Healthcheck", Object(HEALTH)),
    ("Hosts", NonEmpty),
    (
        "DNSConfig",
        Object(&[("Nameservers", NonEmpty), ("Search", NonEmpty), ("Options", NonEmpty)]),
    ),
    ("Secrets", List(&[("File", Object(FILE)), ("SecretID", TEXT), ("SecretName", TEXT)])),
    ("Configs", List(&[("File", Object(FILE)), ("ConfigID", TEXT), ("ConfigName", TEXT)])),
    ("Isolation", Enum("default")),
    ("Sysctls", NonEmpty),
    ("CapabilityAdd", NonEmpty),
    ("CapabilityDrop", NonEmpty),
    ("Ulimits", List(&[("Name", TEXT), ("Hard", NUMBER), ("Soft", NUMBER)])),
    ("OomScoreAdj", SETTING),
];

const PRIVILEGES: Fields = &[
    ("SELinuxContext", Object(SELINUX)),
    ("Seccomp", Object(&[("Mode", NonEmpty), ("Profile", NonEmpty)])),
    ("AppArmor", Object(&[("Mode", NonEmpty)])),
    ("NoNewPrivileges", SETTING),
];

const SELINUX: Fields = &[
    ("Disable", Always("false")),
    ("User", TEXT),
    ("Role", TEXT),
    ("Type", TEXT),
    ("Level", TEXT),
];

const MOUNT: Fields = &[
    ("Type", Enum("volume")),
    ("Source", NonEmpty),
    ("Target", NonEmpty),
    ("ReadOnly", SETTING),
    ("BindOptions", NonEmptyObject(&[("Propagation", NonEmpty), ("CreateMountpoint", NonEmpty)])),
    ("VolumeOptions", Object(VOLUME)),
    ("TmpfsOptions", Object(&[("SizeBytes", NonEmpty), ("Mode", NonEmpty)])),
];

const VOLUME: Fields = &[
    ("NoCopy", SETTING),
    ("Labels", NonEmpty),
    ("Subpath", NonEmpty),
    ("DriverConfig", Object(DRIVER)),
];

const DRIVER: Fields = &[("Name", NonEmpty), ("Options", NonEmpty)];

const HEALTH: Fields = &[
    ("Test", NonEmpty),
    ("Interval", NonEmpty),
    ("Timeout", NonEmpty),
    ("StartPeriod", NonEmpty),
    ("StartInterval", NonEmpty),
    ("Retries", NonEmpty),
];

/// Weft gives a file without a mode the permissions 0444.
const FILE: Fields = &[("Name", TEXT), ("UID", TEXT), ("GID", TEXT), ("Mode", Always("292"))];

const LIMITS: Fields = &[("NanoCPUs", SETTING), ("MemoryBytes", SETTING), ("Pids", SETTING)];

const RESERVATIONS: Fields = &[
    ("NanoCPUs", SETTING),
    ("MemoryBytes", SETTING),
    ("GenericResources", List(&[("DiscreteResourceSpec", Object(DISCRETE))])),
];

const DISCRETE: Fields = &[("Kind", NonEmpty), ("Value", NonEmpty)];

const RESTART: Fields = &[
    ("Condition", Enum("any")),
    ("Delay", Optional),
    ("MaxAttempts", NUMBER),
    ("Window", Optional),
];

const PLACEMENT: Fields = &[
    ("Constraints", NonEmpty),
    ("Preferences", List(&[("Spread", Object(&[("SpreadDescriptor", TEXT)]))])),
    ("MaxReplicas", NonEmpty),
    ("Platforms", List(&[("Architecture", NonEmpty), ("OS", NonEmpty)])),
];

const NETWORK: Fields = &[("Target", NonEmpty), ("Aliases", NonEmpty)];

const UPDATE: Fields = &[
    ("Parallelism", NUMBER),
    ("Delay", SETTING),
    ("FailureAction", Enum("pause")),
    ("Monitor", NonEmpty),
    ("MaxFailureRatio", NUMBER),
    ("Order", Enum("stop-first")),
];

const PORT: Fields = &[
    ("Name", NonEmpty),
    ("Protocol", Enum("tcp")),
    ("TargetPort", NonEmpty),
    ("PublishedPort", NonEmpty),
    ("PublishMode", Enum("ingress")),
];

/// Rewrites a spec. The result has no field that Weft does not read, and none in two spellings.
pub(super) fn service_spec(sent: &Value) -> Value {
    object(sent, SERVICE)
}

fn object(sent: &Value, fields: Fields) -> Value {
    let rewritten = fields
        .iter()
        .filter_map(|(name, field)| Some(((*name).to_owned(), field.rewrite(find(sent, name))?)));
    Value::Object(rewritten.collect::<Map<_, _>>())
}

/// Finds a field as [`crate::loose_json`] does.
fn find<'a>(sent: &'a Value, name: &str) -> Option<&'a Value> {
    let sent = sent.as_object()?;
    let in_any_case = || sent.iter().rfind(|(key, _)| key.eq_ignore_ascii_case(name));
    sent.get(name).or_else(|| Some(in_any_case()?.1)).filter(|value| !value.is_null())
}

impl Field {
    fn rewrite(self, sent: Option<&Value>) -> Option<Value> {
        let non_empty = sent.filter(|value| !is_empty(value));
        match self {
            NonEmpty => non_empty.cloned(),
            Optional => sent.cloned(),
            Always(default) => sent.cloned().or_else(|| serde_json::from_str(default).ok()),
            Enum(default) => {
                Some(non_empty.and_then(Value::as_str).unwrap_or(default).to_lowercase().into())
            }
            Object(fields) => sent.map(|sent| object(sent, fields)),
            NonEmptyObject(fields) => Some(object(sent?, fields)).filter(|it| !is_empty(it)),
            List(fields) => {
                Some(non_empty?.as_array()?.iter().map(|item| object(item, fields)).collect())
            }
        }
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(on) => !on,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

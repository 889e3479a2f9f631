//! Reads `gpus` and `deploy.resources.reservations.devices`, which have the same entries.

use crate::field::{Field, Fields, amount};
use crate::yaml::Content;
use weft_proto::spec::ALL_GPUS;
use weft_proto::wire;

/// Name of NVIDIA's driver, and of its container runtime.
pub(crate) const NVIDIA: &str = "nvidia";

/// The variable by which that runtime chooses GPUs.
const VISIBLE_DEVICES: &str = "NVIDIA_VISIBLE_DEVICES=";

/// What a service asks for.
#[derive(Default)]
pub(crate) struct Devices {
    pub(crate) gpus: Option<wire::GpuRequest>,
    /// If `gpus` is from a reservation: the generic resource that would count them instead.
    pub(crate) gpus_as_generic: Option<wire::GenericResource>,
    /// Reservations of other kinds of devices, which are only counted.
    pub(crate) generic: Vec<wire::GenericResource>,
}

struct Entry {
    request: wire::GpuRequest,
    capabilities: Vec<String>,
    /// The count is 0, with which files switch the entry off.
    is_off: bool,
}

impl Devices {
    /// Reads the service's key `gpus`.
    pub(crate) fn read(fields: &mut Fields<'_>) -> Self {
        let mut devices = Self::default();
        let Some(field) = fields.get("gpus") else { return devices };
        if matches!(field.node.content, Content::Text { .. }) {
            devices.gpus = field.parse(|text| match text {
                ALL_GPUS => Ok(wire::GpuRequest::default()),
                _ => Err("expected all, or a list such as [{count: 1}]"),
            });
            return devices;
        }
        for item in field.items() {
            let entry = entry(item);
            if !entry.is_off {
                devices.request(item, entry.request);
            }
        }
        devices
    }

    /// Reads an entry of `reservations.devices`.
    pub(crate) fn reserve(&mut self, item: Field<'_>) {
        let Entry { request, capabilities, is_off } = entry(item);
        let ids = u64::try_from(request.ids.len()).unwrap_or_default();
        let count = u64::from(request.count).max(ids).max(1);
        let generic =
            capabilities.first().map(|name| wire::GenericResource { name: name.clone(), count });
        if is_off {
            return;
        }
        if request.driver == NVIDIA || capabilities.iter().any(|name| name == "gpu") {
            self.gpus_as_generic = generic;
            self.request(item, request);
        } else if let Some(generic) = generic {
            item.hint(format!(
                "this reserves the generic resource {}: advertise it on the nodes that have one, \
                 and pass the device to the service with devices",
                generic.name
            ));
            self.generic.push(generic);
        } else {
            item.hint("this has no capabilities and no effect: for a GPU, add capabilities: [gpu]");
        }
    }

    /// Reads `runtime: nvidia` as a request for the GPUs in the service's `environment`, or else for
    /// all, unless the service has a request already.
    pub(crate) fn read_runtime(&mut self, fields: &mut Fields<'_>, environment: &[String]) {
        let runtime = fields.get("runtime").and_then(|field| field.node.text());
        if runtime != Some(NVIDIA) || self.gpus.is_some() {
            return;
        }
        let visible = environment.iter().find_map(|entry| entry.strip_prefix(VISIBLE_DEVICES));
        let ids = match visible.map(str::trim) {
            None | Some(ALL_GPUS) => Vec::new(),
            Some("" | "void" | "none") => return,
            Some(list) => list.split(',').map(|id| id.trim().to_owned()).collect(),
        };
        self.gpus = Some(wire::GpuRequest { driver: NVIDIA.to_owned(), count: 0, ids });
    }

    fn request(&mut self, item: Field<'_>, request: wire::GpuRequest) {
        if self.gpus.as_ref().is_some_and(|first| *first != request) {
            item.reject(
                "a service has one request for GPUs: merge this with the other, or list the GPUs \
                 under devices, e.g. nvidia.com/gpu=0",
            );
        }
        self.gpus = Some(request);
    }
}

fn entry(item: Field<'_>) -> Entry {
    let mut fields = item.fields();
    let capabilities = fields.get("capabilities").map(Field::texts).unwrap_or_default();
    let count = fields
        .get("count")
        .filter(|field| !matches!(field.node.text(), Some(ALL_GPUS | "-1")))
        .and_then(|field| field.parse(amount::count));
    let ids = fields.get("device_ids").map(Field::texts).unwrap_or_default();
    // With Docker's driver `cdi`, the IDs name the vendor.
    let driver = fields.get("driver").and_then(Field::text).filter(|name| *name != "cdi");
    if let Some(field) = fields.get("options") {
        field.hint("options have no effect: the node's CDI file decides what a task gets");
    }
    fields.finish();
    let driver = driver.unwrap_or_default().to_ascii_lowercase();
    let request = wire::GpuRequest { driver, count: count.unwrap_or_default(), ids };
    Entry { request, capabilities, is_off: count == Some(0) }
}

#[cfg(test)]
mod tests {
    use crate::fixture::{service, task};
    use weft_proto::wire;

    fn reserved(entry: &str) -> String {
        format!("deploy: {{resources: {{reservations: {{devices: [{entry}]}}}}}}")
    }

    fn gpus(keys: &str) -> Option<(String, u32, Vec<String>)> {
        let task = task(keys);
        assert_eq!(task.reserved_generic, []);
        let wire::GpuRequest { driver, count, ids } = task.options?.gpus?;
        Some((driver, count, ids))
    }

    #[test]
    fn both_keys_ask_for_gpus() {
        assert_eq!(gpus("gpus: all"), Some((String::new(), 0, vec![])));
        let cdi = "nvidia.com/gpu=all";
        for (entry, driver, count, ids) in [
            ("{driver: nvidia, count: 2, capabilities: [gpu]}", "nvidia", 2, vec![]),
            ("{driver: nvidia, count: all, capabilities: [compute]}", "nvidia", 0, vec![]),
            ("{capabilities: [utility, gpu]}", "", 0, vec![]),
            ("{device_ids: ['0', '3'], capabilities: [gpu]}", "", 0, vec!["0", "3"]),
            (
                "{driver: cdi, device_ids: [nvidia.com/gpu=all], capabilities: [gpu]}",
                "",
                0,
                vec![cdi],
            ),
        ] {
            let ids = ids.into_iter().map(str::to_owned).collect();
            let expected = Some((driver.to_owned(), count, ids));
            assert_eq!(gpus(&reserved(entry)), expected, "{entry}");
            assert_eq!(gpus(&format!("gpus: [{entry}]")), expected, "{entry}");
        }
        assert_eq!(gpus(&reserved("{count: 0, capabilities: [gpu]}")), None);
    }

    #[test]
    fn the_nvidia_runtime_asks_for_the_visible_gpus() {
        let visible = |value: &str| {
            gpus(&format!("runtime: nvidia\nenvironment: {{NVIDIA_VISIBLE_DEVICES: '{value}'}}"))
        };
        let all = Some(("nvidia".to_owned(), 0, vec![]));
        assert_eq!([gpus("runtime: nvidia"), visible("all")], [all.clone(), all]);
        assert_eq!(visible("0, 2").unwrap().2, ["0", "2"]);
        assert_eq!([visible("none"), visible("void"), visible("")], [None, None, None]);
        assert_eq!(gpus("runtime: nvidia\ngpus: [{count: 1}]").unwrap().1, 1);
    }

    #[test]
    fn what_cannot_be_given_is_rejected() {
        let refusal = |keys| service(keys).unwrap_err();
        assert!(refusal("gpus: 2").contains("expected all, or a list"));
        assert!(refusal("gpus: [{count: 1, device_ids: ['0']}]").contains("not both"));
        assert!(refusal("gpus: [{driver: amd}, {driver: nvidia}]").contains("one request"));
    }

    #[test]
    fn other_devices_are_counted_as_generic_resources() {
        let (spec, hints) = service(&reserved("{count: 2, capabilities: [tpu]}")).unwrap();
        assert_eq!(spec.task.unwrap().reserved_generic[0].count, 2);
        assert!(hints[0].contains("generic resource tpu"));
    }
}

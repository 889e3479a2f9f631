//! Formats all details of a service, for `weft service inspect`.

use crate::render::port::{host_ports, ports};
use crate::render::service::{Counts, Networks, schedule, vips6};
use crate::render::{container, table, time};
use weft_client::in_use::InUse;
use weft_client::settings::{NetworkNames, Setting, Value, settings};
use weft_client::terminal_text::command_line;
use weft_proto::object::Service;
use weft_proto::time::Timestamp;

/// Lines that are omitted when empty.
const OPTIONAL: [&str; 14] = [
    "Image",
    "Follow tag",
    "Mounts",
    "Options",
    "Files",
    "Prefer",
    "Host ports",
    "PROXY protocol",
    "Health check",
    "Placement",
    "Schedule",
    "Run",
    "Update status",
    "Previous command",
];

/// The settings that a line with another label shows.
const SHOWN_ELSEWHERE: [&str; 5] =
    ["Service labels", "Digest", "Pull", "Entrypoint", "Published ports"];

/// Scripts may read these lines, so their labels, order and wording stay. Whatever they leave out
/// follows them.
pub(crate) fn inspect(
    service: &Service,
    counts: Counts,
    in_use: &InUse,
    now: Timestamp,
    networks: &Networks,
) -> String {
    let names: NetworkNames =
        networks.iter().map(|(id, network)| (*id, network.spec.name.to_string())).collect();
    let settings = settings(&service.spec, &names);
    let joined = |name: &str, separator: &str| {
        let values = settings.iter().filter(|it| it.name == name).flat_map(|it| &it.values);
        values.map(|value| value.text.as_str()).collect::<Vec<_>>().join(separator)
    };
    let line = |name: &'static str| (name, joined(name, ", "));
    let or_none = |name: &'static str| match joined(name, ", ") {
        text if text.is_empty() => (name, "none".to_owned()),
        text => (name, text),
    };
    let task = &service.spec.task;
    let previous_command = service.previous.as_deref().map(|it| command_line(&it.task.command));
    let fixed = [
        ("ID", service.id.to_string()),
        ("Name", service.spec.name.to_string()),
        ("Created", time::rfc3339(service.meta.created_at)),
        ("Updated", time::rfc3339(service.meta.updated_at)),
        ("Labels", joined("Service labels", ", ")),
        ("Mode", mode(service, counts)),
        ("Image", container::image(task.image.as_ref())),
        ("Follow tag", container::followed_tag(service)),
        line("Command"),
        ("Environment", joined("Environment", " ")),
        ("Runtime", task.runtime.name().to_owned()),
        ("Networks", attached(service, networks, &names)),
        line("Files"),
        line("Mounts"),
        ("Options", joined("Options", "; ")),
        line("Endpoint mode"),
        line("Prefer"),
        ("Ports", ports(&service.ports)),
        ("Host ports", host_ports(&task.host_ports)),
        line("PROXY protocol"),
        line("Health check"),
        line("Constraints"),
        line("Placement"),
        or_none("Limits"),
        or_none("Reservations"),
        line("Restart"),
        line("Update"),
        line("Rollback"),
        ("Schedule", schedule(service, now)),
        ("Run", run(service)),
        ("Update status", update_status(service)),
        ("Previous command", previous_command.unwrap_or_default()),
        line("Stop"),
    ];
    let has_line =
        |name| SHOWN_ELSEWHERE.contains(&name) || fixed.iter().any(|(label, _)| *label == name);
    let mut further: Vec<(String, String)> =
        settings.iter().filter_map(|it| further_line(it, has_line(it.name))).collect();
    let notes = in_use.program_note().into_iter().chain(in_use.version_notes());
    further.extend(notes.map(|note| ("In use".to_owned(), note)));
    let lines: Vec<(&str, String)> = fixed
        .into_iter()
        .filter(|(label, text)| !text.is_empty() || !OPTIONAL.contains(label))
        .chain(further.iter().map(|(label, text)| (label.as_str(), text.clone())))
        .collect();
    table::pairs(&lines)
}

/// Returns the label and text of what the fixed lines leave out of a setting.
fn further_line(setting: &Setting, has_line: bool) -> Option<(String, String)> {
    let is_missing = |value: &&Value| !has_line || !value.details.is_empty();
    let texts: Vec<String> = setting.values.iter().filter(is_missing).map(Value::in_full).collect();
    if texts.is_empty() {
        return None;
    }
    // No label begins with that of a fixed line, which a script may search for.
    Some(if has_line {
        (format!("Details of {}", setting.name.to_lowercase()), texts.join("; "))
    } else {
        (setting.name.to_owned(), texts.join(", "))
    })
}

/// Formats the networks, with the service's virtual IPs.
fn attached(service: &Service, networks: &Networks, names: &NetworkNames) -> String {
    let vips6 = vips6(service, networks);
    let texts = service.spec.task.networks.iter().map(|attachment| {
        let id = &attachment.id;
        let name = names.get(id).cloned().unwrap_or_else(|| id.to_string());
        match (service.vips.get(id), vips6.get(id)) {
            (Some(vip), Some(vip6)) => format!("{name} ({vip}, {vip6})"),
            (Some(vip), None) => format!("{name} ({vip})"),
            (None, _) => name,
        }
    });
    texts.collect::<Vec<_>>().join(", ")
}

/// Formats the current run of a job.
fn run(service: &Service) -> String {
    let Some(run) = service.run else {
        return String::new();
    };
    if service.awaits_first_run() {
        return "none yet".to_owned();
    }
    let since = match run.started.as_millis() {
        0 => String::new(),
        _ => format!(" since {}", time::rfc3339(run.started)),
    };
    let skipped = run.skipped.map(|at| {
        format!(
            "; the run at {} was skipped, because this one had not completed",
            time::rfc3339(at)
        )
    });
    format!("{}{since}{}", run.iteration, skipped.unwrap_or_default())
}

/// Formats the status of the last update.
fn update_status(service: &Service) -> String {
    let Some(status) = &service.update else {
        return String::new();
    };
    let at = match (status.ended, status.started.as_millis()) {
        (Some(ended), _) => format!(" at {}", time::rfc3339(ended)),
        (None, 0) => String::new(),
        (None, _) => format!(" since {}", time::rfc3339(status.started)),
    };
    match status.message.as_str() {
        "" => format!("{}{at}", status.state),
        message => format!("{}{at}: {message}", status.state),
    }
}

fn mode(service: &Service, counts: Counts) -> String {
    let mode = service.spec.mode;
    let Counts { running, wanted, completed } = counts;
    match (mode.is_job(), mode.slots()) {
        (_, Some(slots)) if service.stopped => format!("{mode}, stopped; {slots} when started"),
        (_, None) if service.stopped => format!("{mode}, stopped"),
        (true, _) => format!("{mode}, {completed}/{wanted} completed, {running} running"),
        (false, _) => format!("{mode}, {running}/{wanted} running"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture;
    use weft_proto::spec::{Mount, MountSource, VolumeSource};

    #[test]
    fn what_the_fixed_lines_leave_out_follows_them() {
        let mut service = fixture::service(1, 1);
        let task = &mut *service.spec.task;
        let volume = VolumeSource { no_copy: true, ..VolumeSource::default() };
        let source = MountSource::Volume(volume);
        task.mounts = vec![Mount { target: "/data".to_owned(), read_only: true, source }];
        task.options.read_only = true;
        task.options.cap_drop = vec!["ALL".to_owned()];
        task.options.shm_bytes = (64 << 20) + 1024;
        task.options.oom_score_adj = Some(-5);
        task.user = Some("app".to_owned());
        task.working_dir = Some("/srv".to_owned());
        task.hostname = "db".parse().ok();
        let text = inspect(
            &service,
            Counts::default(),
            &InUse::default(),
            Timestamp::default(),
            &Networks::new(),
        );
        let lines: Vec<String> =
            text.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" ")).collect();
        for fixed in [
            "Mounts: volume of the slot at /data (read-only)",
            "Options: read-only; cap-drop ALL; shm-size 64.0MiB",
        ] {
            assert!(lines.iter().any(|line| line == fixed), "{text}");
        }
        let further: Vec<_> =
            lines.iter().skip_while(|it| !it.starts_with("Stop:")).skip(1).collect();
        let expected = [
            "Working directory: /srv",
            "User: app",
            "Details of mounts: volume of the slot at /data (read-only), nocopy",
            "Hostname: db",
            "Details of options: shm-size 64.0MiB, exactly 65537KiB",
            "OOM score: -5",
        ];
        assert_eq!(further, expected);
    }

    #[test]
    fn a_secret_variable_is_shown_as_its_reference_and_not_as_a_file() {
        let mut service = fixture::service(1, 1);
        service.spec.task.files = vec![fixture::variable(&fixture::secret(1, 2), 2)];
        let text = inspect(
            &service,
            Counts::default(),
            &InUse::default(),
            Timestamp::default(),
            &Networks::new(),
        );
        let line = text.lines().find(|line| line.starts_with("Secret variables:")).unwrap();
        assert!(line.ends_with(" ${secret:pw1} (version 2)"), "{line}");
        assert!(!text.contains("Files:"), "{text}");
    }
}

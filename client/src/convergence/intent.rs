//! Decides whether what a command has asked of a service is still in force. Pure.

use serde_json::Value;
use std::collections::BTreeMap;
use weft_deploy::progress::slots;
use weft_deploy::{changes, leaves};
use weft_proto::object::Service;
use weft_proto::plain_text::one_line;
use weft_proto::spec::ServiceSpec;
use weft_proto::wire;

/// The stack file keys whose list is one value. In other lists, each item is a setting of its own.
const COMMAND_LINES: [&str; 3] = ["command", "entrypoint", "healthcheck"];

/// What a command has asked of a service.
#[derive(Clone, Debug)]
pub enum Intent {
    /// It was created or started.
    Run,
    /// It was stopped.
    Stop,
    /// It was updated, scaled, restarted or rolled back, and had this spec before.
    Update(Box<ServiceSpec>),
}

impl Intent {
    /// For a change of a service that was `old`.
    pub fn update(old: Service) -> Intent {
        Intent::Update(Box::new(old.spec))
    }

    /// The same for a service as it was listed. No setting is compared if it cannot be read.
    pub fn update_of_listed(old: wire::Service) -> Intent {
        Service::try_from(old).map_or(Intent::Run, Intent::update)
    }

    /// Checks whether the command that has returned `changed` is meant to end all tasks.
    pub(super) fn ends_tasks(&self, changed: &Service) -> bool {
        match self {
            Intent::Run => false,
            Intent::Stop => true,
            // A repeated command changes nothing, but asks for the same.
            Intent::Update(before) => {
                changed.spec.mode.slots() == Some(0)
                    && (before.mode != changed.spec.mode || **before == changed.spec)
            }
        }
    }

    /// Says what has happened to the service since the command returned `changed`, if that has undone
    /// any part of the command.
    pub(super) fn superseded_by(&self, changed: &Service, now: &Service) -> Option<String> {
        match self {
            Intent::Stop => (!now.stopped).then(|| "it was started".to_owned()),
            Intent::Update(before) if is_undone(before, &changed.spec, &now.spec) => {
                let later = now.spec.with_force_update(changed.spec.task.force_update);
                Some(one_line(&changes(&changed.spec, &later).join(", ")))
            }
            // Without tasks, a service converges whether or not the change works.
            Intent::Run | Intent::Update(_) => {
                let how = if now.stopped { "it was stopped" } else { "it was scaled to 0" };
                (slots(changed) != Some(0) && slots(now) == Some(0)).then(|| how.to_owned())
            }
        }
    }
}

/// Checks whether `now` lacks any of the differences between `before` and `after`.
fn is_undone(before: &ServiceSpec, after: &ServiceSpec, now: &ServiceSpec) -> bool {
    let digest = |spec: &ServiceSpec| spec.task.image.as_ref()?.digest.clone();
    if let (Some(wanted), Some(current)) = (digest(after), digest(now))
        && wanted != current
        && digest(before) != Some(wanted)
    {
        return true;
    }
    let [before, after, now] = [before, after, now].map(settings);
    before.keys().chain(after.keys()).any(|key| {
        let values = [&before, &after, &now].map(|all| all.get(key));
        let is_command_line = COMMAND_LINES.iter().any(|name| key.starts_with(name));
        match values.map(items) {
            [Some(before), Some(after), Some(now)] if !is_command_line => {
                let mut all = before.iter().chain(after);
                all.any(|item| is_lost([before, after, now].map(|list| list.contains(item))))
            }
            _ => is_lost(values),
        }
    })
}

fn is_lost<T: PartialEq>([before, after, now]: [T; 3]) -> bool {
    before != after && now != after
}

/// Returns the items of a list; `None` for another value. An empty list has no key.
fn items(value: Option<&Value>) -> Option<&[Value]> {
    match value {
        None => Some(&[]),
        Some(value) => value.as_array().map(Vec::as_slice),
    }
}

/// Leaves out the counters: a later restart, or newer data of a secret, undoes nothing.
fn settings(spec: &ServiceSpec) -> BTreeMap<String, Value> {
    let mut spec = spec.with_force_update(0);
    for file in &mut spec.task.files {
        file.version = 0;
    }
    leaves(&spec)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture;
    use weft_proto::spec::{Image, Mode};

    type Edit = fn(&mut Service);

    const IMAGE: Edit = |it| it.spec.task.image = Some(Image::of("web:2".parse().unwrap()));
    const OTHER_IMAGE: Edit = |it| it.spec.task.image = Some(Image::of("web:3".parse().unwrap()));
    const VARIABLE: Edit = |it| it.spec.task.env.push("NEW=mine".to_owned());
    const SCALE: Edit = |it| it.spec.mode = Mode::Replicated { replicas: 5 };
    const SCALE_TO_0: Edit = |it| it.spec.mode = Mode::Replicated { replicas: 0 };
    const RESTART: Edit = |it| it.spec.task.force_update += 1;
    const STOP: Edit = |it| it.stopped = true;

    fn edited(service: &Service, edit: Edit) -> Service {
        let mut service = service.clone();
        edit(&mut service);
        service
    }

    fn verdict(mine: Edit, theirs: Edit) -> Option<String> {
        let old = fixture::service(1, 2);
        let changed = edited(&old, mine);
        Intent::update(old).superseded_by(&changed, &edited(&changed, theirs))
    }

    #[test]
    fn a_later_change_of_the_same_setting_is_named() {
        let image = verdict(IMAGE, OTHER_IMAGE).unwrap();
        assert!(image.starts_with("image: ") && image.ends_with("web:3"), "{image}");
        let theirs: Edit = |it| *it.spec.task.env.last_mut().unwrap() = "NEW=theirs".to_owned();
        assert_eq!(verdict(VARIABLE, theirs).unwrap(), "environment.NEW");
        assert_eq!(verdict(SCALE, SCALE_TO_0).unwrap(), "deploy.replicas: 5 -> 0");
        assert_eq!(verdict(RESTART, STOP).unwrap(), "it was stopped");
    }

    #[test]
    fn a_later_change_of_something_else_is_no_failure() {
        assert_eq!(verdict(IMAGE, SCALE), None);
        assert_eq!(verdict(VARIABLE, |it| it.spec.task.env.push("OTHER=1".to_owned())), None);
        assert_eq!(verdict(RESTART, RESTART), None);
        assert_eq!(verdict(SCALE_TO_0, STOP), None);
    }

    #[test]
    fn items_of_a_list_are_settings_of_their_own_but_arguments_are_not() {
        let constrain: Edit =
            |it| it.spec.task.constraints.push("node.labels.a==1".parse().unwrap());
        let another: Edit = |it| it.spec.task.constraints.push("node.labels.b==1".parse().unwrap());
        assert_eq!(verdict(constrain, another), None);
        assert!(verdict(constrain, |it| it.spec.task.constraints.clear()).is_some());
        let argument: Edit = |it| it.spec.task.command.push("-v".to_owned());
        assert_eq!(verdict(argument, argument).unwrap(), "command");
    }

    #[test]
    fn a_start_undoes_a_stop_but_no_update_of_a_stopped_service() {
        let running = fixture::service(1, 2);
        let stopped = edited(&running, STOP);
        assert_eq!(Intent::Stop.superseded_by(&stopped, &running).unwrap(), "it was started");
        assert_eq!(Intent::update(stopped.clone()).superseded_by(&stopped, &running), None);
    }

    #[test]
    fn scaling_to_0_ends_the_tasks_but_an_update_at_0_does_not() {
        let running = fixture::service(1, 2);
        let empty = edited(&running, SCALE_TO_0);
        assert!(Intent::update(running).ends_tasks(&empty));
        assert!(Intent::update(empty.clone()).ends_tasks(&empty));
        assert!(!Intent::update(empty.clone()).ends_tasks(&edited(&empty, IMAGE)));
    }
}

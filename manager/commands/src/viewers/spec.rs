//! Hides the values in the specs of services, tasks and volumes.

use crate::viewers::{HIDDEN, HideValues};
use weft_proto::spec::DUMP_LABEL;
use weft_proto::wire;
use weft_routes::shared::hidden_label;

impl HideValues for wire::ServiceSpec {
    fn hide_values(&mut self) {
        hide_in_labels(&mut self.labels);
        self.task.hide_values();
        self.docker = None;
    }
}

impl HideValues for wire::TaskSpec {
    fn hide_values(&mut self) {
        for entry in &mut self.env {
            let name = entry.split_once('=').map_or(entry.as_str(), |(name, _)| name);
            *entry = format!("{name}={HIDDEN}");
        }
        let entrypoint = self.image.as_mut().and_then(|image| image.entrypoint.as_mut());
        match entrypoint.filter(|it| it.words.iter().any(|word| !word.is_empty())) {
            Some(entrypoint) => {
                hide_arguments(&mut entrypoint.words);
                hide_after(0, &mut self.command);
            }
            None => hide_arguments(&mut self.command),
        }
        if let Some(image) = &mut self.image {
            image.login = None;
        }
        if let Some(check) = &mut self.health {
            hide_arguments(&mut check.command);
        }
        for mount in &mut self.mounts {
            hide_volume_options(&mut mount.driver_options);
            hide_in_labels(&mut mount.labels);
        }
        if let Some(options) = &mut self.options {
            hide_in_labels(&mut options.labels);
            for option in options.log_driver.iter_mut().flat_map(|driver| &mut driver.options) {
                HIDDEN.clone_into(&mut option.value);
            }
        }
        hide_in_labels(&mut self.template_labels);
    }
}

impl HideValues for wire::VolumeSpec {
    fn hide_values(&mut self) {
        hide_volume_options(&mut self.options);
        hide_in_labels(&mut self.labels);
    }
}

/// Keeps only the program of a command. The first word may be something else: an option for the image's
/// own entry point, or a whole command line.
fn hide_arguments(words: &mut Vec<String>) {
    let is_in_path = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
    let is_program = |word: &String| !word.starts_with('-') && word.chars().all(is_in_path);
    let kept = usize::from(words.first().is_some_and(is_program));
    hide_after(kept, words);
}

/// Puts one mark in place of all words but the first `kept`.
fn hide_after(kept: usize, words: &mut Vec<String>) {
    if words.len() > kept {
        words.truncate(kept);
        words.push(HIDDEN.to_owned());
    }
}

/// Any option may be a password, as for CIFS. What remains tells clients whether the data is on a node.
fn hide_volume_options(options: &mut [wire::Label]) {
    for option in options.iter_mut().filter(|option| option.key != "type") {
        let is_remote =
            option.key == "o" && option.value.split(',').any(|part| part.starts_with("addr="));
        option.value = if is_remote { format!("addr={HIDDEN}") } else { HIDDEN.to_owned() };
    }
}

/// Clients select and describe objects by their labels, so only those that are known to have
/// credentials are hidden.
pub(super) fn hide_in_labels(labels: &mut [wire::Label]) {
    for label in labels {
        if label.key == DUMP_LABEL {
            HIDDEN.clone_into(&mut label.value);
        } else if let Some(hidden) = hidden_label(&label.key, &label.value, HIDDEN) {
            label.value = hidden;
        }
    }
}

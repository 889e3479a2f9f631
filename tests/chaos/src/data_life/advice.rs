//! Takes commands and options out of Weft's messages, as a user who follows them does.

use crate::data_life::observation::service_of;
use chrono::DateTime;

/// Beginnings of the commands that change something. Others only show more.
const REMEDIES: [&str; 6] = [
    "volume promote ",
    "volume restore ",
    "volume use ",
    "volume cancel ",
    "volume move ",
    "backup target update ",
];

/// Returns the remedies that a text has in quotes or on lines of their own, without `weft`.
pub(super) fn commands(text: &str) -> Vec<String> {
    let parts = text.split(['`', '"', '\n']).filter_map(|part| part.trim().strip_prefix("weft "));
    let remedies = parts.filter(|part| REMEDIES.iter().any(|remedy| part.starts_with(remedy)));
    // A restore under another name starts no task.
    let remedies = remedies.filter(|part| !part.contains("--as "));
    let mut found: Vec<String> = remedies.map(str::to_owned).collect();
    if text.contains("with `--empty`") {
        let chooses = found.iter().find(|command| command.starts_with("volume use "));
        found.extend(chooses.map(|command| format!("{command} --empty")));
    }
    found
}

/// Returns the commands that the error of a command suggests in its place.
pub(super) fn amendments(command: &str, error: &str) -> Vec<String> {
    let words: Vec<&str> = command.split_whitespace().collect();
    let mut found = Vec::new();
    if let ["volume", "restore", volume, rest @ ..] = words.as_slice()
        && error.contains("name it too")
    {
        let options = rest.iter().skip_while(|word| !word.starts_with('-'));
        let all = service_of(volume).1.iter().chain(options);
        found.push(format!("volume restore {}", all.copied().collect::<Vec<_>>().join(" ")));
    }
    for option in ["--force", "--newest"] {
        if error.contains(option) && !words.contains(&option) {
            found.push(format!("{command} {option}"));
        }
    }
    if !words.contains(&"--at") {
        let after = error.split("--at ").skip(1);
        let times = after.filter_map(|rest| rest.split([' ', '`', '"', ',', ';', '\n']).next());
        let times = times.filter(|time| DateTime::parse_from_rfc3339(time).is_ok());
        found.extend(times.map(|time| format!("{command} --at {time}")));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_remedies_are_taken_from_a_message() {
        let text =
            "see \"weft node ls\"; `weft volume use db NODE` chooses one, and with `--empty`";
        assert_eq!(commands(text), ["volume use db NODE", "volume use db NODE --empty"]);
    }

    #[test]
    fn every_option_that_an_error_offers_is_an_amendment() {
        let error = "use `--at 2026-03-01T14:00:00Z`, or --newest";
        assert_eq!(
            amendments("volume restore db", error),
            ["volume restore db --newest", "volume restore db --at 2026-03-01T14:00:00Z"]
        );
        assert!(amendments("node rm n2 --force", "use --force").is_empty());
    }
}

//! Parses the tutorial's code blocks, and compares the output that they show with real output.

use anyhow::{Context, bail, ensure};

/// The user's own machine.
pub(super) const LAPTOP: &str = "laptop";

/// The prompts of the page, and the machines that each one stands for.
const PROMPTS: [(&str, &[&str]); 5] = [
    ("$ ", &[LAPTOP]),
    ("n1# ", &["n1"]),
    ("n2# ", &["n2"]),
    ("n3# ", &["n3"]),
    ("all# ", &["n1", "n2", "n3"]),
];

/// Words of the output that report a state.
const STATES: [&str; 9] =
    ["OK", "Ready", "Down", "Leader", "Reachable", "Unreachable", "Running", "Pending", "valid"];

/// Something that the page asks the user to do.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Save this text on the laptop, under the name in its first line.
    File { name: String, text: String },
    /// Run a command on each of these machines, and expect this output.
    Command { machines: &'static [&'static str], command: String, output: String },
}

/// Returns the steps of all code blocks. A block that is not understood is an error.
pub(super) fn parse(page: &str) -> anyhow::Result<Vec<Step>> {
    let mut steps = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        match block.split_once('\n') {
            Some(("yaml" | "dockerfile", text)) => {
                let name = text.lines().next().and_then(|line| line.strip_prefix("# "));
                let name = name.with_context(|| format!("this file has no name:\n{text}"))?;
                steps.push(Step::File { name: name.to_owned(), text: text.to_owned() });
            }
            Some(("console", text)) => steps.extend(commands(text)?),
            _ => bail!("this block is neither a file nor console:\n{block}"),
        }
    }
    Ok(steps)
}

fn commands(block: &str) -> anyhow::Result<Vec<Step>> {
    let mut steps = Vec::new();
    for line in block.replace("\\\n", "").lines() {
        let prompt = PROMPTS
            .iter()
            .find_map(|(prompt, machines)| Some((*machines, line.strip_prefix(prompt)?)));
        if let Some((machines, command)) = prompt {
            let command = command.to_owned();
            steps.push(Step::Command { machines, command, output: String::new() });
            continue;
        }
        let has_prompt = line.split(' ').next().is_some_and(|word| word.ends_with(['#', '$']));
        match steps.last_mut() {
            Some(Step::Command { output, .. }) if !has_prompt => output.extend([line, "\n"]),
            _ => bail!("this line has no known prompt: {line}"),
        }
    }
    Ok(steps)
}

/// Reports whether a command changes nothing, so that it can be repeated until the cluster has converged.
pub(super) fn is_read_only(command: &str) -> bool {
    match command.split_whitespace().collect::<Vec<_>>().as_slice() {
        ["curl", arguments @ ..] => !arguments.contains(&"-d"),
        ["weft", "doctor"] | ["weft", _, "ls" | "ps" | "services", ..] => true,
        _ => false,
    }
}

/// Checks that the output has all states, counts, JSON and HTML that the page shows. IDs, times and the wording
/// of messages may differ.
pub(super) fn compare(shown: &str, output: &str) -> anyhow::Result<()> {
    let mut actual = facts(output);
    for fact in facts(shown) {
        let index = actual.iter().position(|other| *other == fact).with_context(|| {
            format!("missing {fact:?}; the page shows\n{shown}but got\n{output}")
        })?;
        actual.swap_remove(index);
    }
    ensure!(shown.is_empty() || !output.is_empty(), "no output, but the page shows\n{shown}");
    Ok(())
}

fn facts(output: &str) -> Vec<&str> {
    let is_count = |word: &str| {
        word.split_once('/').is_some_and(|(a, b)| [a, b].iter().all(|n| n.parse::<u32>().is_ok()))
    };
    let documents = output.lines().filter(|line| line.starts_with(['{', '[', '<']));
    let words = output.split_whitespace().filter(|word| STATES.contains(word) || is_count(word));
    documents.chain(words).collect()
}

#[test]
fn a_block_that_would_not_run_is_rejected() {
    assert_eq!(parse("```console\nn1# a \\\n  b\nc\nall# d\n```").unwrap().len(), 2);
    for block in ["\nn1# a\n", "console\na\n", "console\nn1# a\nn4# b\n", "yaml\na: b\n"] {
        assert!(parse(&format!("```{block}```")).is_err(), "{block}");
    }
}

#[test]
fn states_counts_and_json_are_compared_but_wording_is_not() {
    assert!(compare("abc Ready 1/1 tasks\n", "xyz Ready 1/1 replicas\n").is_ok());
    assert!(compare("Ready\nReady\n", "Ready\nDown\n").is_err());
    assert!(compare("3/3\n", "2/3\n").is_err());
    assert!(compare("[{\"id\":1}]\n", "[]\n").is_err());
}

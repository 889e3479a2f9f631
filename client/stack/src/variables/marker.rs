//! Markers stand for the values of secret variables while files are read, so that no value gets into
//! a tree, a spec or a message.

use std::fmt::Debug;

/// Unicode reserves these characters for a program's internal use, so they are in no text. A file that
/// has a marker all the same gains nothing that `${NAME}` would not give it.
const OPEN: &str = "\u{fdd0}variable:";
const CLOSE: &str = "\u{fdd1}";

/// Returns the marker of a variable.
pub(crate) fn of(name: &str) -> String {
    format!("{OPEN}{name}{CLOSE}")
}

/// Returns the names of the variables in a text.
pub(crate) fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split(OPEN).skip(1).filter_map(|rest| Some(rest.split_once(CLOSE)?.0))
}

pub(crate) fn is_in(text: &str) -> bool {
    text.contains(OPEN)
}

/// Checks all texts of a value, also those of fields that are added later.
pub(crate) fn is_anywhere_in(value: &impl Debug) -> bool {
    format!("{value:?}").contains(&OPEN.escape_debug().to_string())
}

/// Replaces each marker by what `with` returns for its name, which is not searched again.
pub(crate) fn replace(text: &str, mut with: impl FnMut(&str) -> String) -> String {
    let mut replaced = String::new();
    let mut rest = text;
    while let Some((before, inside)) = rest.split_once(OPEN)
        && let Some((name, after)) = inside.split_once(CLOSE)
    {
        replaced.push_str(before);
        replaced.push_str(&with(name));
        rest = after;
    }
    replaced + rest
}

/// Writes the markers of a message as `${NAME}`, also where it has quoted them.
pub(crate) fn shown(message: &str) -> String {
    let mut shown = message.to_owned();
    for (sign, written) in [(OPEN, "${"), (CLOSE, "}")] {
        shown = shown.replace(sign, written).replace(&sign.escape_debug().to_string(), written);
    }
    shown
}

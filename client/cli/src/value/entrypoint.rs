//! Parses `--entrypoint`.

use weft_proto::wire;

/// Splits at white space. No words stand for no entrypoint.
pub(crate) fn words(text: &str) -> wire::Words {
    wire::Words { words: text.split_whitespace().map(str::to_owned).collect() }
}

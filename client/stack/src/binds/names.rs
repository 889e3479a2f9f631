//! Names the secrets, configs and volumes that stand for relative sources. Data is found by these
//! names, so they must never change.

/// Maximum length of the name of a secret or config.
const MAX_LENGTH: usize = 64;

/// What a source is. The two have different volumes, since a file is mounted from inside its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    File,
    Directory,
}

impl Shape {
    pub(super) fn other(self) -> Self {
        match self {
            Shape::File => Shape::Directory,
            Shape::Directory => Shape::File,
        }
    }
}

/// Returns a name like `shop_dir-db-data-1a2b3c4d` for `./db/data`. It has no further `_`, with which
/// it could be that of another stack.
pub(super) fn object(stack: &str, shape: Shape, source: &str) -> String {
    let shape = match shape {
        Shape::File => "file",
        Shape::Directory => "dir",
    };
    let checksum = format!("{:08x}", crc32c::crc32c(source.as_bytes()));
    let words = source.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let words: Vec<&str> = [shape].into_iter().chain(words).collect();
    let mut readable = words.join("-") + "-";
    readable.truncate(MAX_LENGTH.saturating_sub(stack.len() + 1 + checksum.len()));
    format!("{stack}_{readable}{checksum}")
}

pub(super) fn is_object_of(name: &str, stack: &str, source: &str) -> bool {
    [Shape::File, Shape::Directory].into_iter().any(|shape| name == object(stack, shape, source))
}

/// As [`object`], with the placeholders of a source like `./data-{{.Task.Slot}}`.
pub(super) fn volume(stack: &str, shape: Shape, source: &str) -> String {
    let fields = source.split("{{").skip(1).filter_map(|rest| Some(rest.split_once("}}")?.0));
    fields.fold(object(stack, shape, source), |name, field| name + "-{{" + field + "}}")
}

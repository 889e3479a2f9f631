//! A YAML value with its place.

use crate::report::Place;

/// A value of a stack file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) place: Place,
    pub(crate) content: Content,
    pub(crate) merging: Merging,
}

/// How a value is merged with that of an earlier file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Merging {
    /// As its key says.
    #[default]
    Usual,
    /// Tag `!override`: replaces the earlier value.
    Override,
    /// Tag `!reset`: removes the earlier value.
    Reset,
}

/// Scalars stay text, since only their reader knows whether `1.10` is a number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    Null,
    Text {
        text: String,
        /// Written without quotes.
        plain: bool,
    },
    List(Vec<Node>),
    Map(Vec<Entry>),
}

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) place: Place,
    pub(crate) value: Node,
}

impl Node {
    pub(crate) fn new(place: Place, content: Content) -> Node {
        Node { place, content, merging: Merging::Usual }
    }

    /// A text in the place of `self`.
    pub(crate) fn with_text(&self, text: impl Into<String>) -> Node {
        let content = Content::Text { text: text.into(), plain: false };
        Node::new(self.place.clone(), content)
    }

    pub(crate) fn text(&self) -> Option<&str> {
        match &self.content {
            Content::Text { text, .. } => Some(text),
            Content::Null | Content::List(_) | Content::Map(_) => None,
        }
    }

    /// Value of a key; `None` if it is missing, or this is no map.
    pub(crate) fn get(&self, key: &str) -> Option<&Node> {
        self.entries().iter().find(|entry| entry.key == key).map(|entry| &entry.value)
    }

    /// Entries of a map; none if this is no map.
    pub(crate) fn entries(&self) -> &[Entry] {
        match &self.content {
            Content::Map(entries) => entries,
            Content::Null | Content::Text { .. } | Content::List(_) => &[],
        }
    }

    pub(crate) fn get_mut(&mut self, key: &str) -> Option<&mut Node> {
        let entries = match &mut self.content {
            Content::Map(entries) => entries,
            Content::Null | Content::Text { .. } | Content::List(_) => return None,
        };
        entries.iter_mut().find(|entry| entry.key == key).map(|entry| &mut entry.value)
    }

    /// Takes a key out of a map.
    pub(crate) fn remove(&mut self, key: &str) -> Option<Node> {
        let Content::Map(entries) = &mut self.content else {
            return None;
        };
        let found = entries.iter().position(|entry| entry.key == key)?;
        Some(entries.remove(found).value)
    }

    /// Adds a key to a map, or to nothing, which becomes one.
    pub(crate) fn insert(&mut self, entry: Entry) {
        match &mut self.content {
            Content::Map(entries) => entries.push(entry),
            Content::Null | Content::Text { .. } | Content::List(_) => {
                self.content = Content::Map(vec![entry]);
            }
        }
    }

    /// Number of values in it, itself included.
    pub(crate) fn size(&self) -> usize {
        1 + match &self.content {
            Content::Null | Content::Text { .. } => 0,
            Content::List(items) => items.iter().map(Node::size).sum(),
            Content::Map(entries) => entries.iter().map(|entry| entry.value.size()).sum(),
        }
    }

    /// Says what it is, for error messages.
    pub(crate) fn noun(&self) -> &'static str {
        match &self.content {
            Content::Null => "nothing",
            Content::Text { .. } => "a single value",
            Content::List(_) => "a list",
            Content::Map(_) => "a map",
        }
    }
}

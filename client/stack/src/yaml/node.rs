//! A YAML value with its location.

use crate::limits::Size;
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
    /// Use the default rule for its key.
    #[default]
    Default,
    /// Tag `!override`: replaces the earlier value.
    Override,
    /// Tag `!reset`: removes the earlier value.
    Reset,
}

/// Scalars are kept as strings, since only the consumer knows whether `1.10` is a number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    Null,
    Text {
        text: String,
        /// Written without quotes, so it may be a number, a boolean or a date.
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
        Node { place, content, merging: Merging::Default }
    }

    /// Returns a string node with the same location as `self`.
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

    /// Returns the value of a key; `None` if it is missing or this is not a map.
    pub(crate) fn get(&self, key: &str) -> Option<&Node> {
        self.entries().iter().find(|entry| entry.key == key).map(|entry| &entry.value)
    }

    /// Returns the entries of a map; empty if this is not a map.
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

    /// Removes a key from a map.
    pub(crate) fn remove(&mut self, key: &str) -> Option<Node> {
        let Content::Map(entries) = &mut self.content else {
            return None;
        };
        let found = entries.iter().position(|entry| entry.key == key)?;
        Some(entries.remove(found).value)
    }

    /// Adds a key to a map. A null node becomes a map.
    pub(crate) fn insert(&mut self, entry: Entry) {
        match &mut self.content {
            Content::Map(entries) => entries.push(entry),
            Content::Null | Content::Text { .. } | Content::List(_) => {
                self.content = Content::Map(vec![entry]);
            }
        }
    }

    /// Returns the items of a list, or the values of a map.
    fn children(&self) -> impl Iterator<Item = &Node> {
        let items = match &self.content {
            Content::List(items) => items.as_slice(),
            Content::Null | Content::Text { .. } | Content::Map(_) => &[],
        };
        items.iter().chain(self.entries().iter().map(|entry| &entry.value))
    }

    /// Returns the size of this tree, including the root.
    pub(crate) fn size(&self) -> Size {
        let keys: usize = self.entries().iter().map(|entry| entry.key.len()).sum();
        let own = Size::value(keys + self.text().map_or(0, str::len));
        self.children().map(Node::size).fold(own, Size::plus)
    }

    /// Returns the number of levels below the root.
    pub(crate) fn depth(&self) -> usize {
        self.children().map(|child| child.depth() + 1).max().unwrap_or_default()
    }

    /// Describes the kind of value, for error messages.
    pub(crate) fn noun(&self) -> &'static str {
        match &self.content {
            Content::Null => "nothing",
            Content::Text { .. } => "a single value",
            Content::List(_) => "a list",
            Content::Map(_) => "a map",
        }
    }
}

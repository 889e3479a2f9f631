//! Merges what a client sent into the stored spec. Values that come back unchanged keep their
//! stored form, including whatever Docker's format cannot express.

use crate::error::Result;

/// Returns the stored value if the client sent back what it was shown, and otherwise converts the
/// new one.
pub(crate) fn merge_value<J: PartialEq, W: Clone>(
    sent: &J,
    shown: &J,
    stored: &W,
    read: impl FnOnce(&J) -> Result<W>,
) -> Result<W> {
    if sent == shown { Ok(stored.clone()) } else { read(sent) }
}

/// Merges a list. Unchanged items keep their stored form. Any other item is converted along with
/// the stored item that it replaces, if `is_similar` finds one.
pub(crate) fn merge_items<J: PartialEq, W: Clone>(
    sent: &[J],
    stored: &[W],
    show: impl Fn(&W) -> J,
    is_similar: impl Fn(&J, &W) -> bool,
    read: impl Fn(&J, Option<&W>) -> Result<W>,
) -> Result<Vec<W>> {
    let mut left: Vec<(J, &W)> = stored.iter().map(|item| (show(item), item)).collect();
    let mut kept = Vec::new();
    for item in sent {
        let place = left.iter().position(|(shown, _)| shown == item);
        kept.push(place.map(|place| left.remove(place).1));
    }
    sent.iter()
        .zip(kept)
        .map(|(item, kept)| match kept {
            Some(kept) => Ok(kept.clone()),
            None => {
                let place = left.iter().position(|(_, old)| is_similar(item, old));
                read(item, place.map(|place| left.remove(place).1))
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unchanged_items_keep_their_hidden_fields() {
        let stored = [("a", 1), ("a", 2), ("b", 3), ("bc", 4)];
        let applied = |sent: &[&'static str]| {
            merge_items(
                sent,
                &stored,
                |item| item.0,
                |sent, old| sent.starts_with(old.0),
                |sent, old| Ok((*sent, old.map_or(0, |old| old.1))),
            )
            .unwrap()
        };
        assert_eq!(applied(&["a", "a", "b", "bc"]), stored);
        assert_eq!(applied(&["bc", "a"]), [("bc", 4), ("a", 1)]);
        assert_eq!(applied(&["b2", "new"]), [("b2", 3), ("new", 0)]);
        assert_eq!(applied(&["b2", "b"]), [("b2", 0), ("b", 3)]);
    }
}

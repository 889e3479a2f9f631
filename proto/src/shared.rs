//! Shares one value between many objects (copy on write).

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Borrow;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, OnceLock, Weak};

/// A copy-on-write reference: clones share the value until one of them changes it, so that 100,000
/// tasks of a service hold one spec. Comparing two clones that still share is O(1).
pub struct Shared<T>(Arc<Inner<T>>);

#[derive(Clone)]
struct Inner<T> {
    value: T,
    encoded: OnceLock<Box<[u8]>>,
}

/// Refers to a shared value without keeping it.
#[derive(Debug)]
pub(crate) struct WeakShared<T>(Weak<Inner<T>>);

impl<T> WeakShared<T> {
    /// Returns the value, unless it was dropped or changed.
    pub(crate) fn upgrade(&self) -> Option<Shared<T>> {
        self.0.upgrade().map(Shared)
    }
}

impl<T> Shared<T> {
    /// Checks that both point to the same value in memory (`Arc::ptr_eq`).
    pub fn is_same(&self, other: &Shared<T>) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Returns the value's encoding, which is computed once for all clones.
    pub(crate) fn encoded(&self, encode: impl FnOnce(&T) -> Vec<u8>) -> &[u8] {
        self.0.encoded.get_or_init(|| encode(self).into())
    }

    pub(crate) fn downgrade(&self) -> WeakShared<T> {
        WeakShared(Arc::downgrade(&self.0))
    }
}

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        Shared(Arc::clone(&self.0))
    }
}

impl<T> From<T> for Shared<T> {
    fn from(value: T) -> Self {
        Shared(Arc::new(Inner { value, encoded: OnceLock::new() }))
    }
}

impl<T: Default> Default for Shared<T> {
    fn default() -> Self {
        T::default().into()
    }
}

impl<A, T: FromIterator<A>> FromIterator<A> for Shared<T> {
    fn from_iter<I: IntoIterator<Item = A>>(items: I) -> Self {
        T::from_iter(items).into()
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.0.value
    }
}

impl<T: Clone> DerefMut for Shared<T> {
    /// Clones the value first if it is shared.
    fn deref_mut(&mut self) -> &mut T {
        let inner = Arc::make_mut(&mut self.0);
        inner.encoded.take();
        &mut inner.value
    }
}

impl<T: PartialEq> PartialEq for Shared<T> {
    fn eq(&self, other: &Self) -> bool {
        self.is_same(other) || **self == **other
    }
}

impl<T: Eq> Eq for Shared<T> {}

impl<T: Hash> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        T::hash(self, state);
    }
}

impl<T> Borrow<T> for Shared<T> {
    fn borrow(&self) -> &T {
        self
    }
}

impl<T: fmt::Debug> fmt::Debug for Shared<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}

impl<T: Serialize> Serialize for Shared<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        T::serialize(self, serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Shared<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(Shared::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_of_one_leaves_the_others_as_they_are() {
        let first: Shared<Vec<u8>> = vec![1].into();
        let mut second = first.clone();
        assert!(first.is_same(&second));
        second.push(2);
        assert_eq!((first.as_slice(), second.as_slice()), (&[1][..], &[1, 2][..]));
        assert_ne!(first, second);
        second.pop();
        assert_eq!(first, second, "equal values are equal, shared or not");
    }

    #[test]
    fn a_change_reaches_neither_an_earlier_encoding_nor_a_weak_reference() {
        let mut only: Shared<Vec<u8>> = vec![1].into();
        let weak = only.downgrade();
        assert_eq!(only.encoded(Vec::clone), [1]);
        assert_eq!(only.encoded(|_| unreachable!("it is known")), [1]);
        only.push(2);
        assert_eq!(only.encoded(Vec::clone), [1, 2]);
        assert_eq!(weak.upgrade(), None);
    }
}

//! Numbers the sets of defaults. An object keeps the set that it was created with, because defaults
//! become part of users' data: RabbitMQ names its files after the host.

use crate::behavior::Behavior;
use crate::feature::Feature;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A generation of defaults. Each [`Behavior`] is something that one has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Generation(u32);

impl Generation {
    /// That of releases up to 0.4.0.
    pub const FIRST: Self = Self(1);
    /// That of 0.5.0.
    pub const SECOND: Self = Self(2);
    /// That of 0.6.0.
    pub const THIRD: Self = Self(3);
    /// That of new clusters.
    pub const LATEST: Self = Self::THIRD;

    /// Returns the generation with this number, if this release has it.
    pub fn known(number: u32) -> Option<Self> {
        Some(Self(number)).filter(|it| (Self::FIRST..=Self::LATEST).contains(it))
    }

    /// Reads the field of a message.
    pub fn from_wire(number: u32) -> Self {
        Self(number).max(Self::FIRST)
    }

    /// Leaves the field unset for the first, so that older managers store the same bytes.
    pub fn to_wire(self) -> u32 {
        if self.is_first() { 0 } else { self.0 }
    }

    /// Returns what all managers must support before this generation applies.
    pub fn feature(self) -> Feature {
        if self > Self::SECOND { Feature::ThirdGeneration } else { Feature::ComposeDefaults }
    }

    /// Returns this generation and the earlier ones, newest first.
    pub fn and_earlier(self) -> impl Iterator<Item = Self> {
        (Self::FIRST.0..=self.0).rev().map(Self)
    }

    /// Checks whether it has a behavior.
    pub fn has(self, behavior: Behavior) -> bool {
        self >= behavior.generation()
    }

    /// Checks whether it is [`Generation::FIRST`], which is stored as no value. What a generation does
    /// is asked with [`Generation::has`].
    pub fn is_first(&self) -> bool {
        *self == Self::FIRST
    }
}

impl Default for Generation {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for Generation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

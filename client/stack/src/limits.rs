//! Limits what stack files may expand to, so that a small file cannot exhaust memory or the stack.

use std::cell::Cell;

/// Maximum nesting of values, of variables, of `include` and of `extends`. Real files need about ten
/// levels of values, and three of the others.
pub(crate) const MAX_DEPTH: usize = 64;

/// Maximum number of values in all files together: enough for 10,000 large services.
const MAX_VALUES: usize = 2_000_000;

/// Maximum amount of text in all files together, in MiB.
const MAX_MIB: usize = 64;

/// An amount of values and of their text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Size {
    pub(crate) values: usize,
    pub(crate) bytes: usize,
}

impl Size {
    /// One value with this much text.
    pub(crate) fn value(bytes: usize) -> Size {
        Size { values: 1, bytes }
    }

    /// Text alone.
    pub(crate) fn text(bytes: usize) -> Size {
        Size { values: 0, bytes }
    }

    pub(crate) fn plus(self, other: Size) -> Size {
        Size {
            values: self.values.saturating_add(other.values),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }
}

/// A limit that the files exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Excess {
    #[error(
        "the files expand to too many values here (limit {MAX_VALUES}): use fewer nested aliases \
         and smaller ranges of ports, or split the stack"
    )]
    Values,
    #[error(
        "the files expand to too much text here (limit {MAX_MIB} MiB): repeat large values less \
         often through variables, aliases, extends, include and env_file"
    )]
    Bytes,
}

/// Counts everything that is read or copied.
#[derive(Debug, Default)]
pub(crate) struct Budget(Cell<Size>);

impl Budget {
    /// # Errors
    /// A limit is exceeded. Every later call fails too.
    pub(crate) fn spend(&self, size: Size) -> Result<(), Excess> {
        let spent = self.0.get().plus(size);
        self.0.set(spent);
        if spent.bytes > MAX_MIB << 20 {
            Err(Excess::Bytes)
        } else if spent.values > MAX_VALUES {
            Err(Excess::Values)
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
#[path = "limits_tests.rs"]
mod tests;

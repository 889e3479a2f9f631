//! Walks and formats the sources of an error.

use std::error::Error;

/// Iterates over the sources of an error, outermost first, without the error itself.
pub fn sources(error: &dyn Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(error.source(), |&error| error.source())
}

/// Formats an error and its sources on one line.
pub fn error_chain(error: &dyn Error) -> String {
    with_sources(error.to_string(), error)
}

/// Appends the sources of `error` to `message`. Skips those that it already contains, because some
/// libraries' errors repeat their source.
pub fn with_sources(mut message: String, error: &dyn Error) -> String {
    for source in sources(error).map(ToString::to_string) {
        if !message.contains(&source) {
            message.push_str(": ");
            message.push_str(&source);
        }
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[derive(Debug, thiserror::Error)]
    enum Failure {
        #[error("cannot save")]
        Save(#[source] Box<Failure>),
        #[error("cannot write: {0}")]
        Write(#[source] io::Error),
    }

    #[test]
    fn every_source_is_printed_once() {
        let error = Failure::Save(Box::new(Failure::Write(io::Error::other("disk full"))));
        assert_eq!(sources(&error).count(), 2);
        assert_eq!(error_chain(&error), "cannot save: cannot write: disk full");
    }
}

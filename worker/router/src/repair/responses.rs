//! Repairs the responses of a task that hyper reads.

use super::head::{HEADERS_MAX, Repair, is_identity, repair_response};
use super::io::Messages;
use http::HeaderMap;
use parking_lot::Mutex;
use std::mem::MaybeUninit;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

/// Size in bytes at which hyper gets incomplete headers, to refuse them.
const HEAD_MAX: usize = 128 << 10;

/// What the sender of requests shares with the repair of their responses. Only one thread uses it,
/// but hyper requires connections to be `Send`.
#[derive(Debug, Default)]
pub(crate) struct Expectation {
    /// True if the next byte starts a response.
    head: AtomicBool,
    has_more: AtomicBool,
    more: Mutex<HeaderMap>,
}

impl Expectation {
    /// Announces a request. The previous response must have been read completely.
    pub(crate) fn expect_response(&self) {
        self.head.store(true, Relaxed);
    }

    /// Adds the headers that hyper had no room for.
    pub(crate) fn complete(&self, headers: &mut HeaderMap) {
        if self.has_more.load(Relaxed) {
            self.has_more.store(false, Relaxed);
            headers.extend(std::mem::take(&mut *self.more.lock()));
        }
    }
}

/// The responses on a connection to a task.
#[derive(Debug)]
pub(crate) struct Responses(pub(crate) Arc<Expectation>);

impl Messages for Responses {
    fn pass(&mut self, bytes: &[u8]) -> usize {
        if !self.0.head.load(Relaxed) {
            return bytes.len();
        }
        let mut lines = [const { MaybeUninit::uninit() }; HEADERS_MAX];
        let mut head = httparse::Response::new(&mut []);
        let parsed = httparse::ParserConfig::default()
            .parse_response_with_uninit_headers(&mut head, bytes, &mut lines);
        let Ok(httparse::Status::Complete(length)) = parsed else {
            return 0;
        };
        if head.headers.iter().any(|line| is_identity(line.name, line.value)) {
            return 0;
        }
        if matches!(head.code, Some(100 | 102..200)) {
            return length;
        }
        self.0.head.store(false, Relaxed);
        bytes.len()
    }

    fn repair(&mut self, bytes: &[u8]) -> Option<(usize, Vec<u8>)> {
        match repair_response(bytes) {
            Repair::Incomplete if bytes.len() < HEAD_MAX => None,
            Repair::Done(strict) => {
                self.pass(&strict.head);
                if !self.0.head.load(Relaxed) {
                    *self.0.more.lock() = strict.more;
                    self.0.has_more.store(true, Relaxed);
                }
                Some((strict.replaces, strict.head))
            }
            // It is for hyper to report the error.
            Repair::Incomplete | Repair::Invalid => {
                self.0.head.store(false, Relaxed);
                Some((bytes.len(), bytes.to_vec()))
            }
        }
    }
}

//! Writes HTTP/1 headers. Some devices and scripts match names such as `Content-Length` literally.

use http::{HeaderMap, HeaderName};

/// How the names of headers are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum HeaderCase {
    #[default]
    Lower,
    /// Each word is capitalized, as by Traefik.
    Title,
}

impl HeaderCase {
    pub(crate) fn new(is_title: bool) -> Self {
        if is_title { Self::Title } else { Self::Lower }
    }

    /// Appends the line of a header.
    pub(crate) fn write(self, to: &mut Vec<u8>, name: &HeaderName, value: &[u8]) {
        let start = to.len();
        to.extend_from_slice(name.as_str().as_bytes());
        if self == Self::Title {
            let words = to.get_mut(start..).unwrap_or_default().split_mut(|byte| *byte == b'-');
            words.filter_map(<[u8]>::first_mut).for_each(u8::make_ascii_uppercase);
        }
        to.extend_from_slice(b": ");
        to.extend_from_slice(value);
        to.extend_from_slice(b"\r\n");
    }

    /// Appends the lines of several headers.
    pub(crate) fn write_all(self, to: &mut Vec<u8>, headers: &HeaderMap) {
        headers.iter().for_each(|(name, value)| self.write(to, name, value.as_bytes()));
    }
}

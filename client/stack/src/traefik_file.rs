//! Reads the middlewares and servers transports in a dynamic configuration of Traefik, in YAML.

use crate::report::{Place, Problems, Report};
use crate::variables::Variables;
use crate::yaml::{Content, Entry, Node};
use crate::{encoding, yaml};
use std::sync::Arc;

/// What a dynamic configuration of Traefik defines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TraefikFile {
    /// Options by `NAME.KEY`, with the keys of Traefik's labels. Those of a servers transport are
    /// below `NAME.serverstransport`.
    pub options: Vec<(String, String)>,
    /// Notes on the parts of the file that were skipped.
    pub hints: Vec<String>,
}

impl TraefikFile {
    /// Reads the contents of the file with this name.
    ///
    /// # Errors
    /// It is not such a configuration, or defines neither a middleware nor a transport.
    pub fn read(name: &str, bytes: &[u8]) -> Result<Self, Problems> {
        let (file, report) = (Arc::<str>::from(name), Report::default());
        let at = |line, column| Place { file: Arc::clone(&file), line, column };
        let mut reader = Reader { report: &report, options: Vec::new() };
        match encoding::decode(bytes) {
            Err(error) => report.reject(&at(error.line, error.column), error.reason),
            Ok(text) => reader.text(&text, &at(1, 1)),
        }
        let options = reader.options;
        if options.is_empty() && report.is_clean() {
            let text = "expected Traefik's dynamic configuration in YAML, with http.middlewares or \
                        http.serversTransports";
            report.reject(&at(1, 1), text);
        }
        report.finish(options).map(|(options, hints)| Self { options, hints })
    }
}

struct Reader<'a> {
    report: &'a Report,
    options: Vec<(String, String)>,
}

impl Reader<'_> {
    fn text(&mut self, text: &str, start: &Place) {
        let is_template = |line: &str| {
            let before = line.split_once("{{").map(|(before, _)| before);
            before.is_some_and(|before| !before.starts_with('#') && !before.contains(" #"))
        };
        if let Some(index) = text.lines().position(is_template) {
            let place = Place { line: index + 1, ..start.clone() };
            return self.report.reject(&place, "templates are not supported: write the value");
        }
        // Password hashes are full of dollar signs, which mean nothing to Traefik here.
        let verbatim = Variables::new(&|_| None, true);
        let Some(root) = yaml::parse(&start.file, text, &verbatim, self.report) else {
            return;
        };
        for section in root.entries() {
            if !section.key.eq_ignore_ascii_case("http") {
                self.skip(section);
                continue;
            }
            for kind in self.map(section) {
                match kind.key.to_ascii_lowercase().as_str() {
                    "middlewares" => self.definitions(kind, ""),
                    "serverstransports" => self.definitions(kind, ".serverstransport"),
                    _ => self.skip(kind),
                }
            }
        }
    }

    fn skip(&self, entry: &Entry) {
        let text = "is skipped: only http.middlewares and http.serversTransports are read";
        self.report.hint(&entry.place, format!("{} {text}", entry.key));
    }

    fn map<'n>(&self, entry: &'n Entry) -> &'n [Entry] {
        if !matches!(entry.value.content, Content::Map(_) | Content::Null) {
            let text = format!("{} must be a map, not {}", entry.key, entry.value.noun());
            self.report.reject(&entry.place, text);
        }
        entry.value.entries()
    }

    fn definitions(&mut self, kind: &Entry, infix: &str) {
        for named in self.map(kind) {
            let (name, parts) = (&named.key, self.map(named));
            if name.contains(['.', '@']) {
                self.report.reject(&named.place, format!("rename {name}: a name has no . or @"));
            } else if parts.is_empty() {
                let text = format!("{name} has no options: check the indentation below it");
                self.report.reject(&named.place, text);
            }
            for part in parts {
                let key = format!("{name}{infix}.{}", part.key);
                // As in `compress:` without options.
                if part.value.content == Content::Null && infix.is_empty() {
                    self.options.push((key, "true".into()));
                } else {
                    self.value(key, &part.value);
                }
            }
        }
    }

    fn value(&mut self, key: String, node: &Node) {
        match &node.content {
            Content::Null => self.options.push((key, String::new())),
            Content::Text { text, .. } => self.options.push((key, text.clone())),
            Content::Map(entries) if entries.is_empty() => self.options.push((key, "true".into())),
            Content::Map(entries) => {
                for entry in entries {
                    self.value(format!("{key}.{}", entry.key), &entry.value);
                }
            }
            Content::List(items) => {
                match items.iter().map(Node::text).collect::<Option<Vec<_>>>() {
                    Some(texts) => self.options.push((key, texts.join(","))),
                    None => {
                        for (index, item) in items.iter().enumerate() {
                            self.value(format!("{key}[{index}]"), item);
                        }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "http:
  routers: {a: {rule: Host(`a.test`)}}
  middlewares:
    staff:
      basicAuth:
        users: ['ada:$apr1$x$y', 'bob:$$2y$HOME']
    zip:
      compress: {}
    plain:
      headers: # no {{ template }}
        customResponseHeaders:
          Server:
  serversTransports:
    unchecked:
      insecureSkipVerify: true
";

    #[test]
    fn options_get_the_keys_of_labels_however_the_file_was_saved() {
        let expected = [
            ("staff.basicAuth.users", "ada:$apr1$x$y,bob:$$2y$HOME"),
            ("zip.compress", "true"),
            ("plain.headers.customResponseHeaders.Server", ""),
            ("unchecked.serverstransport.insecureSkipVerify", "true"),
        ];
        for text in [FILE.to_owned(), format!("\u{feff}{}", FILE.replace('\n', "\r\n"))] {
            let read = TraefikFile::read("f.yml", text.as_bytes()).unwrap();
            assert_eq!(read.options, expected.map(|(key, value)| (key.into(), value.into())));
            assert!(read.hints[0].starts_with("f.yml:2:3: routers is skipped"), "{read:?}");
        }
    }

    #[test]
    fn a_file_that_would_be_misread_is_rejected() {
        for (text, part) in [
            ("", "f.yml:1:1"),
            ("entryPoints:\n  web: {address: ':80'}\n", "expected Traefik's dynamic"),
            ("http:\n  middlewares:\n    a:\n    basicAuth: {users: [a]}\n", "a has no options"),
            ("http:\n  middlewares:\n    - a\n", "must be a map"),
            ("http:\n  middlewares:\n    a.b: {compress: {}}\n", "rename a.b"),
            (
                "http:\n  middlewares:\n    a: {addPrefix: {prefix: '{{ env \"P\" }}'}}\n",
                "templates",
            ),
        ] {
            let error = TraefikFile::read("f.yml", text.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(part), "{text}: {error}");
        }
    }
}

//! Puts notifications into words for people, within the size that a service takes.

use crate::notifications::console_link::{console_url, page};
use crate::notifications::escape::escape;
use crate::problems::Problem;
use crate::store::State;
use chrono::{DateTime, SecondsFormat};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_proto::object::{Cluster, Notification, NotificationStatus, Receiver};
use weft_proto::problem::Severity;
use weft_proto::time::Timestamp;

/// Maximum number of lines of a task in a message.
pub const LOG_LINES: u8 = 10;

/// What is sent at once: one notification, or a burst of them.
#[derive(Clone, Debug)]
pub struct Message {
    /// The most important notification.
    pub first: Notification,
    pub(super) others: Vec<Notification>,
    /// Last lines of tasks, by the key of the problem that they explain.
    pub logs: BTreeMap<String, Vec<String>>,
    /// The recipients of an email that it is not for, by their positions in the receiver's list.
    pub skipped: BTreeSet<usize>,
    pub(super) cluster: Option<Arc<Cluster>>,
    pub(super) console: Option<String>,
}

/// The parts of a message, escaped for a service.
#[derive(Debug)]
pub(super) struct Text {
    pub(super) title: String,
    pub(super) details: String,
    pub(super) footer: String,
    pub(super) link: Option<String>,
}

impl Text {
    /// Returns all but the title.
    pub(super) fn body(&self) -> String {
        join([self.details.as_str(), &self.footer, self.link.as_deref().unwrap_or_default()])
    }

    pub(super) fn whole(&self) -> String {
        format!("{}\n{}", self.title, self.body())
    }
}

impl Message {
    /// Creates a message with one notification.
    pub fn new(state: &State, first: Notification) -> Message {
        let (cluster, console) = (state.cluster().cloned(), console_url(state));
        Message {
            first,
            others: Vec::new(),
            logs: BTreeMap::new(),
            skipped: BTreeSet::new(),
            cluster,
            console,
        }
    }

    /// Returns its notifications.
    pub fn all(&self) -> impl Iterator<Item = &Notification> {
        [&self.first].into_iter().chain(&self.others)
    }

    /// Returns what to send if its content is refused: first only the titles, then not even those.
    pub fn fallbacks(&self) -> [Message; 2] {
        [true, false].map(|has_titles| {
            let mut brief = Message { logs: BTreeMap::new(), console: None, ..self.clone() };
            for news in [&mut brief.first].into_iter().chain(&mut brief.others) {
                news.text.clear();
                if !has_titles {
                    "A problem in the cluster".clone_into(&mut news.title);
                }
            }
            "This receiver has refused the details. Run: weft problem history"
                .clone_into(&mut brief.first.text);
            brief
        })
    }

    pub(super) fn cluster_name(&self) -> String {
        self.cluster.as_ref().map(|cluster| cluster.display_name()).unwrap_or_default()
    }

    pub(super) fn link(&self) -> Option<String> {
        let key = if self.others.is_empty() { self.first.key.as_str() } else { "" };
        Some(page(self.console.as_ref()?, key))
    }

    pub(super) fn log_of(&self, news: &Notification) -> &[String] {
        self.logs.get(&news.key).map(Vec::as_slice).unwrap_or_default()
    }

    /// Writes each character with `write`, in at most `max` bytes. Older lines of logs give way first,
    /// then the details of a burst, then its last titles; never the cluster's name.
    pub(super) fn text(&self, max: usize, write: fn(char, &mut String)) -> Text {
        // A phone shows only the title, and several clusters may share a channel.
        let name = self.cluster.as_ref().and_then(|cluster| cluster.settings.name.as_ref());
        let mut title =
            name.map(|name| format!("[{name}] ")).unwrap_or_default() + &heading(&self.first);
        let count = self.others.len();
        if count > 0 {
            title = format!("{title} (and {count} more)");
        }
        let since = match self.first.status {
            NotificationStatus::Problem => "since",
            NotificationStatus::Resolved => "over since",
            NotificationStatus::Test | NotificationStatus::Heartbeat => "at",
        };
        let footer =
            format!("Weft cluster {}, {since} {}", self.cluster_name(), time(self.first.at));
        let mut text = Text {
            title: escape(&title, max / 4, write),
            details: String::new(),
            footer: escape(&footer, max / 4, write),
            link: self.link().filter(|link| link.len() <= max / 4),
        };
        let room = max.saturating_sub(text.whole().len() + 1);
        let complete = (0..=usize::from(LOG_LINES)).rev().map(|lines| self.details(lines));
        let brief = (0..=count).rev().map(|shown| self.titles(shown));
        text.details = complete
            .chain(brief)
            .map(|details| escape(&details, usize::MAX, write))
            .find(|details| details.len() <= room)
            .unwrap_or_else(|| escape(&self.first.text, room, write));
        text
    }

    /// Describes every notification, with so many lines of its log.
    fn details(&self, lines: usize) -> String {
        let describe = |heading: &str, news: &Notification| {
            let log = self.log_of(news);
            let quoted: Vec<String> = log
                .iter()
                .skip(log.len().saturating_sub(lines))
                .map(|line| format!("| {line}"))
                .collect();
            let label = if quoted.is_empty() { "" } else { "Last lines:" };
            join([heading, &news.text, label, &quoted.join("\n")])
        };
        let mut blocks = vec![describe("", &self.first)];
        blocks.extend(self.others.iter().map(|news| describe(&heading(news), news)));
        blocks.join("\n\n").trim_start().to_owned()
    }

    /// Describes the first notification, and names so many of the others.
    fn titles(&self, shown: usize) -> String {
        let mut lines = vec![self.first.text.clone(), String::new()];
        lines.extend(self.others.iter().take(shown).map(heading));
        if shown < self.others.len() {
            lines
                .push(format!("And {} more. Run: weft problem history", self.others.len() - shown));
        }
        lines.join("\n").trim().to_owned()
    }
}

/// Checks whether a receiver may see the output that explains a problem. If that affects several
/// stacks, the task may be another's.
pub fn may_see(receiver: &Receiver, problem: &Problem) -> bool {
    receiver.options.logs
        && receiver.stack.as_ref().is_none_or(|stack| problem.stacks.iter().eq([stack.as_str()]))
}

/// Returns the title for programs.
pub(super) fn title(news: &Notification) -> String {
    let prefix = if news.status == NotificationStatus::Resolved { "Resolved: " } else { "" };
    format!("{prefix}{}", news.title)
}

/// Returns the title for people.
fn heading(news: &Notification) -> String {
    match (news.status, news.severity) {
        _ if news.is_reminder => format!("Reminder: {}", news.title),
        (NotificationStatus::Problem, Some(Severity::Warning)) => {
            format!("Warning: {}", news.title)
        }
        _ => title(news),
    }
}

pub(super) fn time(at: Timestamp) -> String {
    let time = DateTime::from_timestamp_millis(at.as_millis()).unwrap_or_default();
    time.to_rfc3339_opts(SecondsFormat::Secs, true)
}

/// Escapes nothing.
pub(super) fn plain(c: char, out: &mut String) {
    out.push(c);
}

/// Joins the parts that are not empty as lines.
fn join<const N: usize>(parts: [&str; N]) -> String {
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
}

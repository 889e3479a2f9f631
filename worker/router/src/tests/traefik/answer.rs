//! Describes what a proxy did with a request, and stores Traefik's answers as text.

use super::cases::{self, Deployment};
use super::requests::Request;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// The status of a response, and what matters of its headers and of the request that a task got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    /// 0 if there was no response.
    pub(super) status: u16,
    pub(super) fields: BTreeMap<String, String>,
}

impl Answer {
    pub(super) fn field(&self, name: &str) -> Option<&str> {
        self.fields.get(name).map(String::as_str)
    }

    /// Whether the request reached a task.
    pub(super) fn is_served(&self) -> bool {
        self.fields.contains_key("task")
    }

    /// Whether a guard kept the request from the task.
    pub(super) fn is_guarded(&self) -> bool {
        matches!(self.status, 401 | 403) || self.fields.contains_key("guard")
    }

    /// Lists the fields that have another value in `other`.
    pub(super) fn differences<'a>(&'a self, other: &'a Self) -> BTreeSet<&'a str> {
        let names = self.fields.keys().chain(other.fields.keys()).map(String::as_str);
        let status = (self.status != other.status).then_some("status");
        names.filter(|name| self.field(name) != other.field(name)).chain(status).collect()
    }

    /// The answer with this status and task, if nothing about the request was changed.
    fn usual(status: u16, task: Option<&str>, request: &Request) -> Self {
        let Some(task) = task else {
            return Self { status, fields: BTreeMap::new() };
        };
        let (proto, port) = if request.tls.is_some() { ("https", "443") } else { ("http", "80") };
        let client = request.client.to_string();
        let fields = [
            ("task", task),
            ("target", &request.target),
            ("host", &request.host),
            ("for", &client),
            ("real-ip", &client),
            ("proto", proto),
            ("port", port),
            ("forwarded-host", &request.host),
        ];
        let passed = request.headers.iter().copied();
        let passed = passed.filter(|(name, _)| ["authorization", "remote-user"].contains(name));
        let fields = fields.into_iter().chain(passed);
        Self { status, fields: fields.map(|(name, value)| (name.into(), value.into())).collect() }
    }

    /// Writes the status, the task, and the fields that are not as usual, separated by tabs.
    pub(super) fn encode(&self, request: &Request) -> String {
        let task = self.field("task");
        let mut line = format!("{} {}", self.status, task.unwrap_or("-"));
        for name in self.differences(&Self::usual(self.status, task, request)) {
            match self.field(name) {
                Some(value) => write!(line, "\t{name}={value}").unwrap(),
                None => write!(line, "\t{name}").unwrap(),
            }
        }
        line
    }

    fn decode(line: &str, request: &Request) -> Self {
        let mut parts = line.split('\t');
        let (status, task) = parts.next().unwrap().split_once(' ').unwrap();
        let task = Some(task).filter(|task| *task != "-");
        let mut answer = Self::usual(status.parse().unwrap(), task, request);
        for part in parts {
            match part.split_once('=') {
                Some((name, value)) => answer.fields.insert(name.into(), value.into()),
                None => answer.fields.remove(part),
            };
        }
        answer
    }
}

/// Precedes the second answer of a line, which is left out if it equals the first.
const OTHERWISE: &str = " | ";

/// Traefik's answers to the cases of a seed.
pub(super) struct Recording {
    pub(super) version: String,
    pub(super) seed: u64,
    pub(super) deployments: Vec<Deployment>,
    /// In the order of the deployments and their requests.
    pub(super) answers: Vec<Answer>,
    /// The same for each [`Deployment::otherwise`].
    pub(super) otherwise: Vec<Answer>,
}

impl Recording {
    pub(super) fn encode(&self) -> String {
        let Self { version, seed, deployments, answers, otherwise } = self;
        let (cases, hash) = (answers.len(), cases::hash(deployments));
        let mut text = format!(
            "# Written by `make traefik-judge`: one line for each case, see answer.rs.\n\
             traefik {version}\nseed {seed}\ncases {cases}\nsha256 {hash}\n"
        );
        let requests = deployments.iter().flat_map(|deployment| &deployment.requests);
        for ((answer, other), request) in answers.iter().zip(otherwise).zip(requests) {
            text.push_str(&answer.encode(request));
            if other != answer {
                write!(text, "{OTHERWISE}{}", other.encode(request)).unwrap();
            }
            text.push('\n');
        }
        text
    }

    pub(super) fn decode(text: &str) -> Self {
        let mut lines = text.lines().skip(1);
        let mut value = |key| lines.next().and_then(|line| line.strip_prefix(key)).unwrap();
        let version = value("traefik ").to_owned();
        let seed = value("seed ").parse().unwrap();
        let cases = value("cases ").parse().unwrap();
        let deployments = cases::generate(seed, cases);
        let same = value("sha256 ") == cases::hash(&deployments);
        assert!(same, "the generator has changed: run `make traefik-judge`");
        let requests = deployments.iter().flat_map(|deployment| &deployment.requests);
        let decode = |(line, request): (&str, &Request)| {
            let (first, second) = line.split_once(OTHERWISE).unwrap_or((line, line));
            (Answer::decode(first, request), Answer::decode(second, request))
        };
        let (answers, otherwise): (Vec<_>, _) = lines.zip(requests).map(decode).unzip();
        assert_eq!(answers.len(), cases, "the recording is incomplete");
        Self { version, seed, deployments, answers, otherwise }
    }
}

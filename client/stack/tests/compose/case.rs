//! A project with its command line, and the values that are read from it.

use std::collections::BTreeMap;
use std::fmt;

/// Name of the stack, and of Compose's project.
pub(crate) const STACK: &str = "shop";

/// The directory in which commands run. Its parent is the root of a project's files.
pub(crate) const HERE: &str = "app";

/// Variables that every command has.
const ENVIRONMENT: [(&str, &str); 3] = [("SET", "set"), ("EMPTY", ""), ("ODD", "a $SET \"b\\n")];

/// Values by name, such as `web env A`, or why the project is rejected.
pub(crate) type Answer = Result<BTreeMap<String, String>, String>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Case {
    pub(crate) files: BTreeMap<String, String>,
    pub(crate) environment: BTreeMap<&'static str, &'static str>,
    /// Values of `-f` or `-c`.
    pub(crate) named: Vec<&'static str>,
    /// Values of `--env-file`.
    pub(crate) env_files: Vec<&'static str>,
    /// Whether the command line names the stack.
    pub(crate) is_named: bool,
    /// Whether Weft must reject the project if Compose does.
    pub(crate) is_strict: bool,
    /// The path of a file that was not generated.
    pub(crate) origin: String,
}

impl Case {
    pub(crate) fn empty() -> Case {
        Case { environment: ENVIRONMENT.into(), is_named: true, ..Case::default() }
    }

    /// A project with this stack file.
    pub(crate) fn of(text: &str) -> Case {
        let mut case = Case::empty();
        case.file("app/compose.yaml", text);
        case
    }

    pub(crate) fn file(&mut self, path: &str, text: &str) {
        self.files.insert(path.to_owned(), text.to_owned());
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.environment.iter().try_for_each(|(name, value)| write!(f, "{name}='{value}' "))?;
        f.write_str("docker-compose")?;
        self.named.iter().try_for_each(|path| write!(f, " -f {path}"))?;
        self.env_files.iter().try_for_each(|path| write!(f, " --env-file {path}"))?;
        writeln!(f, "{} config", if self.is_named { " -p shop" } else { "" })?;
        self.files
            .iter()
            .try_for_each(|(path, text)| writeln!(f, "== {path}\n{}", text.trim_end_matches('\n')))
    }
}

/// Writes an answer as a line of JSON. Compose's messages are left out: they vary from run to run.
pub(crate) fn encode(answer: &Answer) -> String {
    serde_json::to_string(&answer.as_ref().ok()).unwrap()
}

pub(crate) fn decode(line: &str) -> Answer {
    serde_json::from_str::<Option<_>>(line).unwrap().ok_or_else(String::new)
}

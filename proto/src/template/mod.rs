//! Parses and expands Go templates as Swarm mode has them: `{{.Node.Hostname}}`,
//! `{{if eq .Task.Slot "1"}}..{{end}}`. What a template can read is known when it is parsed, and
//! its work is limited, since managers expand the templates of all users.

mod functions;
mod plain;
mod program;
mod reads;
#[cfg(test)]
mod tests;

use plain::Part;
use program::Program;
use std::fmt;

/// A parsed template.
#[derive(Clone, Debug)]
pub struct Template {
    body: Body,
    context: TemplateContext,
}

#[derive(Clone, Debug)]
enum Body {
    Plain(Vec<Part>),
    Program(Program),
}

/// A placeholder.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Field {
    /// `.Service.ID`
    ServiceId,
    /// `.Service.Name`
    ServiceName,
    /// `index .Service.Labels "KEY"`, and `.Service.Labels.KEY`
    ServiceLabel(String),
    /// `.Service.Labels` as a whole, or with a computed key. It has no value of its own.
    ServiceLabels,
    /// `.Node.Platform.OS`
    NodeOs,
    /// `.Node.Platform.Architecture`
    NodeArchitecture,
    /// `.Node.ID`
    NodeId,
    /// `.Node.Hostname`
    NodeHostname,
    /// `.Task.ID`
    TaskId,
    /// `.Task.Name`
    TaskName,
    /// `.Task.Slot`
    TaskSlot,
    /// `secret "TARGET"`: the data of the task's secret at this target.
    Secret(String),
    /// `config "TARGET"`: the data of the task's config at this target.
    Config(String),
    /// `env "NAME"`: a variable of the task's environment.
    Env(String),
}

/// Where a template is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TemplateContext {
    /// A service's spec, which every user may read: secrets are not available.
    Spec,
    /// A host name or the source of a mount. Managers expand these too, to the same result as the
    /// node, so its architecture is not available either.
    Name,
    /// The data of a secret or config.
    Data,
}

impl TemplateContext {
    /// Longest result, and most that the functions of a template may return in total, in bytes.
    const fn max_bytes(self) -> usize {
        match self {
            // As large as a whole spec.
            Self::Spec | Self::Name => 128 << 10,
            Self::Data => 1 << 20,
        }
    }

    /// Most words that one expansion evaluates. Each round of a loop counts as all words in loops.
    const fn max_steps(self) -> u64 {
        match self {
            Self::Spec | Self::Name => 2_000,
            Self::Data => 20_000,
        }
    }
}

/// Error of parsing a template.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// Not Go's template syntax, or a part of it that is not supported.
    #[error("invalid template: {0}; for {{{{ as text, write {{{{\"{{{{\"}}}}")]
    Syntax(String),
    /// Unknown placeholder or function.
    #[error(
        "unknown placeholder {{{{{0}}}}}: expected .Service.ID, .Service.Name, index \
         .Service.Labels \"KEY\", .Node.ID, .Node.Hostname, .Node.Platform.OS, \
         .Node.Platform.Architecture, .Task.ID, .Task.Name or .Task.Slot, and in secrets and \
         configs also secret \"TARGET\", config \"TARGET\" and env \"NAME\"; for {{{{ as text, \
         write {{{{\"{{{{\"}}}}"
    )]
    Unknown(String),
    /// Placeholder that would copy secret data into a readable spec.
    #[error(
        "the placeholder {{{{{0}}}}} is for secrets and configs only (--template): here every \
         user who can inspect the service could read it"
    )]
    Misplaced(String),
    /// The node's architecture in a name.
    #[error(
        "the placeholder {{{{.Node.Platform.Architecture}}}} is not available in host names and \
         mounts: use a service for each architecture, with a constraint on node.platform.arch"
    )]
    Architecture,
    /// Too many actions.
    #[error("the template has more than {0}: shorten it")]
    TooLarge(String),
}

/// Error of expanding a template. It never contains the data of a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExpandError {
    /// A placeholder has no value.
    #[error("the task has no {0}")]
    Missing(Field),
    /// The result, or what was computed on the way, is too long.
    #[error("has more than {} KiB with all placeholders filled in", .0 >> 10)]
    TooLong(usize),
    /// Its loops have too many rounds.
    #[error("takes more than {0} steps: shorten its loops")]
    TooManySteps(u64),
    /// A function failed.
    #[error("{0}")]
    Failed(String),
}

impl Template {
    /// Parses a template.
    ///
    /// # Errors
    /// It is invalid or too large, or reads what is unknown or not available in this context.
    pub fn parse(text: &str, context: TemplateContext) -> Result<Template, TemplateError> {
        let body = match plain::parse(text) {
            Some(parts) => Body::Plain(parts),
            None => Body::Program(Program::parse(text, context)?),
        };
        let template = Template { body, context };
        for field in template.fields() {
            let private = matches!(field, Field::Secret(_) | Field::Config(_) | Field::Env(_));
            if private && context != TemplateContext::Data {
                return Err(TemplateError::Misplaced(field.to_string().chars().take(60).collect()));
            }
            if *field == Field::NodeArchitecture && context == TemplateContext::Name {
                return Err(TemplateError::Architecture);
            }
        }
        Ok(template)
    }

    /// Checks whether a text is a template with more than text and single placeholders. Older
    /// releases do not read it, and a few sample values do not show all of its results.
    pub fn is_program(text: &str, context: TemplateContext) -> bool {
        text.contains("{{") && plain::parse(text).is_none() && Program::parse(text, context).is_ok()
    }

    /// Placeholders that it can read, on any of its branches.
    pub fn fields(&self) -> impl Iterator<Item = &Field> {
        let all: Vec<&Field> = match &self.body {
            Body::Plain(parts) => placeholders(parts),
            Body::Program(program) => program.reads.fields.iter().collect(),
        };
        all.into_iter()
    }

    /// Placeholders without which it cannot be expanded.
    pub fn required(&self) -> Vec<&Field> {
        match &self.body {
            Body::Plain(parts) => placeholders(parts),
            Body::Program(program) => program.reads.required.iter().collect(),
        }
    }

    /// Expands the template. `known` lists the labels, variables, secrets and configs that exist.
    ///
    /// # Errors
    /// A value is missing, a function fails, or a limit is reached.
    pub fn expand(
        &self,
        known: &[Field],
        value: impl Fn(&Field) -> Option<Vec<u8>>,
    ) -> Result<Vec<u8>, ExpandError> {
        let parts = match &self.body {
            Body::Plain(parts) => parts,
            Body::Program(program) => return program.run(self.context, known, &value),
        };
        let mut out = Vec::new();
        for part in parts {
            match part {
                Part::Text(text) => out.extend_from_slice(text.as_bytes()),
                Part::Field(field) => {
                    let data = value(field).ok_or_else(|| ExpandError::Missing(field.clone()))?;
                    out.extend_from_slice(&zeroize::Zeroizing::new(data));
                }
            }
            if out.len() > self.context.max_bytes() {
                return Err(ExpandError::TooLong(self.context.max_bytes()));
            }
        }
        Ok(out)
    }
}

fn placeholders(parts: &[Part]) -> Vec<&Field> {
    parts
        .iter()
        .filter_map(|part| match part {
            Part::Field(field) => Some(field),
            Part::Text(_) => None,
        })
        .collect()
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Field::ServiceId => f.write_str(".Service.ID"),
            Field::ServiceName => f.write_str(".Service.Name"),
            Field::ServiceLabel(key) => write!(f, "index .Service.Labels {key:?}"),
            Field::ServiceLabels => f.write_str(".Service.Labels"),
            Field::NodeOs => f.write_str(".Node.Platform.OS"),
            Field::NodeArchitecture => f.write_str(".Node.Platform.Architecture"),
            Field::NodeId => f.write_str(".Node.ID"),
            Field::NodeHostname => f.write_str(".Node.Hostname"),
            Field::TaskId => f.write_str(".Task.ID"),
            Field::TaskName => f.write_str(".Task.Name"),
            Field::TaskSlot => f.write_str(".Task.Slot"),
            Field::Secret(target) => write!(f, "secret {target:?}"),
            Field::Config(target) => write!(f, "config {target:?}"),
            Field::Env(name) => write!(f, "env {name:?}"),
        }
    }
}

//! Finds everything that a Go template can read, without running it.

use super::functions::{BUILT_IN, LOOKUPS};
use super::{Field, TemplateContext, TemplateError};
use gotmpl::parse::{BranchNode, CommandNode, Expr, ListNode, Node, PipeNode, SmolStr};
use std::collections::BTreeSet;

/// Path of the service's labels.
pub(super) const LABELS: &str = ".Service.Labels";

/// Placeholders without a key. Each is displayed as its path.
pub(super) const LEAVES: [Field; 9] = [
    Field::ServiceId,
    Field::ServiceName,
    Field::NodeId,
    Field::NodeHostname,
    Field::NodeOs,
    Field::NodeArchitecture,
    Field::TaskId,
    Field::TaskName,
    Field::TaskSlot,
];

/// Paths that lead to further fields.
const GROUPS: [&str; 6] = ["", ".Service", LABELS, ".Node", ".Node.Platform", ".Task"];

/// What a template reads, and how much work it is.
#[derive(Clone, Debug, Default)]
pub(super) struct Reads {
    pub(super) fields: BTreeSet<Field>,
    /// Those that are read outside of all branches, and have no default.
    pub(super) required: BTreeSet<Field>,
    /// Whether it calls `secret`.
    pub(super) secrets: bool,
    /// Number of its words, and of those in loops.
    pub(super) words: u64,
    pub(super) words_in_loops: u64,
}

/// What an expression stands for: one of [`GROUPS`], or with `None` a string, number or boolean.
type Group = Option<&'static str>;

struct Walk {
    reads: Reads,
    context: TemplateContext,
    variables: Vec<(SmolStr, Group)>,
    branches: u32,
    loops: u32,
}

pub(super) fn of(tree: &ListNode, context: TemplateContext) -> Result<Reads, TemplateError> {
    let variables = vec![("$".into(), Some(""))];
    let mut walk = Walk { reads: Reads::default(), context, variables, branches: 0, loops: 0 };
    walk.list(tree, Some(""))?;
    Ok(walk.reads)
}

impl Walk {
    fn step(&mut self) -> Result<(), TemplateError> {
        self.reads.words += 1;
        self.reads.words_in_loops += u64::from(self.loops > 0);
        let max = self.context.max_steps();
        if self.reads.words > max {
            return Err(TemplateError::TooLarge(format!("{max} words in its actions")));
        }
        Ok(())
    }

    fn list(&mut self, list: &ListNode, dot: Group) -> Result<(), TemplateError> {
        let outer = self.variables.len();
        for node in &list.nodes {
            self.step()?;
            match node {
                Node::Text(_) => {}
                Node::Break(_) | Node::Continue(_) if self.loops > 0 => {}
                Node::Break(_) | Node::Continue(_) => {
                    return Err(syntax("break and continue need a range"));
                }
                Node::List(list) => self.list(list, dot)?,
                Node::Action(action) => {
                    let group = self.pipe(&action.pipe, dot)?;
                    if action.pipe.decl.is_empty() {
                        self.value(group)?;
                    }
                    self.declare(&action.pipe, group)?;
                }
                Node::If(branch) | Node::With(branch) | Node::Range(branch) => {
                    self.branch(node, branch, dot)?;
                }
                Node::Template(_) | Node::Define(_) => return Err(named_templates()),
            }
        }
        self.variables.truncate(outer);
        Ok(())
    }

    fn branch(
        &mut self,
        node: &Node,
        branch: &BranchNode,
        dot: Group,
    ) -> Result<(), TemplateError> {
        let outer = self.variables.len();
        let is_loop = matches!(node, Node::Range(_));
        let group = self.pipe(&branch.pipe, dot)?;
        // The other groups are always true.
        if is_loop || group == Some(LABELS) {
            self.value(group)?;
        }
        let group = group.filter(|_| !is_loop);
        self.declare(&branch.pipe, group)?;
        self.branches += 1;
        self.loops += u32::from(is_loop);
        self.list(&branch.body, if matches!(node, Node::If(_)) { dot } else { group })?;
        self.loops -= u32::from(is_loop);
        if let Some(otherwise) = &branch.else_body {
            self.list(otherwise, dot)?;
        }
        self.branches -= 1;
        self.variables.truncate(outer);
        Ok(())
    }

    fn declare(&mut self, pipe: &PipeNode, group: Group) -> Result<(), TemplateError> {
        for name in &pipe.decl {
            if !pipe.is_assign {
                self.variables.push((name.clone(), group));
            } else if self.variable(name)? != group {
                return Err(syntax(&format!("{name} cannot change its type")));
            }
        }
        Ok(())
    }

    fn variable(&self, name: &str) -> Result<Group, TemplateError> {
        let found = self.variables.iter().rfind(|(known, _)| known == name);
        found.map(|(_, group)| *group).ok_or_else(|| unknown(name))
    }

    fn pipe(&mut self, pipe: &PipeNode, dot: Group) -> Result<Group, TemplateError> {
        let mut group = None;
        for (index, command) in pipe.commands.iter().enumerate() {
            self.value(group)?;
            group = self.command(command, index > 0, dot)?;
        }
        Ok(group)
    }

    fn command(
        &mut self,
        command: &CommandNode,
        piped: bool,
        dot: Group,
    ) -> Result<Group, TemplateError> {
        let (name, args) = match command.args.as_slice() {
            [Expr::Identifier(_, name), args @ ..] => (name.as_str(), args),
            [only] if !piped => return self.expression(only, dot),
            _ => return Err(syntax("only a function can have arguments")),
        };
        self.step()?;
        let constant = match args.last() {
            Some(Expr::String(_, text)) if !piped => Some(text.to_string()),
            Some(_) | None => None,
        };
        if let Some((_, field)) = LOOKUPS.iter().find(|(known, _)| *known == name) {
            if self.context != TemplateContext::Data {
                let key = constant.map(|key| field(key.chars().take(40).collect()).to_string());
                return Err(TemplateError::Misplaced(key.unwrap_or_else(|| name.to_owned())));
            }
            if args.len() + usize::from(piped) != 1 {
                return Err(syntax(&format!("{name} takes one argument")));
            }
            self.reads.secrets |= name == "secret";
            // As in Swarm mode, a variable that is not set is empty.
            constant.clone().into_iter().for_each(|key| self.read(field(key), name != "env"));
        } else if !BUILT_IN.contains(&name) {
            return Err(unknown(name));
        }
        // These do not evaluate all of their arguments.
        let lazy = u32::from(matches!(name, "and" | "or"));
        self.branches += lazy;
        for argument in args {
            match (self.expression(argument, dot)?, &constant) {
                (Some(LABELS), Some(key)) if name == "index" && args.len() == 2 => {
                    self.read(Field::ServiceLabel(key.clone()), false);
                }
                (group, _) => self.value(group)?,
            }
        }
        self.branches -= lazy;
        Ok(None)
    }

    fn expression(&mut self, expression: &Expr, dot: Group) -> Result<Group, TemplateError> {
        self.step()?;
        let (base, names) = match expression {
            Expr::String(..) | Expr::Number(..) | Expr::Bool(..) | Expr::Nil(_) => return Ok(None),
            Expr::Dot(_) => return Ok(dot),
            Expr::Pipe(_, pipe) => return self.pipe(pipe, dot),
            // A call without arguments, which none of the functions is useful for.
            Expr::Identifier(_, name) => return Err(unknown(name)),
            Expr::Field(_, names) => (dot, names),
            Expr::Variable(_, name, names) => (self.variable(name)?, names),
            Expr::Chain(_, inner, names) => (self.expression(inner, dot)?, names),
        };
        if names.is_empty() {
            return Ok(base);
        }
        let path = format!("{}.{}", base.unwrap_or_default(), names.join("."));
        if base.is_none() {
            return Err(unknown(&path));
        }
        if let Some(group) = GROUPS.into_iter().find(|group| *group == path) {
            return Ok(Some(group));
        }
        let key = path.strip_prefix(".Service.Labels.").filter(|key| !key.contains('.'));
        let label = key.map(|key| Field::ServiceLabel(key.to_owned()));
        let field = label.or_else(|| LEAVES.into_iter().find(|leaf| leaf.to_string() == path));
        self.read(field.ok_or_else(|| unknown(&path))?, true);
        Ok(None)
    }

    /// Notes that the result of an expression is printed or passed to a function.
    fn value(&mut self, group: Group) -> Result<(), TemplateError> {
        match group {
            None => {}
            Some(LABELS) => self.read(Field::ServiceLabels, false),
            Some("") => return Err(unknown(".")),
            Some(path) => return Err(unknown(path)),
        }
        Ok(())
    }

    fn read(&mut self, field: Field, needed: bool) {
        if needed && self.branches == 0 {
            self.reads.required.insert(field.clone());
        }
        self.reads.fields.insert(field);
    }
}

fn unknown(name: &str) -> TemplateError {
    TemplateError::Unknown(name.chars().take(60).collect())
}

pub(super) fn syntax(problem: &str) -> TemplateError {
    TemplateError::Syntax(problem.chars().take(120).collect())
}

pub(super) fn named_templates() -> TemplateError {
    syntax("define, block and template are not supported, so repeat their text")
}

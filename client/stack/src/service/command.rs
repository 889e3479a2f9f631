//! Splits a command that is written as a string into arguments, as Docker Compose does.

/// Characters that a shell would act on.
const OPERATORS: [char; 5] = [';', '&', '|', '<', '>'];

/// The arguments of a command.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Split {
    pub(crate) words: Vec<String>,
    pub(crate) operator: Option<Operator>,
}

/// An operator of the shell outside of quotes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Operator {
    /// It ends the command, and the rest is dropped.
    Ends(String),
    /// It is in the middle of a word, such as a URL, and is kept. Compose would cut the word, which
    /// nobody intends, and `docker stack` does not.
    InWord(String),
}

/// Splits `text` at whitespace.
///
/// # Errors
/// What is missing at the end.
pub(crate) fn split(text: &str) -> Result<Split, &'static str> {
    // Compose rejects a backtick or `$(` that is not closed, but `docker stack` does not.
    words(text, true).or_else(|_| words(text, false))
}

/// With `substitutions`, `` `...` `` and `$(...)` are not split, though nothing runs them.
fn words(text: &str, substitutions: bool) -> Result<Split, &'static str> {
    let mut split = Split::default();
    let mut word: Option<String> = None;
    // The characters that close the open quote, and the open substitution.
    let (mut quote, mut group): (Option<char>, Option<char>) = (None, None);
    let mut rest = text.chars();
    loop {
        let here = rest.as_str();
        let Some(c) = rest.next() else { break };
        let bare = quote.is_none() && group.is_none();
        match c {
            '\\' if quote != Some('\'') => {
                let escaped = rest.next().ok_or("it ends with a backslash: remove it")?;
                word.get_or_insert_default().push(unescape(escaped));
            }
            c if bare && is_space(c) => split.words.extend(word.take()),
            c if quote == Some(c) => quote = None,
            '"' | '\'' if quote.is_none() && group != Some(')') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            c if bare && OPERATORS.contains(&c) => {
                let after = here.trim_start_matches(OPERATORS);
                let sign = here[..here.len() - after.len()].to_owned();
                // The number in `2>&1` belongs to the operator.
                word.take_if(|word| c == '>' && word.starts_with(|c: char| c.is_ascii_digit()));
                match &mut word {
                    Some(word) if after.starts_with(|c| !is_space(c)) => word.push_str(&sign),
                    Some(_) | None => {
                        split.operator = Some(Operator::Ends(sign));
                        break;
                    }
                }
                split.operator = Some(Operator::InWord(sign));
                rest = after.chars();
            }
            c => {
                let word = word.get_or_insert_default();
                match c {
                    c if quote.is_none() && group == Some(c) => group = None,
                    '`' if bare && substitutions => group = Some('`'),
                    '(' if bare && substitutions && word.ends_with('$') => group = Some(')'),
                    _ => {}
                }
                word.push(c);
            }
        }
    }
    if quote.is_some() || group.is_some() {
        return Err("a quote is not closed: add it");
    }
    split.words.extend(word);
    Ok(split)
}

fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\r' | '\n')
}

fn unescape(c: char) -> char {
    match c {
        'n' => '\n',
        't' => '\t',
        c => c,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_sign_starts_no_comment() {
        let words = split("run --tag #ops --readonly").unwrap().words;
        assert_eq!(words, ["run", "--tag", "#ops", "--readonly"]);
    }

    #[test]
    fn an_operator_ends_the_command_unless_it_is_inside_a_word() {
        let ends = |sign: &str| Some(Operator::Ends(sign.to_owned()));
        for (text, words, operator) in [
            ("a b && c", vec!["a", "b"], ends("&&")),
            ("a b; c", vec!["a", "b"], ends(";")),
            ("a 2>&1", vec!["a"], ends(">&")),
            ("a '&&' \\;", vec!["a", "&&", ";"], None),
            ("a ?x=1&y=2 b", vec!["a", "?x=1&y=2", "b"], Some(Operator::InWord("&".to_owned()))),
        ] {
            let words = words.into_iter().map(str::to_owned).collect();
            assert_eq!(split(text), Ok(Split { words, operator }), "{text}");
        }
    }

    #[test]
    fn what_only_docker_stack_accepts_is_split_at_spaces() {
        assert_eq!(split("--rule=Host(`a`) b").unwrap().words, ["--rule=Host(`a`)", "b"]);
        assert_eq!(split("a`b c $(d e").unwrap().words, ["a`b", "c", "$(d", "e"]);
    }
}

//! Generates `.env`, and the files of `env_file` and `label_file`.

use crate::case::Case;
use crate::random::Random;
use crate::values::{service, template};

/// Number of variables that the lines of each file choose from.
const VARIABLES: usize = 16;

fn value(random: &mut Random) -> String {
    const BARE: [&str; 12] =
        ["a", " ", " #c", "\t#c", "#", "a'b", "a\"b", "\\", "\\n", "\\$SET", "=", "$V2"];
    const DOUBLE: [&str; 20] = [
        "a", " ", " #c", "\n", "'", "\\\"", "\\\\", "\\n", "\\t", "\\r", "\\a", "\\c", "\\x",
        "\\$SET", "\\$", "\\0101", "\\012", "\\'", "${V3}", "$D1",
    ];
    const SINGLE: [&str; 10] = ["a", " ", " #c", "\n", "\"", "\\'", "\\\\", "\\n", "$SET", "$$"];
    let mixed = |random: &mut Random, pieces: &[&str]| {
        // A comment would cut a variable short.
        let piece = |random: &mut Random| match random.percent(40) {
            true => template(random, 1).replace('#', ""),
            false => random.text(2, pieces),
        };
        piece(random) + &piece(random)
    };
    let after = random.pick(&["", "", "", " ", " # c", "#c", " V9=next"]);
    match random.below(7) {
        0 => String::new(),
        1..4 => mixed(random, &BARE),
        4 | 5 => format!("\"{}\"{after}", mixed(random, &DOUBLE)),
        _ => format!("'{}'{after}", random.text(5, &SINGLE)),
    }
}

/// Returns a file whose variables start with one of `prefixes`.
fn file(random: &mut Random, prefixes: &[&str]) -> String {
    let mut text = random.pick(&["", "", "\u{feff}"]).to_owned();
    for _ in 0..VARIABLES {
        let name = format!("{}{}", random.pick(prefixes), random.below(VARIABLES));
        let start = random.pick(&["", "", "", "", " ", "\t", "export ", "export\t", "export  "]);
        let separator = random.pick(&["=", "=", "=", "=", " = ", "=\t", ": ", " : "]);
        text += &match random.below(12) {
            0 => random
                .pick(&["", "# it's a comment", "  # A=\"", "SET", "UNSET", "export D2"])
                .to_owned(),
            1 => random
                .pick(&["SET=file", "EMPTY=file", "a.b-c[0]=d", "1A=b", "export=a", "ü=a", "B:c"])
                .to_owned(),
            _ => format!("{start}{name}{separator}{}", value(random)),
        };
        text += random.pick(&["\n", "\n", "\n", "\r\n", "\n\n"]);
    }
    text
}

pub(crate) fn project(random: &mut Random) -> Case {
    let from_dot_env: String = (0..VARIABLES).map(|number| format!("D{number}, ")).collect();
    let files = random.pick(&["[a.env, b.env]", "[a.env, b.env, a.env]", "[b.env, {path: a.env}]"]);
    let own = random.pick(&["V1=own", "V2=own", "V3", "V1=, SET"]);
    let mut case = service(&format!(
        "    env_file: {files}\n    environment: [{from_dot_env}{own}]\n  \
         b: {{image: a, label_file: labels, env_file: [{{path: raw.env, format: raw}}, \
         {{path: none.env, required: false}}, kept.env]}}\n"
    ));
    case.file("app/.env", &file(random, &["D"]));
    case.file("app/a.env", &file(random, &["V", "V", "V", "D"]));
    case.file("app/b.env", &file(random, &["V"]));
    let raw = value(random).replace('\n', " ");
    case.file("app/raw.env", &format!(" R={raw}\n# c\nSET\nUNSET\nD1\n"));
    case.file("app/labels", &format!("SET=own\na.b={}\n", value(random)));
    case.file("app/kept.env", "kept_hash=$2y$05$abc\nkept:section=a\n");
    case
}

//! Generates the same few keys in many styles of YAML, with any indentation.

use crate::case::Case;
use crate::random::Random;

/// Returns a line break with the indentation of a continuation line.
fn line_break(random: &mut Random) -> String {
    let comment = random.pick(&["", "", "", " ", "\n"]);
    let margin = " ".repeat(random.pick(&[0, 1, 2, 4, 4, 5, 6, 8]));
    format!("{comment}\n{margin}{}", if random.percent(5) { "\t" } else { "" })
}

fn gap(random: &mut Random) -> String {
    match random.below(10) {
        0..3 => line_break(random),
        3 => format!(" # c{}", line_break(random)),
        _ => random.pick(&["", " ", " ", "\t"]).to_owned(),
    }
}

fn quoted(random: &mut Random) -> String {
    const DOUBLE: [&str; 14] = [
        "a", " ", "'", "\\'", "\\\"", "\\\\", "\\t", "\\ ", "\\x41", "\\u00fc", "\t", "#", ": ",
        "\\\n",
    ];
    const SINGLE: [&str; 7] = ["a", " ", "''", "\"", "\\", " #", "["];
    let (quote, pieces) = random.pick(&[("\"", &DOUBLE[..]), ("'", &SINGLE[..])]);
    let middle = if random.percent(40) { line_break(random) } else { String::new() };
    let comment = if random.percent(5) { "#c\n" } else { "" };
    [quote, &random.text(3, pieces), &middle, &random.text(2, pieces), quote, comment].concat()
}

fn flow_item(random: &mut Random) -> String {
    const PLAIN: [&str; 12] =
        ["a", "a b", "-a", "--a=b", "a:b", "http://a/?b", "a#b", "a'b", "::1", "?a", "*text", "-"];
    match random.below(8) {
        0..3 => quoted(random),
        3 => format!("a{}b", line_break(random).replace('\t', "")),
        _ => random.pick(&PLAIN).to_owned(),
    }
}

fn flow(
    random: &mut Random,
    brackets: [&str; 2],
    item: fn(&mut Random, usize) -> String,
) -> String {
    let items: Vec<String> =
        (0..=random.below(3)).map(|at| gap(random) + &item(random, at)).collect();
    let end = random.pick(&["", "", "", " ", " # c", "#c", "\t"]);
    [brackets[0], &items.join(","), random.pick(&["", "", ","]), &gap(random), brackets[1], end]
        .concat()
}

fn block_scalar(random: &mut Random) -> String {
    const LINES: [&str; 8] = ["a", "a b ", "", "  c", "# d", "e: f", "g\th", "- i"];
    let header = random.pick(&["|", "|-", "|+", ">", ">-", ">+", "|2", "| # c", ">\t"]);
    let lines = (0..random.below(4)).map(|_| format!("\n        {}", random.pick(&LINES)));
    format!("{header}\n        a{}", lines.collect::<String>())
}

fn value(random: &mut Random) -> String {
    const PLAIN: [&str; 14] = [
        "a",
        "a\tb",
        "a\t# c",
        "a:b",
        "a#b",
        "-a",
        ":a",
        "?a",
        "a, [b] {c}",
        "a\n        b",
        "a\n\n       - b",
        "\n        a",
        "*text",
        "&b.1 a",
    ];
    match random.below(3) {
        0 => quoted(random),
        1 => block_scalar(random),
        _ => random.pick(&PLAIN).to_owned(),
    }
}

pub(crate) fn project(random: &mut Random) -> Case {
    let start = ["", "", "---\n", "--- # c\n", "%YAML 1.1\n---\n", "\u{feff}", "# c\n\t# d\n"];
    let mut text = random.pick(&start).to_owned();
    text += "x-text: &text shared\nx-a: &a {A: a, M: a}\nx-b: &b\n  <<: *a\n  B: b\n  M: b\n";
    text += "services:\n  a:\n    image: a\n";
    let command = flow(random, ["[", "]"], |random, _| flow_item(random));
    text += &format!("    command:{}{command}\n", random.pick(&[" ", " ", "\t", "\n      "]));
    let pair = |random: &mut Random, at: usize| match random.below(8) {
        0 => format!("\"k{at}\":{}", quoted(random)),
        1 => format!("k{at}{}", random.pick(&["", ": "])),
        _ => format!("k{at}: {}", flow_item(random)),
    };
    text += &format!("    labels: {}\n", flow(random, ["{", "}"], pair));
    text += random.pick(&[
        "",
        "",
        "    dns:\n    - 10.0.0.1\n",
        "    dns:\n      -   10.0.0.1\n",
        "# c\n",
    ]);
    text += "    environment:\n";
    for number in 0..4 {
        let key = match random.below(10) {
            0 => format!("\"V{number}\" :"),
            1 => format!("? V{number}\n      :"),
            2 if number == 0 => "*text:".to_owned(),
            _ => format!("V{number}:"),
        };
        text += &format!(
            "      {key}{}{}\n",
            random.pick(&[" ", " ", " ", "  ", " \t", "\t"]),
            value(random)
        );
    }
    text += random.pick(&[
        "",
        "",
        "      <<: *b\n",
        "      <<: [*a, *b]\n",
        "      <<: {V1: x, C: c}\n",
    ]);
    match random.below(8) {
        0 => text.truncate(text.len() - 1),
        1 => text = text.replace('\n', "\r\n"),
        2 => text += "...\n",
        3 => text += "---\nservices:\n  a: {user: second, environment: [V1=second]}\n",
        _ => {}
    }
    Case::of(&text)
}

//! Generates values for stack files: variables, commands, scalars and mistakes.

use crate::case::Case;
use crate::random::Random;
use serde_json::json;

const NAMES: [&str; 6] = ["SET", "SET", "EMPTY", "UNSET", "ODD", "V1"];

/// Returns a text with variables, without quotes or backslashes.
pub(crate) fn template(random: &mut Random, depth: usize) -> String {
    const TEXT: [&str; 20] = [
        "a",
        "B_1",
        " ",
        "-",
        ":",
        "/",
        "?",
        "+",
        "ü",
        "=",
        "#",
        "$$",
        "$$$$",
        "$$SET",
        "$${SET}",
        "$(x)",
        "$ ",
        "$1.",
        "$-",
        "<{a:{b:1}}>",
    ];
    let piece = |random: &mut Random| {
        let name = random.pick(&NAMES);
        match random.below(if depth < 3 { 9 } else { 6 }) {
            0..4 => random.pick(&TEXT).to_owned(),
            4 => format!("${name}"),
            5 => format!("${{{name}}}"),
            6 => format!("${{SET{}{}}}", random.pick(&["?", ":?"]), template(random, depth + 1)),
            _ => {
                let operator = random.pick(&["-", ":-", "+", ":+"]);
                let operand =
                    if random.percent(10) { String::new() } else { template(random, depth + 1) };
                format!("${{{name}{operator}{operand}}}")
            }
        }
    };
    (0..=random.below(3)).map(|_| piece(random)).collect()
}

/// Returns a project with one service, whose keys are indented by four spaces.
pub(crate) fn service(keys: &str) -> Case {
    Case::of(&format!("services:\n  a:\n    image: a\n{keys}"))
}

pub(crate) fn interpolation(random: &mut Random) -> Case {
    let mut keys = "    environment:\n".to_owned();
    for number in 0..30 {
        let end = random.pick(&["", "", "", "", "$", "}", " ${SET:-{}}", " ${UNSET:-{a} b"]);
        keys += &format!("      V{number}: {}\n", json!(template(random, 0) + end));
    }
    keys += "      kept: '${SET:-{{a}}}'\n      $SET: key\n";
    keys += &format!("    labels: [{}]\n", json!(format!("${{SET}}={}", template(random, 0))));
    service(&keys)
}

pub(crate) fn commands(random: &mut Random) -> Case {
    const PIECES: [&str; 30] = [
        " ",
        " ",
        " ",
        " ",
        "\t",
        "\n",
        "run",
        "--tag=1",
        "#ops",
        "ü",
        "*",
        "''",
        "\"\"",
        "'a b'",
        "\"a b\"",
        "'a\\b\"'",
        "\"a\\b'\"",
        "\"a\\\"\\\\\"",
        "\"a\\nb\"",
        "\\ ",
        "\\t",
        "\\\n",
        "\\;",
        "'a;b|(c)'",
        "\"a && b\"",
        "`a b`",
        "$$(a 'b' c)",
        "$$A",
        "${SET}",
        "{a,b}",
    ];
    const ENDS: [&str; 8] = [" && b", "; b", " | b", " > f", " 2>&1", " &", " <f", "|| b"];
    let mut text = "services:\n  kept: {image: a, command: 'a x=1&y=2'}\n".to_owned();
    for number in 0..16 {
        let mut command = || {
            let end = if random.percent(20) { random.pick(&ENDS) } else { "" };
            json!(random.text(8, &PIECES) + end)
        };
        text += &format!(
            "  s{number}: {{image: a, command: {}, entrypoint: {}}}\n",
            command(),
            command()
        );
    }
    Case::of(&text)
}

pub(crate) fn scalars(random: &mut Random) -> Case {
    const WHOLE: [&str; 36] = [
        "yes",
        "No",
        "on",
        "y",
        "true",
        "True",
        "FALSE",
        "tRue",
        "null",
        "Null",
        "~",
        "nULL",
        "22:22",
        "1:2:3",
        "inf",
        "+inf",
        "-0",
        "-0.0",
        "1e400",
        "1.2.3",
        "0x",
        "1e",
        "18446744073709551615",
        "18446744073709551616",
        "-9223372036854775809",
        "'0755'",
        "!!str 0755",
        "!!int '0x10'",
        "!!null ''",
        "!!binary aGk=",
        "!other 010",
        "${UNSET:-010}",
        "1000000.0",
        "0.00001",
        "123456.7",
        "=",
    ];
    const DIGITS: [&str; 18] = [
        "0", "0", "1", "7", "8", "10", "00", "255", ".", ".", "_", "e", "E-", "0x", "0o", "0b",
        "f", "+",
    ];
    let scalar = |random: &mut Random| match random.below(6) {
        0 | 1 => random.pick(&WHOLE).to_owned(),
        2 => {
            let day = random.pick(&["2024-01-02", "2024-1-2", "2024-02-30", "24-01-02"]);
            let time = random.pick(&["", "", "T03:04:05", "t3:4:5.250", " 03:04:05", "T25:00:00"]);
            [day, time, random.pick(&["", "", "Z", "+01:30", "-00:00", "+0100"])].concat()
        }
        _ => format!("{}{}", random.pick(&["", "", "", "-"]), random.text(4, &DIGITS)),
    };
    let mut keys = "    environment:\n".to_owned();
    (0..30).for_each(|number| keys += &format!("      V{number}: {}\n", scalar(random)));
    let mut number = || random.pick(&["010", "0x1F", "1_0", "+3", "0o17", "0b11", "12"]);
    keys += &format!("    shm_size: {}\n    ports: [22:22, {}]\n", number(), number());
    keys += &format!("    healthcheck: {{retries: {}}}\n", number());
    keys += &format!("    labels: {{a: {}, b: True, c: 1.10}}\n", number());
    keys += &format!("    sysctls: {{net.core.somaxconn: {}}}\n", number());
    keys += &format!("    logging: {{driver: local, options: {{max-file: {}}}}}\n", number());
    keys += &format!("    deploy: {{replicas: {}, labels: {{a: {}}}}}\n", number(), number());
    service(&keys)
}

/// Returns a project with one mistake, which Weft must not guess its way around.
pub(crate) fn mistake(random: &mut Random) -> Case {
    const VALUES: [&str; 14] = [
        "'${'",
        "'${}'",
        "'${1}'",
        "'${SET'",
        "'${SET:}'",
        "'${SET x}'",
        "'${SET:-a'",
        "${UNSET?}",
        "${EMPTY:?a}",
        "${UNSET:-${UNSET:?}}",
        "\"\\q\"",
        "*none",
        "a: b",
        "[a",
    ];
    const LINES: [&str; 6] =
        ["A=\"b", "A='b\\'", "A B=c", "A # b", "A=${UNSET:?}", "A=\"${EMPTY:?a}\""];
    let mut case = match random.below(5) {
        0 | 1 => service(&format!("    user: {}\n", random.pick(&VALUES))),
        2 => service(&format!("    command: {}\n", random.pick(&["a 'b", "a \"b", "a \\"]))),
        _ => {
            let mut case = service("    env_file: a.env\n");
            case.file("app/a.env", "");
            case.file(
                random.pick(&["app/.env", "app/a.env"]),
                &format!("{}\n", random.pick(&LINES)),
            );
            case
        }
    };
    case.is_strict = true;
    case
}

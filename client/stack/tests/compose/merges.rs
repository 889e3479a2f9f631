//! Generates layers of the same service, and joins them in every way that Compose has.

use crate::case::Case;
use crate::random::Random;

/// Keys of a service, with values that overlap.
const KEYS: [(&str, &[&str]); 19] = [
    ("user", &["a", "b"]),
    ("command", &["a b", "[c]", "[]", "null"]),
    ("entrypoint", &["a b", "[c]", "''"]),
    (
        "environment",
        &["[A=1, B=2]", "{A: 3, C: 4}", "[A]", "{B: }", "[SET, C=]", "{A: !reset null}", "{}"],
    ),
    ("env_file", &["a.env", "[b.env]", "[b.env, a.env]", "[{path: a.env}]"]),
    ("labels", &["[a=1, b=2]", "{a: 3}", "[b]", "{a: }", "{b: !override x}"]),
    ("sysctls", &["[net.core.somaxconn=1]", "{net.core.somaxconn: 2, net.ipv4.ip_forward: 1}"]),
    (
        "deploy",
        &[
            "{replicas: 2}",
            "{labels: [a=1]}",
            "{labels: {a: 2, b: 3}}",
            "{replicas: !reset 3}",
            "{}",
        ],
    ),
    (
        "ports",
        &[
            "['80:80']",
            "['81:80', '53:53/udp']",
            "[{target: 80, published: '80', mode: host}]",
            "[90]",
        ],
    ),
    (
        "volumes",
        &[
            "['/a:/a']",
            "['/b:/a:ro', '/b:/b']",
            "[{type: bind, source: /c, target: /b, read_only: true}]",
        ],
    ),
    (
        "secrets",
        &["[a]", "[b]", "[{source: b, target: /run/secrets/a}]", "[{source: a, target: c}]"],
    ),
    ("devices", &["['/dev/a:/dev/x']", "['/dev/b:/dev/x:r', /dev/c]", "['/dev/d:/dev/c']"]),
    ("cap_add", &["[CHOWN]", "[KILL, CHOWN]", "[NET_RAW]"]),
    ("dns", &["10.0.0.1", "[10.0.0.2, 10.0.0.1]", "[10.0.0.3]"]),
    ("healthcheck", &["{test: [CMD, a], retries: 2}", "{retries: 3}", "{test: b}"]),
    (
        "logging",
        &[
            "{driver: local, options: {max-size: 1m}}",
            "{driver: local, options: {max-file: '2'}}",
            "{driver: json-file}",
        ],
    ),
    (
        "depends_on",
        &["[b]", "{b: {condition: service_healthy}}", "{c: {condition: service_healthy}}"],
    ),
    ("build", &[".", "{context: ., args: [A=1]}", "{args: {A: 2}}"]),
    ("networks", &["[n]", "{n: {aliases: [x]}, default: }"]),
];

/// What the layers refer to.
const DECLARATIONS: &str = "  b: {image: a, networks: [n]}\n  c: {image: a}\n\
    secrets: {a: {file: a.env}, b: {file: b.env}}\n\
    networks: {n: {ipam: {config: [{subnet: 10.1.0.0/24}]}}}\n";

/// Returns a layer as the service `name`, which starts with the line `first`.
fn layer(random: &mut Random, name: &str, first: &str) -> String {
    let mut text = format!("  {name}:\n    {first}\n");
    for (key, values) in KEYS {
        if random.percent(50) {
            let tag = random.pick(&["", "", "", "", "", "", "", "", "!override ", "!reset "]);
            let value = random.pick(values);
            // Compose takes a tagged value as it is: `null` as a string, and without its own tags.
            let tag = if value.contains('!') || value == "null" { "" } else { tag };
            text += &format!("    {key}: {tag}{value}\n");
        }
    }
    text
}

pub(crate) fn project(random: &mut Random) -> Case {
    let base = format!("services:\n{}{DECLARATIONS}", layer(random, "a", "image: a"));
    let later =
        |random: &mut Random, first: &str| format!("services:\n{}", layer(random, "a", first));
    let mut case = Case::of(&base);
    case.file("app/a.env", "A=a\nE=a\n");
    case.file("app/b.env", "E=b\n");
    match random.below(7) {
        0 => {
            let subnet = random.pick(&["10.1.0.0/24", "10.2.0.0/24"]);
            let network =
                format!("networks: {{n: {{ipam: {{config: [{{subnet: {subnet}}}]}}}}}}\n");
            case.file("app/compose.override.yaml", &(later(random, "image: b") + &network));
        }
        1 => {
            case.file("app/2.yaml", &later(random, "image: b"));
            case.file("app/3.yaml", &later(random, "image: c"));
            case.named = vec!["compose.yaml", "2.yaml", "3.yaml"];
        }
        2 => case.file("app/compose.yaml", &format!("{base}---\n{}", later(random, "image: b"))),
        3 => {
            case.file("app/base.yaml", &base);
            let own = later(random, "extends: {file: base.yaml, service: a}");
            case.file("app/compose.yaml", &(own + DECLARATIONS));
        }
        4 => {
            let own = later(random, "extends: t") + "  t: {image: t, user: t, cap_add: [SETUID]}\n";
            case.file("app/compose.override.yaml", &own);
        }
        5 => {
            case.file("app/base.yaml", &base);
            case.file("app/2.yaml", &later(random, "image: b"));
            let own =
                "include: [{path: [base.yaml, 2.yaml]}]\nservices: {d: {extends: c, user: d}}\n";
            case.file("app/compose.yaml", own);
        }
        _ => {
            case.file("app/base.yaml", &base);
            case.file(
                "app/compose.yaml",
                &format!("include: [base.yaml]\n{}", later(random, "image: b")),
            );
        }
    }
    case
}

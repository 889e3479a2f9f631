//! Checks that the client uses nothing that only Linux has, so that it can be built for macOS.

use crate::imports::{paths_from, product_code};
use crate::tree::{assert_none, members, product_modules, read};

/// Directories of the client's crates, of those below them, and of the rules that check stack files.
const PORTABLE: [&str; 5] = ["client", "proto", "pki", "manager/core", "manager/commands"];

/// Exempts what follows it, up to the next empty line.
const LINUX_ONLY: &str = "#[cfg(target_os = \"linux\")]";

/// Crates that wrap system calls, with the parts of them that macOS has too. Check its
/// documentation before you add one.
const SYSTEM_CALLS: [(&str, &[&str]); 3] = [
    (
        "nix",
        &[
            "Result",
            "sys::signal::Signal",
            "sys::signal::kill",
            "unistd::Pid",
            "sys::stat::Mode",
            "sys::stat::umask",
            "sys::termios",
            "unistd::fsync",
            "unistd::sync",
        ],
    ),
    (
        "rustix",
        &[
            "fs::FileType",
            "fs::fstat",
            "io::ioctl_fionread",
            "net::AddressFamily",
            "net::RecvFlags",
            "net::SocketType",
            "net::ipproto",
            "net::recv",
            "net::socket",
            "termios",
        ],
    ),
    ("libc", &[]),
];

const LINUX_CODE: [&str; 4] = ["os::linux", "procfs::", "netlink", "bind_device"];
const LINUX_FILES: [&str; 2] = ["\"/proc/", "\"/sys/"];

/// Modules that read such files only for information, and do without them.
const OPTIONAL_READERS: [&str; 2] = ["client/docker: system::machine", "proto/restic: stall"];

fn is_within(path: &str, part: &str) -> bool {
    path.strip_prefix(part).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

fn violations(module: &str, text: &str) -> Vec<String> {
    let code: String = product_code(text)
        .split("\n\n")
        .filter_map(|part| part.split(LINUX_ONLY).next())
        .collect::<Vec<_>>()
        .join("\n");
    let calls = SYSTEM_CALLS.iter().flat_map(|(root, portable)| {
        paths_from(&code, root)
            .into_iter()
            .filter(|path| !portable.iter().any(|part| is_within(path, part)))
            .map(move |path| format!("{root}::{path}"))
    });
    let files = LINUX_FILES.iter().filter(|_| !OPTIONAL_READERS.contains(&module));
    let words = LINUX_CODE.iter().chain(files).filter(|word| code.contains(**word));
    calls
        .chain(words.map(ToString::to_string))
        .map(|name| format!("{module} uses {name}, which macOS may lack"))
        .collect()
}

#[test]
fn the_crates_of_the_client_use_nothing_of_linux_alone() {
    let mut members = members();
    members.retain(|member| PORTABLE.iter().any(|dir| member.starts_with(dir)));
    assert!(members.len() > PORTABLE.len(), "{members:?}");
    assert_none(members.iter().map(|member| member.to_str().unwrap()).flat_map(|member| {
        product_modules(member)
            .into_iter()
            .flat_map(move |(module, text)| violations(&format!("{member}: {module}"), &text))
    }));
}

#[test]
fn on_other_systems_the_binary_depends_only_on_portable_crates() {
    let manifest = read("daemon/Cargo.toml".as_ref());
    let everywhere = manifest.split_once("\n[dependencies]\n").unwrap().1.split("\n\n").next();
    let names: Vec<_> =
        everywhere.unwrap().lines().filter_map(|line| line.split('.').next()).collect();
    assert_eq!(names, ["weft-cli", "weft-commands", "anyhow", "clap", "clap_complete"]);
}

#[test]
fn calls_and_files_of_linux_are_found_unless_they_are_conditional() {
    let count = |code: &str| violations("client: a", code).len();
    assert_eq!(count("nix::unistd::syncfs(dir)?;"), 1);
    assert_eq!(count("use rustix::{process::pidfd_open, termios};"), 1);
    assert_eq!(count("use std::os::linux::net::SocketAddrExt;"), 1);
    assert_eq!(count("fs::read(\"/proc/self/exe\")"), 1);
    assert_eq!(count("use nix::sys::termios::{SetArg, Termios};\nnix::unistd::sync();"), 0);
    assert_eq!(
        count(&format!("{LINUX_ONLY}\nnix::unistd::syncfs(a);\n\nnix::unistd::syncfs(b);")),
        1
    );
}

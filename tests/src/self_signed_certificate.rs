//! Creates self-signed HTTPS certificates for tests.

use anyhow::ensure;
use std::fs;
use std::process::Command;
use weft_rig::Host;

/// Creates a wildcard certificate for `example.com`. Returns the paths of the certificate, and of a
/// file with both the certificate and its key.
///
/// # Errors
/// openssl fails, or the files cannot be written.
pub fn self_signed_certificate(host: &Host, name: &str) -> anyhow::Result<(String, String)> {
    let path = |end: &str| host.dir().join(format!("{name}.{end}"));
    let (cert, key, both) = (path("crt"), path("key"), path("pem"));
    let created = Command::new("openssl")
        .args(["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2"])
        .args(["-subj", "/CN=example.com"])
        .args(["-addext", "subjectAltName=DNS:*.example.com"])
        .arg("-keyout")
        .arg(&key)
        .arg("-out")
        .arg(&cert)
        .output()?;
    let output = String::from_utf8_lossy(&created.stderr);
    ensure!(created.status.success(), "{output}");
    let pem = [fs::read(&cert)?, fs::read(&key)?].concat();
    fs::write(&both, pem)?;
    Ok((cert.display().to_string(), both.display().to_string()))
}

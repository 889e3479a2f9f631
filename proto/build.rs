//! Compiles every `proto/weft/v1/*.proto` without `protoc`, into one Rust module and one descriptor
//! set.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

const ROOT: &str = "proto";
const PACKAGE: &str = "proto/weft/v1";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed={ROOT}");
    let mut files = Vec::new();
    for entry in fs::read_dir(PACKAGE)? {
        let path = entry?.path();
        if path.extension().is_some_and(|e| e == "proto") {
            files.push(path);
        }
    }
    // Directory order differs between machines; the generated code must not.
    files.sort();

    let mut compiler = protox::Compiler::new([ROOT])?;
    compiler.include_source_info(true).include_imports(true).open_files(files)?;
    let out = std::env::var_os("OUT_DIR").ok_or("cargo sets OUT_DIR for build scripts")?;
    let descriptors: PathBuf = Path::new(&out).join("weft.v1.fds");
    fs::write(descriptors, compiler.encode_file_descriptor_set())?;
    tonic_prost_build::configure()
        .codec_path("crate::codec::Codec")
        // Log entries are shared between the log, its writer and every follower's stream.
        .bytes(".weft.v1.RaftEntry.command")
        .bytes(".weft.v1.RaftSnapshotPart.chunk")
        // Relayed by managers without copying.
        .bytes(".weft.v1.AccessFrame.data")
        .bytes(".weft.v1.AccessFrame.errors")
        .bytes(".weft.v1.BlobChunk.data")
        .bytes(".weft.v1.PutLayerRequest.data")
        .bytes(".weft.v1.RelayFrame.data")
        // Secret data must not reach a log: `src/redacted.rs` implements `Debug` without it.
        .skip_debug([
            ".weft.v1.MaterialVersion",
            ".weft.v1.MaterialRecord",
            ".weft.v1.CreateMaterialRequest",
            ".weft.v1.UpdateMaterialRequest",
            ".weft.v1.CommandPart",
            ".weft.v1.ExecStart",
            ".weft.v1.DnsCredentials",
            ".weft.v1.BackupTarget",
            ".weft.v1.JobOrder",
            ".weft.v1.RepositoryOrder",
            ".weft.v1.StatePart",
            ".weft.v1.AddBackupTargetRequest",
            ".weft.v1.AddBackupTargetResponse",
            ".weft.v1.UpdateBackupTargetRequest",
            ".weft.v1.GetRecoveryKeyResponse",
            ".weft.v1.GetPackSaltResponse",
            ".weft.v1.RestoreSource",
            ".weft.v1.AddReceiverRequest",
            ".weft.v1.Password",
            ".weft.v1.AddIssuerRequest",
            ".weft.v1.Login",
            ".weft.v1.FinishLoginRequest",
            ".weft.v1.SignInRequest",
            // `src/login/credentials.rs` implements `Debug` for this.
            ".weft.v1.RegistryCredentials",
            // `src/zeroized.rs` implements `Debug` for these.
            ".weft.v1.Cluster",
            ".weft.v1.RootRotation",
        ])
        .compile_fds(compiler.file_descriptor_set())?;
    Ok(())
}

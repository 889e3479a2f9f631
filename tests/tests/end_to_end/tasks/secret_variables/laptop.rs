//! Runs the steps on a machine outside of the cluster, which has the project and `sops`.

use anyhow::{Context, ensure};
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use weft_rig::Host;
use weft_tests::{Cluster, Docker, weft_binary};

const SCRIPTS: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/end_to_end/tasks/secret_variables");

/// Longer than the waits within a step, which say what they have missed.
const STEP_TIMEOUT: Duration = Duration::from_secs(240);

/// The value of a variable that is not secret, which the search must find.
const PLAIN: &str = "a-plain-value-7c1e59d04b";

/// The machine of the admin `ada`. `checks.sh` describes its directories and variables.
pub(super) struct Laptop {
    host: Host,
    manager: Host,
    variables: Vec<(&'static str, OsString)>,
}

impl Laptop {
    pub(super) fn new(cluster: &Cluster, engine: &Docker) -> anyhow::Result<Self> {
        let dir = cluster.client.dir();
        for name in ["bin", "tools", "known", "seen", "home/tmp", "home/shop"] {
            fs::create_dir_all(dir.join(name))?;
        }
        for file in fs::read_dir(Path::new(SCRIPTS).join("project"))? {
            let file = file?;
            fs::copy(file.path(), dir.join("home/shop").join(file.file_name()))?;
        }
        // One step runs `weft` without `sops`, so each has its own directory.
        symlink(weft_binary()?, dir.join("bin/weft"))?;
        symlink(fetch_sops()?, dir.join("tools/sops"))?;

        let path = format!("{0}/bin:{0}/tools:/usr/local/bin:/usr/bin:/bin", dir.display());
        let layout = cluster.rig.layout();
        let variables: Vec<(&'static str, OsString)> = vec![
            ("PATH", path.into()),
            ("HOME", dir.join("home").into()),
            ("TMPDIR", dir.join("home/tmp").into()),
            ("WEFT_CONFIG", dir.join("home/contexts").into()),
            ("SOPS_AGE_SSH_PRIVATE_KEY_FILE", dir.join("known/key").into()),
            ("KNOWN", dir.join("known").into()),
            ("SEEN", dir.join("seen").into()),
            ("N1_LOG", layout.log("n1").into()),
            ("N2_LOG", layout.log("n2").into()),
            ("NODE", cluster.node("n2")?.addr().to_string().into()),
            ("ENGINE", engine.socket().into()),
            ("N2_DOCKER", cluster.node("n2")?.run_dir().join("docker.sock").into()),
            ("PLAIN", PLAIN.into()),
        ];
        let (host, manager) = (cluster.client.clone(), cluster.first_manager().clone());
        let laptop = Laptop { host, manager, variables };
        laptop.add_user("ada", "--role admin")?;
        Ok(laptop)
    }

    /// Creates a user with these options, and imports a context of the same name.
    pub(super) fn add_user(&self, name: &str, options: &str) -> anyhow::Result<()> {
        let bundle = self.host.dir().join(format!("known/{name}.weft")).display().to_string();
        let mut create = vec!["user", "create", name, "--out", bundle.as_str()];
        create.extend(options.split_whitespace());
        self.manager.weft_ok(&create)?;
        let mut import = self.command(&weft_binary()?);
        import.args(["context", "import", bundle.as_str(), "--name", name]);
        let imported = self.host.run(import)?;
        ensure!(imported.success(), "{}", imported.combined());
        Ok(())
    }

    /// Gives the steps a file, in `$KNOWN`.
    pub(super) fn tell(&self, name: &str, text: &str) -> anyhow::Result<()> {
        Ok(fs::write(self.host.dir().join("known").join(name), text)?)
    }

    /// Runs a step as `ada`. Its output is kept for the search, since it has Weft's messages.
    pub(super) fn run(&self, step: &str) -> anyhow::Result<()> {
        let mut shell = self.command(Path::new("/bin/sh"));
        shell.arg(Path::new(SCRIPTS).join(format!("{step}.sh"))).env("WEFT_CONTEXT", "ada");
        let output = self.host.run_within(STEP_TIMEOUT, shell).context(step.to_owned())?;
        ensure!(output.success(), "{step}.sh:\n{}", output.combined());
        Ok(fs::write(self.host.dir().join(format!("seen/{step}.log")), output.combined())?)
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.host.dir().join("home/shop"));
        command.env_clear().envs(self.variables.clone());
        command
    }
}

fn fetch_sops() -> anyhow::Result<PathBuf> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/fetch-conda.sh");
    let fetched = Command::new(script).arg("sops").output()?;
    ensure!(fetched.status.success(), "{}", String::from_utf8_lossy(&fetched.stderr));
    Ok(PathBuf::from(String::from_utf8(fetched.stdout)?.trim()))
}

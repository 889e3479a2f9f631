//! Runs the shell steps of `docs/guides/pipelines.md`, and the builds and mistakes of daily work.

use super::add_engine;
use anyhow::{Context, ensure};
use std::fs;
use std::process::{Command, Stdio};
use weft_tests::{Cluster, Docker, Workstation, weft_binary};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/guides/pipelines.md");

const DOCKERFILE: &str = r#"FROM scratch
COPY app /app
STOPSIGNAL SIGKILL
CMD ["/app/busybox", "httpd", "-f", "-p", "8000", "-h", "/app"]
"#;

/// Records its calls. After each build, another one takes the tag of `web`.
const ENGINE: &str = r#"#!/bin/sh -e
[ "$2" != --help ] || exec docker "$@"
echo "$1" >>calls
docker "$@"
[ "$1" != build ] || docker tag shop:two daily_web
"#;

/// Each build waits until the other has started.
const PAIRED_ENGINE: &str = r#"#!/bin/sh -e
if [ "$1" = build ] && [ "$2" != --help ]; then
    echo >>started
    timeout 60 sh -c 'until [ $(wc -l <started) = 2 ]; do sleep 0.1; done'
fi
exec docker "$@"
"#;

/// The secrets of the repository.
const SECRETS: &str = "STAGING_BUNDLE=$(cat staging.txt) PRODUCTION_BUNDLE=$(cat production.txt) \
    STAGING_DB_PASSWORD=staging-sesame PRODUCTION_DB_PASSWORD=production-sesame";

const DAILY: &str = "services:
  web:
    build: .
    environment: {PW: $PW}
    deploy: {labels: {weft.http.host: daily.test, weft.http.port: 8000}}
  worker: {build: {context: .}, deploy: {replicas: 0}}
";

const PAIR: &str = r#"services:
  a: {build: {dockerfile_inline: "FROM scratch\nCOPY app/manage /a"}, scale: 0}
  b: {build: {dockerfile_inline: "FROM scratch\nCOPY app/manage /b"}, scale: 0}
"#;

/// A checkout on a machine with Docker.
struct Runner<'a> {
    cluster: &'a Cluster,
    station: Workstation<'a>,
    docker: Docker,
}

impl Runner<'_> {
    fn sh(&self, code: i32, script: &str) -> anyhow::Result<String> {
        let weft = weft_binary()?;
        let mut shell = Command::new("sh");
        shell
            .args(["-ec", &format!("exec 2>&1; PATH=$BIN:$PATH; {script}")])
            .current_dir(self.station.path("shop"))
            .env("BIN", weft.parent().context("no directory")?)
            .env("WEFT_URL", format!("file://{}", weft.display()).replace(' ', "%20"))
            .env("WEFT_CONFIG", self.station.path("config"))
            .env("DOCKER_HOST", format!("unix://{}", self.docker.socket().display()))
            .env_remove("DOCKER_BUILDKIT")
            .env_remove("WEFT_SOCKET")
            .env_remove("WEFT_CONTEXT")
            .stdin(Stdio::null())
            .stdout(Stdio::piped());
        let output = self.station.spawn(shell)?.wait_with_output()?;
        let text = String::from_utf8(output.stdout)?;
        ensure!(output.status.code() == Some(code), "{script}: {}\n{text}", output.status);
        Ok(text)
    }

    fn expect(&self, code: i32, script: &str, expected: &str) -> anyhow::Result<()> {
        let text = self.sh(code, script)?;
        ensure!(text.contains(expected), "{script}: expected {expected:?} in\n{text}");
        Ok(())
    }

    fn write(&self, name: &str, text: &str) -> anyhow::Result<()> {
        let path = self.station.path("shop").join(name);
        fs::create_dir_all(path.parent().context("no directory")?)?;
        Ok(fs::write(path, text)?)
    }

    fn serves(&self, host: &str, page: &str) -> anyhow::Result<()> {
        let get = format!(
            "curl -s --noproxy '*' -H 'Host: {host}' {}",
            self.cluster.first_manager().addr()
        );
        self.cluster.wait(&format!("{page} on {host}"), || self.expect(0, &get, page).ok())
    }

    /// Runs the steps of each job, with its secrets.
    fn workflow(&self, file: &str, step: &str, commit: &str) -> anyhow::Result<()> {
        self.write("app/index.html", commit)?;
        let mut variables = format!("TAG={commit}");
        for line in self.sh(0, &format!("cat {file}"))?.lines().map(str::trim) {
            if let Some((name @ ("WEFT_BUNDLE" | "DB_PASSWORD"), value)) = line.split_once(": ") {
                let value = value.replace("{{ secrets.", "").replace(" }}", "");
                variables = format!("{variables} {name}={value}");
            } else if let Some(step) = line.strip_prefix(step) {
                self.sh(0, &format!("{SECRETS}; export {variables}; {step}"))?;
            }
        }
        self.serves("staging.example.com", commit)?;
        self.serves("shop.example.com", commit)
    }

    fn follow_the_guide(&self) -> anyhow::Result<()> {
        let (page, mut scripts) = (fs::read_to_string(PAGE)?, Vec::new());
        // `tests/browser/job_tokens.py` runs what comes before.
        let (_, page) = page.split_once("## Two environments").context("no such heading")?;
        for (_, block) in page.split("```").skip(1).step_by(2).filter_map(|it| it.split_once('\n'))
        {
            match block.strip_prefix("# ").and_then(|file| file.split_once('\n')) {
                Some((name, text)) => self.write(name, text)?,
                None => scripts.push(block),
            }
        }
        let [users, promotion] = scripts[..] else { anyhow::bail!("unknown scripts: {scripts:?}") };
        self.sh(0, users)?;
        self.workflow(".github/workflows/deploy.yml", "- run: ", "one")?;
        self.workflow(".gitlab-ci.yml", "- ", "two")?;
        self.expect(0, "weft service ls", "30 4 * * *")?;
        let migrated = "migrate shop.example.com postgres://shop:production-sesame@db.example.com";
        self.expect(0, "weft service logs production_migrate", migrated)?;
        let specs = self.sh(0, "weft service inspect staging_web production_web")?;
        ensure!(specs.contains("DATABASE_URL") && !specs.contains("sesame"), "{specs}");

        let (stage, promote) = promotion.split_once('\n').context("no promotion")?;
        self.expect(1, promote, "runs shop:two, not shop:latest")?;
        // First the image is nowhere, and then the stack has built it last.
        self.sh(0, &format!("{stage}; echo tested >app/index.html; {stage}"))?;
        self.sh(0, &format!("echo edited >app/index.html; {promote}"))?;
        self.serves("shop.example.com", "tested")?;

        let limited = "export WEFT_BUNDLE=\"$(cat ci-production.weft)\"";
        self.expect(1, &format!("{limited}; {promote}"), "limited to one stack")?;
        self.expect(1, &format!("{limited}; weft user renew"), "have an admin run")?;
        self.expect(1, "WEFT_BUNDLE= weft service ls", "WEFT_BUNDLE is empty")?;
        self.expect(0, "cat ci-staging.weft | weft context import -", "is stored")
    }

    fn build_and_make_mistakes(&self) -> anyhow::Result<()> {
        self.write("compose.yaml", DAILY)?;
        let deploy = "weft stack deploy --engine ./engine daily";
        self.sh(0, &format!("PW=1 {deploy}"))?;
        self.serves("daily.test", "edited")?;
        self.expect(0, &format!("PW=1 {deploy}"), "up to date")?;
        self.expect(1, deploy, "variable PW is not set, so service daily_web loses")?;
        self.write("other.yaml", "services: {web: {build: .}}")?;
        let other = format!("{deploy} -c other.yaml");
        self.expect(1, &other, "no longer serves daily.test, and they lack daily_worker")?;
        self.expect(0, &format!("{other} --dry-run --force"), "Warning: with these files")?;
        self.write("compose.override.yaml", "services: {web: {volumes: ['.:/app']}}")?;
        self.expect(1, &format!("PW=1 {deploy}"), "development, deploy with -c compose.yaml")?;
        // The cluster does not know the IDs of containerd's image store, so it cannot tell an unchanged image.
        let store = self.docker.run(&["info", "--format", "{{.DriverStatus}}"])?;
        let again =
            if store.contains("io.containerd.snapshotter") { "inspect\nsave\n" } else { "" };
        let calls = self.sh(0, "cat calls; rm compose.override.yaml")?;
        assert_eq!(calls, format!("build\ninspect\nsave\nbuild\n{again}"));

        self.write("other.yaml", PAIR)?;
        self.expect(0, "weft stack deploy --engine ./paired -c other.yaml pair", "pair_b | ")?;
        let push = "for n in 1 2 3; do weft image push pair_a --name old:$n; done";
        self.sh(0, &format!("{push}; weft cluster update --release-history 2"))?;
        let left = self.sh(0, "weft image prune >/dev/null; weft image ls")?;
        assert_eq!(["old:1", "old:2"].map(|name| left.contains(name)), [false, true], "{left}");
        self.expect(0, &format!("{deploy} --dry-run --force"), "Warning: compose.yaml:4")
    }
}

#[test]
fn pipelines_deploy_what_they_built_and_likely_mistakes_are_stopped() -> anyhow::Result<()> {
    let cluster = Cluster::start("pipes", 1, 0)?;
    let _engine = add_engine(&cluster, cluster.first_manager(), Docker::start)?;
    let docker = Docker::start(&cluster.rig, &cluster.client)?;
    let runner = Runner { cluster: &cluster, station: Workstation::new(&cluster.client)?, docker };
    runner.station.add_user(&cluster, "ada", &["--role", "admin"])?;
    for (name, text) in [
        ("Dockerfile", DOCKERFILE),
        (".dockerignore", "*\n!app"),
        ("app/manage", "#!/app/busybox sh\necho $1 $SITE $DATABASE_URL"),
        ("engine", ENGINE),
        ("paired", PAIRED_ENGINE),
    ] {
        runner.write(name, text)?;
    }
    runner.sh(0, "cp /bin/busybox app; chmod +x app/manage engine paired")?;
    runner.sh(0, "weft context use ada; weft cluster update --release-monitor 100ms")?;
    runner.follow_the_guide()?;
    runner.build_and_make_mistakes()?;
    drop(runner);
    cluster.down()
}

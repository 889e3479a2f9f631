//! What a release's containers need outside of Weft's own state: a container engine, the volumes in
//! that engine, and a registry with their image.

use crate::released::{Release, pack};
use crate::{Docker, ImageRegistry};
use anyhow::Context;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use weft_rig::{ContainerTasks, Host, Rig};

/// Archive of the registry's storage.
const REGISTRY: &str = "registry.tar.gz";
/// The labels of each volume in the engine, by volume name.
const VOLUME_LABELS: &str = "volumes/labels.json";

type Labels = BTreeMap<String, String>;

/// Docker and a private registry on one host.
#[derive(Debug)]
pub struct Containers {
    host: Host,
    docker: Docker,
    _registry: ImageRegistry,
}

impl Containers {
    /// Starts both, and makes the host's daemon use this Docker. Call it before the daemon starts.
    ///
    /// # Errors
    /// Docker or the registry does not start.
    pub fn start(rig: &Rig, host: &Host) -> anyhow::Result<Containers> {
        let docker = Docker::start(rig, host)?;
        host.run_containers(ContainerTasks { engine: docker.socket(), create_options: Vec::new() });
        Ok(Containers { host: host.clone(), docker, _registry: ImageRegistry::start(rig, host)? })
    }

    /// Like [`Containers::start`], with the release's image in the registry but not in Docker.
    /// Returns `None` if the release has no image.
    ///
    /// # Errors
    /// As [`Containers::start`] and [`Release::unpack`].
    pub fn start_for(
        release: &Release,
        rig: &Rig,
        host: &Host,
    ) -> anyhow::Result<Option<Containers>> {
        if !release.has(REGISTRY) {
            return Ok(None);
        }
        release.unpack(REGISTRY, &registry_storage(host))?;
        Containers::start(rig, host).map(Some)
    }

    /// Pushes the image `team/site:1` to the registry, and stores the registry in the release.
    ///
    /// Services refer to the image by digest, so it cannot be built again later. To keep it small
    /// it has no program: services mount the machine's BusyBox into it.
    ///
    /// # Errors
    /// The image cannot be built, pushed or stored.
    pub fn store_image(&self, release: &Release) -> anyhow::Result<()> {
        let image = format!("{}/team/site:1", ImageRegistry::ADDR);
        self.import(&image, "released image\n")?;
        self.docker.run(&[
            "login",
            "--username",
            ImageRegistry::USER,
            "--password",
            ImageRegistry::password(0),
            ImageRegistry::ADDR,
        ])?;
        self.docker.run(&["push", &image])?;
        self.docker.run(&["rmi", &image])?;
        release.pack(REGISTRY, &registry_storage(&self.host))
    }

    /// Writes another such image to `tool.tar` in the host's directory, for `weft image push`.
    ///
    /// # Errors
    /// The image cannot be built or saved.
    pub fn save_image(&self) -> anyhow::Result<()> {
        self.import("tool:1", "stored image\n")?;
        let archive = self.host.dir().join("tool.tar").display().to_string();
        self.docker.run(&["save", "--output", &archive, "tool:1"])?;
        self.docker.run(&["rmi", "tool:1"]).map(drop)
    }

    fn import(&self, image: &str, page: &str) -> anyhow::Result<()> {
        let root = tempfile::tempdir()?;
        let root = root.path();
        fs::set_permissions(root, fs::Permissions::from_mode(0o755))?;
        fs::create_dir_all(root.join("bin"))?;
        for program in ["sh", "cat", "httpd", "stat", "touch", "true"] {
            symlink("busybox", root.join("bin").join(program))?;
        }
        fs::create_dir_all(root.join("www"))?;
        fs::write(root.join("www/index.html"), page)?;
        let archive = self.host.dir().join("image.tar.gz");
        pack(&archive, root)?;
        self.docker.run(&[
            "import",
            "--change=ENV PATH=/bin",
            "--change=VOLUME /state",
            r#"--change=CMD ["httpd", "-f", "-p", "80", "-h", "/www"]"#,
            &archive.display().to_string(),
            image,
        ])?;
        Ok(())
    }

    /// Creates a volume that Weft does not know, with this text in the file `marker`.
    ///
    /// # Errors
    /// Docker does not respond, or the file cannot be written.
    pub fn create_volume(&self, name: &str, marker: &str) -> anyhow::Result<()> {
        self.docker.run(&["volume", "create", name])?;
        Ok(fs::write(self.volume_dir(name)?.join("marker"), marker)?)
    }

    /// Stores the name, labels and files of each of Docker's volumes in the release.
    ///
    /// # Errors
    /// Docker does not respond, or a file cannot be written.
    pub fn store_volumes(&self, release: &Release) -> anyhow::Result<()> {
        fs::create_dir_all(release.file("volumes"))?;
        let mut volumes = BTreeMap::new();
        for name in self.docker.run(&["volume", "ls", "--quiet"])?.lines() {
            let labels: Option<Labels> =
                serde_json::from_str(&self.inspect_volume(name, "{{json .Labels}}")?)?;
            volumes.insert(name.to_owned(), labels.unwrap_or_default());
            release.pack(&volume_archive(name), &self.volume_dir(name)?)?;
        }
        let text = serde_json::to_string_pretty(&volumes)? + "\n";
        Ok(fs::write(release.file(VOLUME_LABELS), text)?)
    }

    /// Creates the release's volumes in Docker, with their files.
    ///
    /// # Errors
    /// Docker does not respond, or a file cannot be read.
    pub fn restore_volumes(&self, release: &Release) -> anyhow::Result<()> {
        let volumes: BTreeMap<String, Labels> = serde_json::from_str(&release.read(VOLUME_LABELS)?)
            .with_context(|| format!("cannot parse {VOLUME_LABELS}"))?;
        for (name, labels) in &volumes {
            let options: Vec<String> =
                labels.iter().map(|(key, value)| format!("--label={key}={value}")).collect();
            let mut args = vec!["volume", "create", name];
            args.extend(options.iter().map(String::as_str));
            self.docker.run(&args)?;
            release.unpack(&volume_archive(name), &self.volume_dir(name)?)?;
        }
        Ok(())
    }

    fn volume_dir(&self, name: &str) -> anyhow::Result<PathBuf> {
        Ok(self.inspect_volume(name, "{{.Mountpoint}}")?.trim().into())
    }

    fn inspect_volume(&self, name: &str, template: &str) -> anyhow::Result<String> {
        self.docker.run(&["volume", "inspect", "--format", template, name])
    }
}

fn volume_archive(name: &str) -> String {
    format!("volumes/{name}.tar.gz")
}

/// Returns the directory in which [`ImageRegistry`] keeps its images.
fn registry_storage(host: &Host) -> PathBuf {
    host.dir().join("registry/data")
}

//! Reads the archive of `docker save`, and prepares its layers for the way to the managers.
//!
//! Engines disagree about the ID of an image and the compression of its layers. The config, and the
//! digests of the uncompressed layers that it lists, are the same in all of them.

use crate::environment;
use anyhow::{Context, bail, ensure};
use flate2::bufread::MultiGzDecoder;
use flate2::write::GzEncoder;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use weft_proto::object::Blob;
use weft_proto::oci::{Compression, Config, Descriptor, Manifest};
use weft_proto::spec::{Digest, Digester, ImageRef};

/// Maximum size of a config, or of the archive's list of images, in bytes.
const MAX_DOCUMENT_BYTES: u64 = 1 << 20;
/// Twice as fast as the default, for a few percent more data. A change would give layers new digests.
const GZIP_LEVEL: u32 = 3;
const BUFFER_BYTES: usize = 256 << 10;

/// An entry of `manifest.json`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    config: PathBuf,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<PathBuf>>,
}

/// A range of a file.
#[derive(Clone, Debug)]
pub(super) struct Section {
    file: Arc<File>,
    start: u64,
    end: u64,
}

impl Section {
    pub(super) fn whole(file: File) -> io::Result<Section> {
        Ok(Section { end: file.metadata()?.len(), start: 0, file: Arc::new(file) })
    }

    /// Returns what follows the first `offset` bytes.
    pub(super) fn after(&self, offset: u64) -> Section {
        Section { start: (self.start + offset).min(self.end), ..self.clone() }
    }

    fn size(&self) -> u64 {
        self.end - self.start
    }

    pub(super) fn compression(&self) -> io::Result<Compression> {
        let mut start = Vec::new();
        self.clone().take(4).read_to_end(&mut start)?;
        Ok(Compression::of(&start))
    }

    fn buffered(&self) -> BufReader<Section> {
        BufReader::with_capacity(BUFFER_BYTES, self.clone())
    }

    pub(super) fn document(mut self) -> anyhow::Result<Vec<u8>> {
        ensure!(self.size() <= MAX_DOCUMENT_BYTES, "its config is larger than 1 MiB");
        let mut bytes = Vec::new();
        self.read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

impl Read for Section {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = usize::try_from(self.size()).unwrap_or(usize::MAX).min(buffer.len());
        let count = self.file.read_at(&mut buffer[..length], self.start)?;
        if count == 0 && length > 0 {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the archive is truncated"));
        }
        self.start += count as u64;
        Ok(count)
    }
}

/// One image for one platform.
#[derive(Clone, Debug)]
pub(crate) struct SavedImage {
    pub(super) config: Vec<u8>,
    /// As in `amd64`.
    pub(crate) architecture: String,
    /// By the digests of their uncompressed content.
    pub(super) layers: BTreeMap<Digest, Section>,
}

/// Creates a file that has no name, so that not even a killed process leaves it behind.
pub(super) fn temporary_file() -> anyhow::Result<File> {
    tempfile::tempfile_in(environment::large_temp_dir()).with_context(no_space)
}

pub(super) fn no_space() -> String {
    format!(
        "cannot write to {}: free some space, or set TMPDIR to another directory",
        environment::large_temp_dir().display()
    )
}

impl SavedImage {
    /// Reads an archive from a stream, which may be compressed with gzip.
    pub(super) fn from_stream(stream: impl Read, name: &ImageRef) -> anyhow::Result<Vec<Self>> {
        use std::io::BufRead;
        let mut stream = BufReader::with_capacity(BUFFER_BYTES, stream);
        let mut file = temporary_file()?;
        let copied = match Compression::of(stream.fill_buf()?) {
            Compression::Gzip => io::copy(&mut MultiGzDecoder::new(stream), &mut file),
            Compression::None | Compression::Zstd => io::copy(&mut stream, &mut file),
        };
        copied.map_err(writing)?;
        Self::read(file, name)
    }

    /// Reads the only image of an archive, or else the one with this name: first for the platform that
    /// the engine prefers, then for all others that the archive has.
    pub(super) fn read(file: File, name: &ImageRef) -> anyhow::Result<Vec<Self>> {
        let invalid = "it is not an archive of \"docker save\" or \"podman save\"";
        let files = index(file).context(invalid)?;
        let find = |path: &Path| {
            let found = files.get(&normal(path)).cloned();
            found.with_context(|| {
                format!("{invalid}, or is incomplete: it has no {}", path.display())
            })
        };
        let listed = find(Path::new("manifest.json"))?.document()?;
        let mut images: Vec<Listed> = serde_json::from_slice(&listed).ok().context(invalid)?;
        if images.len() > 1 {
            let is_name = |tag: &String| {
                // Podman puts this before names without a registry.
                [tag.as_str(), tag.trim_start_matches("localhost/")].iter().any(|tag| {
                    tag.parse::<ImageRef>().is_ok_and(|tag| tag.short_name() == name.short_name())
                })
            };
            images.retain(|image| image.repo_tags.iter().flatten().any(is_name));
        }
        let [image] = images.as_slice() else {
            bail!("the archive must have one image, or one named {name}");
        };
        let layers = image.layers.iter().flatten().map(|path| find(path));
        let first = Self::of(find(&image.config)?, layers.collect::<anyhow::Result<_>>()?)?;
        let others = other_platforms(&files, &Digest::of(&first.config))?;
        Ok([first].into_iter().chain(others).collect())
    }

    fn of(config: Section, layers: Vec<Section>) -> anyhow::Result<Self> {
        let config = config.document()?;
        let parsed: Config = serde_json::from_slice(&config)
            .ok()
            .context("its config is invalid: build or save the image again")?;
        ensure!(
            layers.len() == parsed.diff_ids().len(),
            "its config lists other layers than it has"
        );
        let layers = parsed.diff_ids().iter().cloned().zip(layers).collect();
        Ok(SavedImage { config, architecture: parsed.platform.architecture, layers })
    }
}

/// Finds the other platforms of the image with this config. Only `index.json` leads to them, and it also
/// lists attestations, and platforms that were never pulled.
fn other_platforms(
    files: &BTreeMap<PathBuf, Section>,
    config: &Digest,
) -> anyhow::Result<Vec<SavedImage>> {
    let blob = |of: &Descriptor| {
        files.get(&Path::new("blobs/sha256").join(of.blob().digest.hex())).cloned()
    };
    let parse = |file: Section| serde_json::from_slice::<Manifest>(&file.document().ok()?).ok();
    let is_linux = |it: &&Descriptor| it.platform.as_ref().is_some_and(|it| it.os == "linux");
    let is_first = |it: &Manifest| it.config.as_ref().is_some_and(|it| it.blob().digest == *config);
    let top = files.get(Path::new("index.json")).cloned().and_then(parse).unwrap_or_default();
    let mut images = top.manifests.iter().filter_map(|it| parse(blob(it)?)).map(|index| {
        Vec::from_iter(index.manifests.iter().filter(is_linux).filter_map(|it| parse(blob(it)?)))
    });
    let platforms = images.find(|platforms| platforms.iter().any(is_first)).unwrap_or_default();
    let others = platforms.iter().filter(|it| !is_first(it)).filter_map(|manifest| {
        let layers = manifest.layers.iter().flatten().map(blob).collect::<Option<_>>()?;
        Some(SavedImage::of(blob(manifest.config.as_ref()?)?, layers))
    });
    others.collect()
}

/// Finds the files of an archive, also under the names of their links.
fn index(mut file: File) -> io::Result<BTreeMap<PathBuf, Section>> {
    file.rewind()?;
    let (file, mut files, mut links) = (Arc::new(file), BTreeMap::new(), Vec::new());
    for entry in tar::Archive::new(&*file).entries_with_seek()? {
        let entry = entry?;
        let (path, kind) = (normal(&entry.path()?), entry.header().entry_type());
        if let Some(target) = entry.link_name()? {
            let base = path.parent().filter(|_| kind.is_symlink()).unwrap_or(Path::new(""));
            links.push((normal(&base.join(target)), path.clone()));
        } else if kind.is_file() {
            let start = entry.raw_file_position();
            files.insert(path, Section { file: file.clone(), start, end: start + entry.size() });
        }
    }
    for (target, path) in links {
        files.extend(files.get(&target).cloned().map(|section| (path, section)));
    }
    Ok(files)
}

fn normal(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::Normal(name) => normal.push(name),
            Component::ParentDir => _ = normal.pop(),
            Component::Prefix(_) | Component::RootDir | Component::CurDir => {}
        }
    }
    normal
}

/// A layer as it is sent.
#[derive(Clone, Debug)]
pub(super) struct PackedLayer {
    pub(super) blob: Blob,
    pub(super) data: Section,
}

/// Compresses a layer unless it is compressed, and checks its content: managers do not, and would
/// reuse a wrong one. The same layer always gives the same bytes, so an upload can be resumed.
pub(super) fn pack(diff_id: Digest, layer: Section) -> anyhow::Result<PackedLayer> {
    let mut content = Digester::default();
    let (data, checked) = match layer.compression()? {
        Compression::None => {
            let file = BufWriter::with_capacity(BUFFER_BYTES, temporary_file()?);
            let mut gzip = GzEncoder::new(file, flate2::Compression::new(GZIP_LEVEL));
            let (mut layer, mut chunk) = (layer, vec![0; BUFFER_BYTES]);
            while let count @ 1.. = layer.read(&mut chunk)? {
                content.update(&chunk[..count]);
                gzip.write_all(&chunk[..count]).map_err(writing)?;
            }
            let file = gzip.finish().and_then(|file| Ok(file.into_inner()?)).map_err(writing)?;
            (Section::whole(file)?, true)
        }
        Compression::Gzip => {
            io::copy(&mut MultiGzDecoder::new(layer.buffered()), &mut content)?;
            (layer, true)
        }
        Compression::Zstd => (layer, false),
    };
    ensure!(!checked || content.finish() == diff_id, "layer {} is damaged", diff_id.short());
    let mut digest = Digester::default();
    io::copy(&mut data.buffered(), &mut digest)?;
    let blob = Blob { digest: digest.finish(), size: data.size(), diff_id: Some(diff_id) };
    Ok(PackedLayer { blob, data })
}

fn writing(error: io::Error) -> anyhow::Error {
    let is_full = error.kind() == io::ErrorKind::StorageFull;
    let error = anyhow::Error::from(error);
    if is_full { error.context(no_space()) } else { error }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An archive as Docker 20.10 writes it, in which a repeated layer is a link.
    fn archive(layers: &[&[u8]], diff_ids: &[Digest]) -> Vec<u8> {
        let config = serde_json::json!({
            "architecture": "amd64", "os": "linux", "rootfs": {"diff_ids": diff_ids},
        });
        let paths: Vec<_> = (0..layers.len()).map(|n| format!("{n}/layer.tar")).collect();
        let manifest = serde_json::json!([{"Config": "c.json", "RepoTags": null, "Layers": paths}]);
        let mut tar = tar::Builder::new(Vec::new());
        let add = |tar: &mut tar::Builder<Vec<u8>>, path: &str, data: &[u8]| {
            let mut header = tar::Header::new_gnu();
            header.set_size(data.len() as u64);
            tar.append_data(&mut header, path, data).unwrap();
        };
        for (n, layer) in layers.iter().enumerate() {
            match layers[..n].iter().position(|earlier| earlier == layer) {
                None => add(&mut tar, &paths[n], layer),
                Some(first) => {
                    let mut header = tar::Header::new_gnu();
                    header.set_entry_type(tar::EntryType::Symlink);
                    header.set_size(0);
                    tar.append_link(&mut header, &paths[n], format!("../{}", paths[first]))
                        .unwrap();
                }
            }
        }
        add(&mut tar, "c.json", config.to_string().as_bytes());
        add(&mut tar, "manifest.json", manifest.to_string().as_bytes());
        tar.into_inner().unwrap()
    }

    fn read(bytes: &[u8]) -> anyhow::Result<SavedImage> {
        Ok(SavedImage::from_stream(bytes, &"app:1".parse().unwrap())?.remove(0))
    }

    /// The archive is one of Docker's containerd store, which lacks the layer for s390x.
    #[test]
    fn every_platform_that_an_archive_has_is_read() {
        use serde_json::json;
        let path = |data: &str| format!("blobs/sha256/{}", Digest::of(data.as_bytes()).hex());
        let link = |data: &str| json!({"digest": Digest::of(data.as_bytes()), "size": data.len()});
        let (mut files, mut manifests) = (BTreeMap::new(), Vec::new());
        for name in ["linux/amd64", "linux/arm64", "linux/s390x", "unknown/unknown"] {
            let (os, architecture) = name.split_once('/').unwrap();
            let rootfs = json!({"diff_ids": [Digest::of(name.as_bytes())]});
            let config =
                json!({"architecture": architecture, "os": os, "rootfs": rootfs}).to_string();
            let manifest = json!({"config": link(&config), "layers": [link(name)]}).to_string();
            let mut entry = link(&manifest);
            entry["platform"] = json!({"architecture": architecture, "os": os});
            manifests.push(entry);
            if architecture == "arm64" {
                let listed = json!([{"Config": path(&config), "Layers": [path(name)]}]);
                files.insert("manifest.json".to_owned(), listed.to_string());
            }
            files.extend([config, manifest, name.to_owned()].map(|data| (path(&data), data)));
        }
        files.remove(&path("linux/s390x"));
        let index = json!({"manifests": manifests}).to_string();
        files.insert("index.json".to_owned(), json!({"manifests": [link(&index)]}).to_string());
        files.insert(path(&index), index);
        let mut tar = tar::Builder::new(Vec::new());
        for (path, data) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(data.len() as u64);
            tar.append_data(&mut header, path, data.as_bytes()).unwrap();
        }
        let images =
            SavedImage::from_stream(&*tar.into_inner().unwrap(), &"app:1".parse().unwrap());
        let images = images.unwrap();
        assert_eq!(Vec::from_iter(images.iter().map(|it| &it.architecture)), ["arm64", "amd64"]);
        assert!(images.iter().all(|image| packed(image).is_ok()));
    }

    fn packed(image: &SavedImage) -> anyhow::Result<Vec<PackedLayer>> {
        image.layers.iter().map(|(id, layer)| pack(id.clone(), layer.clone())).collect()
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut gzip = GzEncoder::new(Vec::new(), flate2::Compression::best());
        gzip.write_all(bytes).unwrap();
        gzip.finish().unwrap()
    }

    #[test]
    fn a_plain_layer_is_compressed_the_same_way_each_time_and_a_compressed_one_is_kept() {
        let id = Digest::of(b"files");
        let plain = archive(&[b"files", b"files"], &[id.clone(), id.clone()]);
        let first = packed(&read(&plain).unwrap()).unwrap();
        let again = packed(&read(&gzip(&plain)).unwrap()).unwrap();
        assert_eq!((first.len(), &first[0].blob), (1, &again[0].blob));
        let mut content = Vec::new();
        MultiGzDecoder::new(first[0].data.buffered()).read_to_end(&mut content).unwrap();
        assert_eq!(content, b"files");
        let compressed = gzip(b"files");
        let kept = packed(&read(&archive(&[&compressed], &[id])).unwrap()).unwrap();
        assert_eq!(kept[0].blob.digest, Digest::of(&compressed));
    }

    #[test]
    fn a_layer_with_other_content_than_its_config_says_is_not_sent() {
        for layer in [b"other".to_vec(), gzip(b"other")] {
            let image = read(&archive(&[&layer], &[Digest::of(b"files")])).unwrap();
            assert!(packed(&image).unwrap_err().to_string().contains("is damaged"));
        }
    }

    #[test]
    fn other_files_and_truncated_archives_are_explained() {
        let whole = archive(&[b"files"], &[Digest::of(b"files")]);
        for bytes in [&b""[..], b"FROM scratch\n", &whole[..1024], &whole[..1100]] {
            let error = read(bytes).unwrap_err().to_string();
            assert!(error.contains("docker save"), "{error}");
        }
    }
}

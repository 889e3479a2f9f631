//! Reads `build`: how the image of a service is built from a Dockerfile.

use crate::field::{Field, Fields, Pair};
use crate::report::{Problems, Report};
use crate::scope::Scope;
use crate::secret_variables::places;
use crate::variables::marker;
use crate::yaml::Content;
use std::path::{Path, PathBuf};
use weft_proto::object::Data;
use weft_proto::spec::ImageRef;

/// Keys that do not change the image, or that `docker build` has no flag for.
const WITHOUT_EFFECT: [&str; 7] =
    ["entitlements", "isolation", "privileged", "provenance", "sbom", "tags", "ulimits"];

/// The `build` of a service.
#[derive(Clone, Debug, PartialEq)]
pub struct Build {
    /// The service has no `image`, or has `pull_policy: build`. Others are built on request, so that
    /// files for Swarm mode behave as they do there.
    pub always: bool,
    /// How it is built. Problems count only if it is.
    pub recipe: Result<Recipe, Problems>,
}

/// The arguments of a build.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Recipe {
    /// An absolute path, or the URL of a repository.
    pub context: String,
    /// Path of the Dockerfile, if it is not the default.
    pub dockerfile: Option<PathBuf>,
    /// The Dockerfile itself.
    pub inline: Option<String>,
    /// Further flags that `docker build` and `podman build` share, such as `--target=app`.
    pub flags: Vec<String>,
    /// Secrets, by the ID that the Dockerfile mounts.
    pub secrets: Vec<(String, Data)>,
    /// Names in the cluster of those secrets.
    pub(crate) secret_names: Vec<String>,
    /// Platforms, such as `linux/arm64`; empty: those of the nodes.
    pub platforms: Vec<String>,
    /// Settings that are ignored.
    pub hints: Vec<String>,
}

impl Recipe {
    /// Returns the path of its Dockerfile.
    pub fn dockerfile_path(&self) -> PathBuf {
        self.dockerfile.clone().unwrap_or_else(|| Path::new(&self.context).join("Dockerfile"))
    }

    /// Checks whether both give the same image, however they are written.
    pub fn is_same_as(&self, other: &Recipe) -> bool {
        let normal = |recipe: &Recipe| {
            let dockerfile = Some(recipe.dockerfile_path());
            let mut normal = Recipe { dockerfile, hints: Vec::new(), ..recipe.clone() };
            normal.flags.sort();
            normal
        };
        normal(self) == normal(other)
    }
}

/// Returns the name of the image that is built for a service without an `image`.
pub(crate) fn image_name(service: &str) -> String {
    let name = service.to_ascii_lowercase();
    if name.parse::<ImageRef>().is_ok() {
        return name;
    }
    let words = name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-")
}

/// Checks whether a context is a repository or another image, and not a directory.
pub(crate) fn is_remote(context: &str) -> bool {
    context.contains("://")
        || ["git@", "github.com/", "service:"].iter().any(|it| context.starts_with(it))
}

/// Reads the `build` of a service, if it has one.
pub(crate) fn read(service: &mut Fields<'_>, scope: &Scope<'_>) -> Option<Build> {
    let field = service.get("build")?;
    let text = |field: Field<'_>| field.node.text().map(|text| text.trim().to_owned());
    let always = service.get("image").is_none()
        || service.get("pull_policy").and_then(text).as_deref() == Some("build");
    let report = Report::default();
    let mut recipe = recipe(Field::new(field.name, field.node, &report), scope);
    if recipe.platforms.is_empty() {
        recipe.platforms.extend(service.get("platform").and_then(text));
    }
    for platform in recipe.platforms.iter_mut().filter(|platform| !platform.contains('/')) {
        platform.insert_str(0, "linux/");
    }
    let recipe = report.finish(recipe).map(|(recipe, hints)| Recipe { hints, ..recipe });
    match &recipe {
        Err(Problems(problems)) if always => {
            problems.iter().for_each(|problem| field.report.reject(&problem.place, &problem.text));
        }
        Err(_) | Ok(_) => {}
    }
    Some(Build { always, recipe })
}

fn recipe(field: Field<'_>, scope: &Scope<'_>) -> Recipe {
    if let Content::Text { text, .. } = &field.node.content {
        return Recipe { context: text.clone(), ..Recipe::default() };
    }
    let mut fields = field.fields();
    let mut text = |key| fields.get(key).and_then(Field::text).filter(|text| !text.is_empty());
    let context = text("context").unwrap_or(".").to_owned();
    let base = Path::new(if is_remote(&context) { "" } else { &context });
    let dockerfile = text("dockerfile").map(|path| base.join(path));
    let inline = text("dockerfile_inline").map(str::to_owned);
    if dockerfile.is_some() && inline.is_some() {
        field.reject("dockerfile and dockerfile_inline are mutually exclusive: remove one");
    }
    let mut recipe =
        Recipe { dockerfile, inline, flags: flags(&mut fields, scope), ..Recipe::default() };
    recipe.context = context;
    let is_service =
        |flag: &String| flag.starts_with("--build-context=") && flag.contains("=service:");
    if recipe.flags.iter().any(is_service) {
        field.reject(
            "the image of another service cannot be a context: use a stage of the Dockerfile",
        );
    }
    recipe.platforms = fields.get("platforms").map(Field::texts).unwrap_or_default();
    for item in fields.get("secrets").map(Field::items).unwrap_or_default() {
        add_secret(item, scope, &mut recipe);
    }
    for key in WITHOUT_EFFECT {
        if let Some(field) = fields.get(key) {
            field.hint(format!("build.{key} has no effect"));
        }
    }
    fields.finish();
    recipe
}

fn flags(fields: &mut Fields<'_>, scope: &Scope<'_>) -> Vec<String> {
    let mut flags = Vec::new();
    let mut pairs = |key| fields.get(key).map(|field| field.pairs(&['='])).unwrap_or_default();
    for Pair { name, value, node } in pairs("args") {
        // As in Compose, an argument without a value takes the variable's, or else the Dockerfile's.
        let value = value.map(str::to_owned).or_else(|| scope.values.get(&node.place, name));
        places::refuse(
            value.as_deref().unwrap_or_default(),
            "build.args",
            &node.place,
            scope.report,
        );
        flags.extend(value.map(|value| format!("--build-arg={name}={value}")));
    }
    for (key, flag) in
        [("labels", "label"), ("additional_contexts", "build-context"), ("ssh", "ssh")]
    {
        for Pair { name, value, .. } in pairs(key) {
            flags.push(match value.filter(|value| !value.is_empty()) {
                Some(value) => format!("--{flag}={name}={value}"),
                None => format!("--{flag}={name}"),
            });
        }
    }
    for (key, flag) in [
        ("target", "target"),
        ("network", "network"),
        ("shm_size", "shm-size"),
        ("cache_from", "cache-from"),
        ("cache_to", "cache-to"),
    ] {
        let values = fields.get(key).map(Field::texts).unwrap_or_default().into_iter();
        flags.extend(values.filter(|it| !it.is_empty()).map(|value| format!("--{flag}={value}")));
    }
    for Pair { name, value, .. } in
        fields.get("extra_hosts").map(|it| it.pairs(&['=', ':'])).unwrap_or_default()
    {
        flags.push(format!("--add-host={name}:{}", value.unwrap_or_default()));
    }
    for (key, flag) in [("pull", "--pull"), ("no_cache", "--no-cache")] {
        flags.extend(fields.get(key).is_some_and(Field::flag).then(|| flag.to_owned()));
    }
    flags
}

fn add_secret(item: Field<'_>, scope: &Scope<'_>, recipe: &mut Recipe) {
    let (source, target) = match item.node.text() {
        Some(name) => (Some(name), None),
        None => {
            let mut fields = item.fields();
            let names = ["source", "target"].map(|key| fields.get(key).and_then(Field::text));
            fields.skip(&["uid", "gid", "mode"]);
            fields.finish();
            names.into()
        }
    };
    let source = source.unwrap_or_default();
    let declared = scope.secrets.get(source);
    let Some((file, data)) = declared.and_then(|file| Some((file, file.data.clone()?))) else {
        return item.reject(format!(
            "a build needs the content of secret {source:?}: declare it under secrets, with file \
             or environment"
        ));
    };
    // A build runs on this machine, so it gets the values of secret variables themselves.
    let with_markers = str::from_utf8(data.bytes()).ok().filter(|text| marker::is_in(text));
    let data = match with_markers.map(|text| scope.values.secrets.fill(text)) {
        None => data,
        Some(Some(text)) => Data::new(text.into_bytes()),
        Some(None) => {
            return item.reject(format!(
                "a build needs the values of the secret variables in secret {source:?}, and stored \
                 ones cannot be read back: pass them with --secret-env-file or --secret-env"
            ));
        }
    };
    recipe.secrets.push((target.unwrap_or(source).to_owned(), data));
    recipe.secret_names.push(file.spec.name.clone());
}

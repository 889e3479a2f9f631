//! Reads just enough of a Dockerfile to choose a builder, to order builds, and for hints. What it
//! does not understand is left to the engine.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use weft_client::text_file;
use weft_stack::Recipe;

/// Options of `COPY` and `ADD` that Docker's legacy builder has. It has none for `RUN`.
const LEGACY_OPTIONS: [&str; 2] = ["--from=", "--chown="];
/// Arguments that only BuildKit provides.
const PLATFORM_ARGUMENTS: [&str; 4] = ["BUILDPLATFORM", "TARGETPLATFORM", "TARGETARCH", "TARGETOS"];

/// The instructions of a Dockerfile, each with its words.
#[derive(Debug)]
pub(crate) struct Dockerfile<'a> {
    recipe: &'a Recipe,
    instructions: Vec<(String, Vec<String>)>,
}

/// The working directory of a stage, and its copies: from a path of this machine, if any, to a path.
#[derive(Clone, Default)]
struct Stage {
    directory: PathBuf,
    copies: Vec<(Option<PathBuf>, PathBuf)>,
}

impl<'a> Dockerfile<'a> {
    /// Reads that of a recipe. It is empty if this machine does not have it.
    pub(crate) fn of(recipe: &'a Recipe) -> Self {
        let text = recipe
            .inline
            .clone()
            .or_else(|| Some(text_file::read(&recipe.dockerfile_path()).ok()?.to_string()));
        let lines = text.iter().flat_map(|text| text.lines()).map(str::trim);
        let lines: Vec<_> = lines.filter(|line| !line.starts_with('#')).collect();
        let instruction = |line: &str| {
            let mut words = line.split_whitespace().map(|it| it.trim_matches(['[', ']', '"', ',']));
            Some((words.next()?.to_uppercase(), words.map(str::to_owned).collect()))
        };
        let text = lines.join("\n").replace("\\\n", " ");
        Dockerfile { recipe, instructions: text.lines().filter_map(instruction).collect() }
    }

    pub(crate) fn exists(&self) -> bool {
        !self.instructions.is_empty()
    }

    /// Checks whether Docker's legacy builder would fail on it.
    pub(crate) fn needs_buildkit(&self) -> bool {
        self.instructions.iter().any(|(verb, words)| match verb.as_str() {
            "RUN" | "COPY" | "ADD" => {
                let mut options = words.iter().take_while(|word| word.starts_with("--"));
                options.any(|option| !LEGACY_OPTIONS.iter().any(|old| option.starts_with(old)))
                    || words.iter().any(|word| word.starts_with("<<") && !word.starts_with("<<<"))
            }
            "FROM" => {
                words.iter().any(|it| PLATFORM_ARGUMENTS.iter().any(|name| it.contains(name)))
            }
            _ => false,
        })
    }

    /// Returns the base and the first step of each stage. Builds that have none of them in common
    /// share no entry of the cache.
    pub(crate) fn first_steps(&self) -> BTreeSet<String> {
        let starts = self.instructions.array_windows().filter(|[(verb, _), _]| verb == "FROM");
        let steps = starts.map(|[(_, from), (verb, words)]| {
            let base = from.iter().find(|word| !word.starts_with("--"));
            let context = ["COPY", "ADD"].contains(&verb.as_str()).then_some(&self.recipe.context);
            format!("{base:?} {verb} {words:?} {context:?}")
        });
        steps.collect()
    }

    /// Checks whether it copies files to a path of the image, or below it.
    pub(crate) fn copies_to(&self, target: &Path, has_files: impl Fn(&Path) -> bool) -> bool {
        self.final_stage().copies.iter().any(|(source, destination)| {
            let inner = source.as_ref().zip(target.strip_prefix(destination).ok());
            destination.starts_with(target)
                || inner.is_some_and(|(from, rest)| has_files(&from.join(rest)))
        })
    }

    fn final_stage(&self) -> Stage {
        let (mut stages, mut name) = (BTreeMap::<&str, Stage>::new(), "");
        for (verb, words) in &self.instructions {
            let plain: Vec<_> =
                words.iter().map(String::as_str).filter(|it| !it.starts_with("--")).collect();
            let stage = stages.entry(name).or_default();
            match (verb.as_str(), plain.as_slice()) {
                ("FROM", [base, alias @ ..]) => {
                    name = alias.last().copied().unwrap_or_default();
                    stages.insert(name, stages.get(base).cloned().unwrap_or_default());
                }
                ("WORKDIR", [path]) => stage.directory.push(path),
                ("COPY" | "ADD", [sources @ .., destination]) => {
                    let is_local = !words.iter().any(|word| word.starts_with("--from="));
                    let to = Path::new("/").join(&stage.directory).join(destination);
                    let from = |path| is_local.then(|| Path::new(&self.recipe.context).join(path));
                    stage.copies.extend(sources.iter().map(|path| (from(path), to.clone())));
                }
                _ => {}
            }
        }
        let target = self.recipe.flags.iter().find_map(|flag| flag.strip_prefix("--target="));
        stages.remove(target.unwrap_or(name)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recipe(text: &str) -> Recipe {
        let mut recipe = Recipe::default();
        (recipe.inline, recipe.context) = (Some(text.to_owned()), "/srv".to_owned());
        recipe
    }

    #[test]
    fn only_what_the_legacy_builder_lacks_asks_for_buildkit() {
        for (text, expected) in [
            ("run \\\r\n # why\n --mount=type=cache,target=/c make", true),
            ("COPY --chown=1 --chmod=755 a b", true),
            ("RUN cat <<EOF", true),
            ("FROM --platform=$BUILDPLATFORM go", true),
            ("COPY --from=a --chown=1 a b\nRUN x --mount=y\n# RUN --mount=z", false),
        ] {
            assert_eq!(Dockerfile::of(&recipe(text)).needs_buildkit(), expected, "{text}");
        }
    }

    #[test]
    fn the_copies_of_the_last_stage_and_of_its_bases_count() {
        let recipe = recipe(
            "FROM a AS base\nWORKDIR /app\nCOPY . .\nFROM b AS tools\nCOPY . /src\n\
             FROM base\nCOPY --from=tools /out /www/js",
        );
        let copies =
            |to| Dockerfile::of(&recipe).copies_to(Path::new(to), |it| it == Path::new("/srv/lib"));
        assert_eq!(["/app", "/app/lib", "/www"].map(copies), [true; 3]);
        assert_eq!(["/src", "/app/uploads", "/data"].map(copies), [false; 3]);
    }
}

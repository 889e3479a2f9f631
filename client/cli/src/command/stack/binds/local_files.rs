//! Reads the sources of bind mounts, and points out what a mount for development does in a cluster:
//! it hides the code that was built, and takes ignored files along.

use crate::command::image::dockerfile::Dockerfile;
use crate::command::stack::binds::ignore_rules::{DockerIgnore, IgnoreRules};
use crate::command::stack::kept_labels::KeptLabels;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};
use weft_archive::{Found, read_tree, read_tree_without};
use weft_proto::spec::KeptLabel;
use weft_proto::wire::mount::Kind;
use weft_stack::{Bind, Placed, Problem, Problems, Recipe, Service, Stack};

/// Maximum number of files that a hint names.
const MAX_LISTED: usize = 10;

/// The relative sources of a stack, by their paths.
pub(super) struct LocalFiles(BTreeMap<PathBuf, Source>);

struct Source {
    bind: Bind,
    rules: IgnoreRules,
    leaves_out: bool,
    /// If it has a build context: the mounts of services that get its ignored files by their label.
    asking: Vec<Bind>,
    /// The other mounts of that context.
    declining: Vec<Bind>,
    /// What reading it has found.
    ignored: RefCell<BTreeSet<PathBuf>>,
}

pub(super) fn recipe(service: &Service) -> Option<&Recipe> {
    service.build.as_ref()?.recipe.as_ref().ok()
}

fn docker_ignore(recipe: &Recipe) -> DockerIgnore {
    DockerIgnore::read(Path::new(&recipe.context), &recipe.dockerfile_path())
}

pub(super) fn has_context(bind: &Bind, recipe: &Recipe) -> bool {
    Path::new(&recipe.context).starts_with(&bind.path)
}

/// Returns the directory from which a relative source descends.
pub(super) fn project_of(bind: &Bind) -> Option<&Path> {
    let written = Path::new(bind.relative.as_ref()?).components();
    let depth = written.filter(|part| matches!(part, Component::Normal(_))).count();
    bind.path.ancestors().nth(depth)
}

impl LocalFiles {
    /// A source with a whole build context is read without its ignored files, unless a service that
    /// mounts it asks for them. Other directories are often mounted for just those: certificates, or
    /// what a bundler has written.
    pub(super) fn of(stack: &Stack, kept: KeptLabels<'_>) -> Self {
        let service = |bind: &Bind| stack.services.iter().find(|it| it.name == bind.service);
        let asks = |bind: &Bind| {
            service(bind).is_some_and(|it| kept.applies(KeptLabel::SendIgnoredFiles, it))
        };
        let recipes = || stack.services.iter().filter_map(recipe);
        let source = |bind: &Bind| {
            let project = project_of(bind)?;
            let mut docker: Vec<_> = recipes().map(docker_ignore).collect();
            if docker.is_empty() {
                docker.push(DockerIgnore::read(project, &project.join("Dockerfile")));
            }
            // Those of another image, which does not want this directory at all.
            docker.retain(|rules| !rules.excludes(&bind.path));
            let is_context = recipes().any(|recipe| has_context(bind, recipe));
            let mounts = stack
                .binds
                .iter()
                .filter(|it| is_context && it.relative.is_some() && it.path == bind.path);
            let (asking, declining): (Vec<_>, Vec<_>) = mounts.cloned().partition(asks);
            let source = Source {
                bind: bind.clone(),
                rules: IgnoreRules::new(project, docker),
                leaves_out: is_context && asking.is_empty(),
                asking,
                declining,
                ignored: RefCell::default(),
            };
            Some((bind.path.clone(), source))
        };
        LocalFiles(stack.binds.iter().filter_map(source).collect())
    }

    pub(super) fn read(&self, root: &Path) -> Found {
        let Some(source) = self.0.get(root) else { return read_tree(root) };
        let mut ignored = source.ignored.borrow_mut();
        read_tree_without(root, &mut |path| {
            let inner = path.strip_prefix(root).unwrap_or(path);
            let is_named = inner.ancestors().skip(1).any(|dir| ignored.contains(dir));
            let is_ignored = !is_named && source.rules.excludes(path);
            ignored.extend(is_ignored.then(|| inner.to_owned()));
            is_ignored && source.leaves_out
        })
    }

    /// Checks whether Git ignores a path in a source, which this machine need not have.
    pub(super) fn git_ignores(&self, root: &Path, inner: &Path, is_dir: bool) -> bool {
        let path: PathBuf = root.components().chain(inner.components()).collect();
        self.0.get(root).is_some_and(|source| source.rules.is_unversioned(&path, is_dir))
    }

    /// Refuses to give a service the ignored files that another one has asked for. All that mount a
    /// source get the same secret, config or volume.
    pub(super) fn check_shared(&self, stack: &Stack, placed: &Placed) -> Result<(), Problems> {
        let gets_tree = |bind: &&Bind| {
            let own = stack.services.iter().filter(|it| it.name == bind.service);
            own.flat_map(Service::trees).any(|tree| tree.target == bind.target)
        };
        let mut problems = Vec::new();
        for source in placed.sent_paths.iter().filter_map(|path| self.0.get(path)) {
            let has_ignored = !source.ignored.borrow().is_empty();
            let Some(asking) = source.asking.first().filter(|_| has_ignored) else { continue };
            problems.extend(source.declining.iter().filter(gets_tree).map(|bind| Problem {
                place: bind.place.clone(),
                text: format!(
                    "{} would get the ignored files of {}, since it shares that with {}: set {} to the \
                     same value under deploy.labels of both",
                    bind.service,
                    bind.relative.as_deref().unwrap_or_default(),
                    asking.service,
                    KeptLabel::SendIgnoredFiles.key()
                ),
            }));
        }
        if problems.is_empty() { Ok(()) } else { Err(Problems(problems)) }
    }

    /// Names the files that only Git's rules keep from a new service. Those are often its settings, and
    /// under Compose it has them.
    pub(super) fn undecided(&self, placed: &Placed, is_new: impl Fn(&str) -> bool) -> Vec<String> {
        let text = |Source { bind, rules, ignored, .. }: &Source| {
            let ignored = ignored.borrow();
            let is_decided =
                |path: PathBuf| rules.docker_excludes(&path) || self.0.contains_key(&path);
            let mut undecided = ignored.iter().filter(|it| !is_decided(bind.path.join(it)));
            let open: Vec<_> = undecided.by_ref().take(MAX_LISTED).collect();
            open.first()?;
            let more = match undecided.count() {
                0 => String::new(),
                count => format!(" and {count} more"),
            };
            Some(format!(
                "{}: {} would be sent without {open:?}{more}, which .gitignore excludes: mount those that the \
                 service needs by themselves, and list the others in .dockerignore",
                bind.place,
                bind.relative.as_ref()?
            ))
        };
        let sent = placed.sent_paths.iter().filter_map(|path| self.0.get(path));
        sent.filter(|it| it.leaves_out && is_new(&it.bind.service)).filter_map(text).collect()
    }

    /// Names the ignored files of the sources that are sent.
    pub(super) fn hints(&self, placed: &Placed) -> Vec<String> {
        let hint = |Source { bind, leaves_out, ignored, .. }: &Source| {
            let (ignored, place, name) = (ignored.borrow(), &bind.place, bind.relative.as_ref()?);
            ignored.first()?;
            let mut listed: Vec<_> =
                ignored.iter().take(MAX_LISTED).map(|it| format!("{it:?}")).collect();
            listed.extend(
                (ignored.len() > MAX_LISTED)
                    .then(|| format!("and {} more", ignored.len() - MAX_LISTED)),
            );
            let (with, remedy) = match leaves_out {
                true => ("without", "to send one, mount it by itself"),
                false => ("with", "if they are private, mount only what the service needs"),
            };
            Some(format!(
                "{place}: {name} is sent {with} what .dockerignore or .gitignore excludes ({}): {remedy}",
                listed.join(", ")
            ))
        };
        placed.sent_paths.iter().filter_map(|path| hint(self.0.get(path)?)).collect()
    }
}

/// The mounts that cover what a Dockerfile copies into its image.
pub(super) struct HiddenCode {
    pub(super) hints: Vec<String>,
    binds: Vec<Bind>,
}

impl HiddenCode {
    /// Names those that would newly send a large source. That is a checkout, mounted for development,
    /// and lacks what the build has added.
    pub(super) fn mistakes(&self, placed: &Placed, is_new: impl Fn(&Bind) -> bool) -> Vec<String> {
        let is_large = |name: &&String| placed.large.values().any(|it| it.written == **name);
        let describe = |bind: &Bind| {
            let source = bind.relative.as_ref().filter(is_large)?;
            Some(format!(
                "{}: {} would run the files of {source} instead of what was built into {}",
                bind.place, bind.service, bind.target
            ))
        };
        self.binds.iter().filter(|bind| is_new(bind)).filter_map(describe).collect()
    }
}

/// Finds them, before the bind mounts are placed.
pub(super) fn hidden_code(stack: &Stack) -> HiddenCode {
    let mut hints = Vec::new();
    let mut binds = Vec::new();
    for (service, recipe) in stack.services.iter().filter_map(|it| Some((it, recipe(it)?))) {
        let (dockerfile, ignore, name) =
            (Dockerfile::of(recipe), docker_ignore(recipe), &service.name);
        let has_files = |path: &Path| {
            let mut entries = path.read_dir().into_iter().flatten().flatten();
            !ignore.excludes(path)
                && entries.any(|it| !it.file_name().to_string_lossy().starts_with('.'))
        };
        for mount in service.spec.task.iter().flat_map(|task| &task.mounts) {
            let target = &mount.target;
            let covers = dockerfile.copies_to(Path::new(target), has_files);
            let bind = stack.binds.iter().find(|it| it.service == *name && it.target == *target);
            if let Some(bind) =
                bind.filter(|bind| covers || bind.relative.is_some() && has_context(bind, recipe))
            {
                let remedy = match &service.place.file {
                    main if *main != bind.place.file => format!("deploy with -c {main}"),
                    main => format!("move it to an override file, and deploy with -c {main}"),
                };
                hints.push(format!(
                    "{}: this mount hides what was built into {target} of {name}: if it is for \
                     development, {remedy}",
                    bind.place
                ));
                binds.push(bind.clone());
            } else if covers && mount.kind() == Kind::Volume && !mount.source.is_empty() {
                hints.push(format!(
                    "{}: volume {} keeps what the first image of {name} had in {target}, as in Docker: \
                     to get the files of later builds, remove the mount, or copy them there at each start",
                    service.place, mount.source
                ));
            }
        }
    }
    HiddenCode { hints, binds }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::stack::files::SOURCES;
    use crate::fetch::Deployed;
    use std::fs;
    use tempfile::TempDir;
    use weft_stack::{Project, SourceFile, Surroundings};

    const ASKS: &str = "deploy: {labels: [weft.send-ignored-files=true]}";

    /// Reads a project that builds `web`, and has these services in a second file.
    fn project(services: &str) -> (TempDir, Stack, LocalFiles) {
        let dir = tempfile::tempdir().unwrap();
        let empty =
            ["app/.env", "app/lib/a.md", "app/a.md", "app/doc/keep", "app/doc/x", "tls/.env"];
        let files = [
            (".gitignore", ".env"),
            ("app/.dockerignore", "*.md\r\n./doc/\n!doc/keep\n.dockerignore\nDockerfile"),
            ("app/Dockerfile", "FROM a\nCOPY . /www"),
        ];
        for (name, text) in files.into_iter().chain(empty.map(|name| (name, ""))) {
            fs::create_dir_all(dir.path().join(name).parent().unwrap()).unwrap();
            fs::write(dir.path().join(name), text).unwrap();
        }
        let files = [("main", "web: {build: app}"), ("dev", services)];
        let files = files.map(|(name, services)| SourceFile {
            name: name.to_owned(),
            bytes: format!("services: {{{services}}}\nvolumes: {{static: }}").into_bytes(),
        });
        let project = Project::read(&files, dir.path(), SOURCES, false).unwrap();
        let stack = project.stack("shop", &[], SOURCES).unwrap();
        let local =
            LocalFiles::of(&stack, KeptLabels { deployed: &Deployed::default(), stack: "shop" });
        (dir, stack, local)
    }

    /// Returns the files that the first mount sends, and all hints.
    fn mounted(volumes: &str, keys: &str) -> (String, String) {
        let (_dir, stack, local) = project(&format!("web: {{volumes: [{volumes}], {keys}}}"));
        let path = &stack.binds[0].path;
        let Found::Tree(read) = local.read(path) else { panic!() };
        let sent = Vec::from_iter(read.tree.files().map(|(path, _)| path.to_str().unwrap()));
        let placed = Placed { sent_paths: [path.clone()].into(), ..Placed::default() };
        (
            sent.join(" "),
            [hidden_code(&stack).hints, local.hints(&placed), local.undecided(&placed, |_| true)]
                .concat()
                .join("\n"),
        )
    }

    #[test]
    fn a_build_context_is_sent_without_ignored_files_and_others_are_named() {
        let (sent, hints) = mounted("./app:/www", "");
        assert_eq!(sent, "doc/keep lib/a.md");
        assert!(
            hints.contains("development, deploy with -c main") && hints.contains("\".env\""),
            "{hints}"
        );
        for (volume, keys) in [("./app:/www", ASKS), ("./tls:/tls", "")] {
            let (sent, hints) = mounted(volume, keys);
            assert!(sent.contains(".env") && hints.contains("is sent with what"), "{sent} {hints}");
            assert_eq!(hints.contains("hides"), keys == ASKS);
        }
    }

    #[test]
    fn services_that_share_a_build_context_must_agree_on_its_ignored_files() {
        let check = |web: &str, worker: &str| {
            let mount = "volumes: ['./app:/www:ro']";
            let (_dir, mut stack, local) = project(&format!(
                "web: {{{mount}, {web}}}, worker: {{image: a, {mount}, {worker}}}"
            ));
            let placed = stack.place_binds(&Surroundings::new(&|path| local.read(path))).unwrap();
            local.check_shared(&stack, &placed).map_err(|error| error.to_string())
        };
        assert_eq!([check(ASKS, ASKS), check("", "")], [Ok(()), Ok(())]);
        let error = check(ASKS, "").unwrap_err();
        assert!(error.contains("worker would get the ignored files of ./app"), "{error}");
    }

    #[test]
    fn git_ignores_paths_that_this_machine_lacks() {
        let (dir, stack, local) = project("web: {volumes: ['./tls:/tls']}");
        fs::write(dir.path().join(".gitignore"), "cache/\n/tls/up/*\n!.gitkeep").unwrap();
        let ignores = |path: &str| local.git_ignores(&stack.binds[0].path, Path::new(path), false);
        assert_eq!(["cache/a/b", "up/a.pdf"].map(ignores), [true; 2]);
        assert_eq!(["", "cache", "up/.gitkeep", "a.pdf"].map(ignores), [false; 4]);
    }

    #[test]
    fn a_repository_that_ignores_the_whole_project_says_nothing_about_its_files() {
        let home = tempfile::tempdir().unwrap();
        let project = home.path().join("shop");
        fs::create_dir(home.path().join(".git")).unwrap();
        fs::create_dir(&project).unwrap();
        fs::write(home.path().join(".gitignore"), "*").unwrap();
        fs::write(project.join(".gitignore"), "*.pdf").unwrap();
        let rules = IgnoreRules::new(&project, Vec::new());
        let ignores = |name: &str| rules.is_unversioned(&project.join(name), false);
        assert_eq!(["app/index.php", "app/a.pdf"].map(ignores), [false, true]);
    }

    #[test]
    fn a_file_that_only_git_ignores_needs_a_decision() {
        assert!(mounted("./app:/www", "").1.contains("would be sent without [\".env\"]"));
        assert!(!mounted("./app:/www, ./app/.env:/www/.env", "").1.contains("would be sent"));
    }

    #[test]
    fn a_part_of_the_code_can_be_hidden_too_and_a_volume_keeps_the_old_one() {
        let (_, hints) = mounted("./app/lib:/www/lib, static:/www", "");
        assert!(
            hints.contains("built into /www/lib") && hints.contains("shop_static keeps"),
            "{hints}"
        );
    }
}

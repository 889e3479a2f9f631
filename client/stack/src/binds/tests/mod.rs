mod ignored_files;
mod large_sources;

use super::*;
use crate::fixture::SOURCES;
use crate::{Project, SourceFile};
use std::path::Path;
use weft_archive::{Found, Item, ItemKind, Local, Outline, Tree};
use weft_proto::packs::PackList;
use weft_proto::spec::{FileRef, SecretOrConfigKind, ServiceSpec};
use weft_proto::{NodeId, SecretOrConfigId, wire};

const DATA: &str = "shop_dir-data-4ba76338";
const PINNED: &str = ", deploy: {placement: {constraints: [node.hostname==n1]}}";

fn file(text: &str) -> Found {
    let tree = Tree::of(Item::public(ItemKind::File(text.into())));
    Found::Tree(Local { tree, ..Local::default() })
}

fn directory(files: &[(&str, &str)]) -> Found {
    let mut tree = Tree::of(Item::public(ItemKind::Directory));
    for (name, text) in files {
        let dirs = Path::new(name).ancestors().skip(1);
        tree.0.extend(dirs.map(|dir| (dir.to_owned(), Item::public(ItemKind::Directory))));
        tree.0.insert(name.into(), Item::public(ItemKind::File((*text).into())));
    }
    Found::Tree(Local { tree, owner: (1000, 1000), ..Local::default() })
}

fn large() -> Found {
    Found::Unfit("has more than 512 MiB".to_owned())
}

/// A cluster of several nodes, which remembers its deployments.
#[derive(Default)]
struct Cluster {
    services: Vec<ServiceSpec>,
    volumes: Vec<String>,
    node_data: Vec<NodeData>,
    hints: String,
    removals: String,
    /// The secrets whose files the last deployment has put into packs.
    large: Vec<String>,
    outlines: Vec<(FileRef, Outline)>,
    /// What Git ignores in each source.
    ignored: Vec<&'static str>,
    /// No task has written to a volume.
    is_unwritten: bool,
}

/// The machine that deploys. The two have the stack in different directories.
#[derive(Clone, Copy, PartialEq)]
enum On {
    Laptop,
    Node,
}

fn read(services: &str, from: On) -> Stack {
    let bytes = format!("services: {{{services}}}").into_bytes();
    let dir = Path::new(if from == On::Node { "/srv/shop" } else { "/home/ann/code" });
    let project = Project::read(&[SourceFile { name: "f".into(), bytes }], dir, SOURCES, false);
    project.unwrap().stack("shop", &[], SOURCES).unwrap()
}

fn db(volumes: &str, more: &str) -> String {
    format!("db: {{image: a, volumes: [{volumes}]{more}}}")
}

fn task(stack: &Stack, index: usize) -> &wire::TaskSpec {
    stack.services[index].spec.task.as_ref().unwrap()
}

impl Cluster {
    fn store(&mut self, stack: &Stack) {
        let stored = |service: &crate::Service| {
            let mut spec = service.spec.clone();
            let task = spec.task.as_mut().unwrap();
            task.networks.clear();
            for file in &mut task.files {
                file.material_id = SecretOrConfigId::from_entropy(1).to_string();
            }
            spec.try_into().unwrap()
        };
        self.services = stack.services.iter().map(stored).collect();
        for tree in self.services.iter().flat_map(|spec| &spec.task.files) {
            let sent = stack.files.iter().find(|file| file.spec.name == tree.name.as_str());
            let Some(archive) = sent.and_then(|file| file.data.as_ref()) else { continue };
            if PackList::is_in(archive.bytes()) {
                continue;
            }
            let (files, data) = Tree::unpack_with_data(archive.bytes()).unwrap();
            self.outlines.retain(|(known, _)| known.target != tree.target);
            self.outlines.push((tree.clone(), Outline::of(&files, data)));
        }
        self.volumes.extend(stack.volumes.iter().map(|volume| volume.spec.name.clone()));
    }

    fn deploy(&mut self, services: &str, from: On, found: &Found) -> Result<Stack, String> {
        let mut stack = read(services, from);
        let look = |_: &Path| found.clone();
        let here = Here { id: NodeId::FIRST, meets: &|constraint| constraint.values == ["n1"] };
        let ignored = self.ignored.clone();
        let around = Surroundings {
            git_ignores: &|_, path, _| ignored.iter().any(|it| path.starts_with(it)),
            outlines: self.outlines.clone(),
            here: (from == On::Node).then_some(here),
            services: self.services.clone(),
            volumes: self.volumes.iter().map(|name| (name.clone(), !self.is_unwritten)).collect(),
            node_data: self.node_data.clone(),
            ..Surroundings::new(&look)
        };
        let placed = stack.place_binds(&around).map_err(|error| error.to_string())?;
        self.hints = placed.hints.join("\n");
        self.removals = Vec::from_iter(placed.removals).join("\n");
        self.large = placed.large.into_keys().collect();
        self.store(&stack);
        Ok(stack)
    }

    /// Checks that a deployment leaves every service as it is.
    #[track_caller]
    fn is_unchanged_by(&mut self, services: &str, from: On, found: &Found) {
        let before = self.services.clone();
        self.deploy(services, from, found).unwrap();
        assert_eq!(self.services, before);
    }
}

fn first(services: &str, from: On, found: &Found) -> Result<Stack, String> {
    Cluster::default().deploy(services, from, found)
}

#[test]
fn a_read_only_source_is_sent_as_a_config_unless_it_may_be_a_secret() {
    use SecretOrConfigKind::{Config, Secret};
    let private = Tree::of(Item { kind: ItemKind::File(vec![1]), mode: 0o600, owner: (1, 1) });
    for (name, found, kind) in [
        ("./site.conf", file("proxy_pass http://app;"), Config),
        ("../files/conf.d", directory(&[("a", "1")]), Config),
        ("./.env", file("A=1"), Secret),
        ("./tls", directory(&[("a", "-----BEGIN PRIVATE KEY-----")]), Secret),
        ("~/app.ini", file("db = postgres://app:x@db/app"), Secret),
        ("./a", Found::Tree(Local { tree: private, ..Local::default() }), Secret),
    ] {
        let stack = first(&db(&format!("'{name}:/c:ro'"), ""), On::Laptop, &found).unwrap();
        assert_eq!((stack.files[0].kind, stack.volumes.len()), (kind, 0), "{name}");
        assert_eq!(
            (task(&stack, 0).mounts.len(), task(&stack, 0).files[0].target.as_str()),
            (0, "/c")
        );
    }
}

#[test]
fn a_data_directory_keeps_its_volume_whatever_the_deploying_machine_has() {
    let (mut cluster, file) = (Cluster::default(), db("./data:/d", ""));
    let stack = cluster.deploy(&file, On::Laptop, &Found::Missing).unwrap();
    assert_eq!(task(&stack, 0).mounts[0].source, DATA);
    for from in [On::Node, On::Laptop] {
        for found in [directory(&[]), large(), directory(&[("PG_VERSION", "17")]), Found::Missing] {
            cluster.is_unchanged_by(&file, from, &found);
        }
    }
    // After `stack rm`, and for a service that only reads it now.
    for file in [file, db("./data:/d:ro", "")] {
        cluster.services.clear();
        let stack = cluster.deploy(&file, On::Node, &large()).unwrap();
        assert_eq!(task(&stack, 0).mounts[0].source, DATA);
        assert!(cluster.hints.contains("is not sent"), "{}", cluster.hints);
    }
}

#[test]
fn a_deployment_names_the_files_that_it_removes_from_a_volume() {
    let services = db("./data:/d", "");
    let old = directory(&[("a", "1"), ("dir/b", "1"), ("c", "1"), ("up/d", "1")]);
    let new = directory(&[("a", "2")]);
    let mut cluster = Cluster::default();
    for found in [&old, &old, &directory(&[])] {
        cluster.deploy(&services, On::Laptop, found).unwrap();
        assert_eq!(cluster.removals, "");
    }
    cluster.ignored = vec!["up"];
    cluster.deploy(&services, On::Laptop, &new).unwrap();
    assert!(cluster.removals.ends_with(r#"them: "c", "dir/b""#), "{}", cluster.removals);

    // After `stack rm`.
    cluster.services.clear();
    cluster.outlines.clear();
    cluster.deploy(&services, On::Laptop, &new).unwrap();
    assert!(cluster.removals.contains("cannot be named"), "{}", cluster.removals);
}

#[test]
fn a_file_keeps_its_volume_when_it_is_missing_or_compose_has_made_a_directory_of_it() {
    let (mut cluster, services) = (Cluster::default(), db("./acme.json:/acme.json", ""));
    let stack = cluster.deploy(&services, On::Laptop, &file("")).unwrap();
    assert_eq!(task(&stack, 0).mounts[0].subpath, "acme.json");
    cluster.is_unchanged_by(&services, On::Node, &Found::Missing);
    cluster.is_unchanged_by(&services, On::Node, &directory(&[]));
    cluster.services.clear();
    let again = cluster.deploy(&services, On::Node, &Found::Missing).unwrap();
    assert_eq!(task(&again, 0).mounts, task(&stack, 0).mounts);
}

#[test]
fn files_that_are_missing_on_this_machine_are_not_replaced_by_nothing() {
    let (mut cluster, services) = (Cluster::default(), db("./a.conf:/a.conf:ro", ""));
    cluster.deploy(&services, On::Laptop, &file("1")).unwrap();
    let stack = cluster.deploy(&services, On::Node, &Found::Missing).unwrap();
    assert!(stack.files[0].data.is_none() && cluster.hints.contains("keeps the files"));
    let long = db("{type: bind, source: ./b, target: /b}", "");
    assert!(first(&long, On::Laptop, &Found::Missing).unwrap_err().contains("create_host_path"));
}

#[test]
fn data_beyond_the_limit_stays_on_the_node_that_deploys_and_is_refused_from_elsewhere() {
    let services = db("./data:/d", "");
    let error = first(&services, On::Laptop, &large()).unwrap_err();
    assert!(
        error.contains("./data has more than 512 MiB") && error.contains("named volume"),
        "{error}"
    );
    let elsewhere = db("./data:/d", &PINNED.replace("n1", "n2"));
    assert!(first(&elsewhere, On::Node, &large()).is_err());
    assert!(first(&db("./site:/d:ro", ""), On::Node, &large()).unwrap_err().contains("image"));
    for found in [large(), directory(&[("app.db", "SQLite format 3\0")])] {
        let mut cluster = Cluster::default();
        let stack = cluster.deploy(&services, On::Node, &found).unwrap();
        assert_eq!(task(&stack, 0).mounts[0].source, "/srv/shop/data");
        assert_eq!(task(&stack, 0).constraints, [format!("node.id=={}", NodeId::FIRST)]);
        cluster.is_unchanged_by(&services, On::Laptop, &Found::Missing);
    }
}

#[test]
fn a_service_with_paths_of_its_node_keeps_them_and_is_not_restarted() {
    let volumes = "./data:/d, './a.conf:/a:ro', '.:/app', '../x/data:/e', /srv/logs:/logs";
    for pinned in [PINNED, ""] {
        let (mut cluster, services) = (Cluster::default(), db(volumes, pinned));
        cluster.store(&read(&services, On::Node));
        cluster.is_unchanged_by(&services, On::Node, &file("new"));
        cluster.is_unchanged_by(&services, On::Laptop, &Found::Missing);
    }
}

#[test]
fn data_in_a_path_of_a_node_is_found_after_a_rename_a_new_target_and_a_removal() {
    let source = |cluster: &mut Cluster, services: &str| {
        let stack = cluster.deploy(services, On::Laptop, &Found::Missing).unwrap();
        task(&stack, 0).mounts[0].source.clone()
    };
    let mut cluster = Cluster::default();
    cluster.store(&read(&db("./data:/d", PINNED), On::Node));
    assert_eq!(source(&mut cluster, &db("./data:/other", "")), "/srv/shop/data");
    assert_eq!(source(&mut cluster, "renamed: {image: a, volumes: [./data:/d]}"), "/srv/shop/data");
    cluster.services.clear();
    let path = "/srv/shop/data".to_owned();
    cluster.node_data = vec![NodeData { service: "shop_db".to_owned(), node: NodeId::FIRST, path }];
    assert_eq!(source(&mut cluster, &db("./data:/d", "")), "/srv/shop/data");
    let reader = format!("a: {{image: a, volumes: ['./data/x:/x:ro']}}, {}", db("./data:/d", ""));
    assert_eq!(source(&mut cluster, &reader), "/srv/shop/data/x");
}

#[test]
fn sources_inside_each_other_share_a_volume_and_keep_it() {
    let inner = db("./data/db:/d", "");
    let both = format!("backup: {{image: a, volumes: ['./data:/b:ro']}}, {inner}");
    let mut cluster = Cluster::default();
    let stack = cluster.deploy(&both, On::Laptop, &Found::Missing).unwrap();
    let mounts = [0, 1].map(|index| task(&stack, index).mounts[0].clone());
    assert_eq!(mounts.each_ref().map(|it| (&*it.source, &*it.subpath)), [(DATA, ""), (DATA, "db")]);
    let alone = cluster.deploy(&inner, On::Laptop, &Found::Missing).unwrap();
    assert_eq!(task(&alone, 0).mounts[0], mounts[1]);

    let mut cluster = Cluster::default();
    let alone = cluster.deploy(&inner, On::Laptop, &Found::Missing).unwrap();
    let error = cluster.deploy(&both, On::Laptop, &Found::Missing).unwrap_err().to_string();
    assert!(error.contains("./data would not show what db writes"), "{error}");
    assert!(error.ends_with("also mount ./data/db at /b/db in backup"), "{error}");
    let advised = both.replace("'./data:/b:ro'", "'./data:/b:ro', './data/db:/b/db:ro'");
    let stack = cluster.deploy(&advised, On::Laptop, &Found::Missing).unwrap();
    assert_eq!(task(&stack, 1).mounts, task(&alone, 0).mounts);
    assert_eq!(task(&stack, 0).mounts[1].source, task(&alone, 0).mounts[0].source);
}

#[test]
fn similar_paths_and_placeholders_give_different_volumes() {
    let services = db("'./a b:/1', ./a-b:/2, ./a/b:/3, './d{{.Task.Slot}}:/4'", "");
    let stack = first(&services, On::Laptop, &Found::Missing).unwrap();
    assert_eq!(stack.volumes.len(), 4);
    assert!(stack.volumes[3].spec.name.ends_with("-{{.Task.Slot}}"));
}

#[test]
fn only_directories_for_data_are_created() {
    let created = |cluster: &mut Cluster, mount: &str| {
        cluster.services.clear();
        let stack = cluster.deploy(&db(mount, ""), On::Laptop, &Found::Missing).unwrap();
        task(&stack, 0).mounts[0].create_source
    };
    let mut cluster = Cluster::default();
    for path in ["/srv/db", "/etc/pihole", "/srv/conf.d", "/srv/example.com"] {
        assert!(created(&mut cluster, &format!("{path}:/d")), "{path}");
    }
    for path in
        ["/var/run/docker.sock", "/etc/localtime", "/lib/modules", "/srv/a.conf", "/srv/.env"]
    {
        assert!(!created(&mut cluster, &format!("{path}:/d")), "{path}");
    }
    assert!(!created(&mut cluster, "{type: bind, source: /srv/db, target: /d}"));
}

#[test]
fn an_selinux_option_changes_no_service_and_its_hint_names_the_cure() {
    let found = directory(&[("a", "1")]);
    let mut cluster = Cluster::default();
    cluster.deploy(&db("'/srv/x:/d'", ""), On::Laptop, &found).unwrap();
    assert_eq!(cluster.hints, "");
    for volume in [
        "'/srv/x:/d:z'",
        "'/srv/x:/d/:rw,Z'",
        "{type: bind, source: /srv/x, target: /d, bind: {selinux: Z, create_host_path: true}}",
    ] {
        cluster.is_unchanged_by(&db(volume, ""), On::Laptop, &found);
        assert!(cluster.hints.contains("chcon -R -t container_file_t '/srv/x'"), "{volume}");
    }
}

#[test]
fn nobody_is_told_to_relabel_a_directory_of_the_system() {
    for path in ["/", "/etc/ssh", "/home/ann", "/root/.ssh", "/var/lib/", "/var/run/docker.sock"] {
        let mut cluster = Cluster::default();
        cluster.deploy(&db(&format!("'{path}:/d:z'"), ""), On::Laptop, &large()).unwrap();
        let hints = cluster.hints;
        assert!(hints.contains("label=disable") && !hints.contains("chcon"), "{path}: {hints}");
    }
}

#[test]
fn a_relative_source_needs_a_label_only_if_it_stays_a_path_of_the_node() {
    for (found, needs_label) in [(directory(&[("a", "1")]), false), (large(), true)] {
        let mut cluster = Cluster::default();
        cluster.deploy(&db("'./data:/d:Z'", PINNED), On::Node, &found).unwrap();
        assert_eq!(cluster.hints.contains("SELinux"), needs_label, "{}", cluster.hints);
    }
}

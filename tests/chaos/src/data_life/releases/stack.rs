//! Describes the stack, and writes its Compose file.

use crate::data_life::observation::Name;

/// The images, each with the `VOLUME` in which it keeps its records. As with PostgreSQL 17 and 18, that
/// has moved in the last.
pub(super) const IMAGES: [(Name, &str); 3] =
    [("db:1", "/db/data"), ("db:2", "/db/data"), ("db:3", "/db")];
/// The image without a `VOLUME`.
pub(super) const PLAIN: Name = "plain:1";
/// The volumes of which the database mounts one.
pub(super) const VOLUMES: [Name; 2] = ["app_data", "app_other"];
/// The services that write to a volume which `proxy` reads, and where both mount it.
pub(super) const WRITERS: [(Name, &str); 2] = [("front", "/static"), ("back", "/media")];

/// One version of the file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stack {
    /// Distinguishes the databases of releases.
    pub(super) version: usize,
    pub(super) image: (Name, &'static str),
    pub(super) volume: Name,
    pub(super) target: &'static str,
    pub(super) proxies: usize,
    /// The proxies exit soon, once the database is updated.
    pub(super) fails: bool,
}

impl Stack {
    pub(super) const FIRST: Stack = Stack {
        version: 0,
        image: IMAGES[0],
        volume: VOLUMES[0],
        target: IMAGES[0].1,
        proxies: 1,
        fails: false,
    };

    /// The volume with the database's records; `None` if they are in an anonymous one.
    pub(super) fn home(&self) -> Option<Name> {
        (self.image.1 == self.target).then_some(self.volume)
    }

    pub(super) fn compose(&self) -> String {
        let Stack { version, image: (image, _), volume, target, proxies, fails } = self;
        let volume = volume.trim_start_matches("app_");
        let command = if *fails { "[sh, -c, 'sleep 1; exit 1']" } else { "[sleep, '99999']" };
        let health = if *fails { "healthcheck: {test: exit 1}" } else { "" };
        format!(
            "
x-common: &common
  image: {PLAIN}
  pull_policy: never
  stop_signal: SIGKILL
  command: [sleep, '99999']
services:
  db:
    <<: *common
    image: {image}
    environment: [ROLE=db, VERSION={version}]
    volumes: ['{volume}:{target}']
  front:
    <<: *common
    environment: [ROLE=front]
    volumes: ['static:/static']
  back:
    <<: *common
    environment: [ROLE=back]
    volumes: ['media:/media']
  proxy:
    <<: *common
    command: {command}
    {health}
    environment: [ROLE=proxy]
    depends_on: [db, front, back]
    volumes: ['static:/static:ro', 'media:/media:ro']
    deploy: {{replicas: {proxies}}}
volumes: {{{volume}: {{}}, static: {{}}, media: {{}}}}
"
        )
    }
}

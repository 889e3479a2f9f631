//! P14: measures DNS answers per second of a task's resolver, beside unbound.
//!
//! Both are asked over loopback, in a namespace of their own, for a name that they know themselves.
//! The clients share the processors with them, which pulls the ratio towards 1.

use crate::data_plane::{Answers, RESOLVER, TempNetns, TestCluster, ask, run as run_in};
use crate::options::Options;
use crate::report::{Better, Measurement, Report};
use crate::stats::interleaved;
use anyhow::Context;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tokio::task::block_in_place;
use weft_rig::poll;
use weft_tests::CEILING;

/// The service, and the name that unbound knows.
const NAME: &str = "named";
/// Duration of a question that only finds out whether there is an answer.
const TRY: Duration = Duration::from_millis(10);

/// Measures both in alternating rounds.
pub(crate) fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let cluster = TestCluster::start(options, 1, 0)?;
    block_in_place(|| {
        let founder = cluster.founder();
        founder.weft_ok(&["network", "create", NAME])?;
        cluster.serve(NAME, NAME, &[], &["sleep", "infinity"], 1)?;
        let task = cluster.tasks(NAME)?.into_iter().next().context("the task does not run")?;
        let dir = tempfile::tempdir()?;
        let unbound = match options.no_peers {
            true => None,
            false => Some(Unbound::start(dir.path())?),
        };
        let (mut ours, mut theirs, mut lost) = (Vec::new(), Vec::new(), 0);
        let rate = |answers: Answers| f64::from(answers.good) / options.time().as_secs_f64();
        for our_turn in interleaved(options.rounds) {
            if our_turn {
                let answers = ask(&task.netns, RESOLVER, &[NAME], options.time())?;
                lost += answers.lost;
                ours.push(rate(answers));
            } else if let Some(unbound) = &unbound {
                theirs.push(rate(unbound.ask(options.time())?));
            }
        }
        let what = "DNS answers/s of a task's resolver";
        let finding = Measurement::new("P14", what, "/s", Better::More, ours);
        report.add(finding.beside("unbound", theirs).goal(1.0, 2.0));
        report.note(format!("P14: {lost} queries to Weft had no answer in time"));
        Ok(())
    })
}

/// An unbound in a namespace of its own. Ended when dropped.
struct Unbound {
    netns: TempNetns,
    process: Child,
}

impl Unbound {
    fn start(dir: &Path) -> anyhow::Result<Unbound> {
        let netns = TempNetns::new(dir.join("unbound"))?;
        run_in(netns.netns(), &["ip", "link", "set", "lo", "up"])?;
        let path = dir.join("unbound.conf");
        fs::write(&path, config(dir))?;
        let mut command = Command::new("unbound");
        command.arg("-d").arg("-c").arg(&path);
        command.stdin(Stdio::null()).stderr(Stdio::null());
        let process = netns.netns().run_in(|| command.spawn())?;
        let unbound = Unbound { netns, process: process.context("start unbound")? };
        let answers = || unbound.ask(TRY).ok().filter(|answers| answers.good > 0);
        poll::until(CEILING, answers).context("unbound does not answer")?;
        Ok(unbound)
    }

    fn ask(&self, time: Duration) -> anyhow::Result<Answers> {
        let own = SocketAddr::from((Ipv4Addr::LOCALHOST, 53));
        ask(self.netns.netns(), own, &[NAME], time)
    }
}

impl Drop for Unbound {
    fn drop(&mut self) {
        drop(self.process.kill().and_then(|()| self.process.wait()));
    }
}

/// As many threads as the machine has processors, and one name. It talks to nobody else.
fn config(dir: &Path) -> String {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let dir = dir.display();
    format!(
        "server:\n interface: 127.0.0.1\n port: 53\n num-threads: {threads}\n so-reuseport: yes\n \
         do-daemonize: no\n username: \"\"\n chroot: \"\"\n directory: \"{dir}\"\n pidfile: \"\"\n \
         use-syslog: no\n verbosity: 0\n module-config: \"iterator\"\n \
         local-zone: \"{NAME}.\" static\n local-data: \"{NAME}. 60 IN A 192.0.2.1\"\n\
         remote-control:\n control-enable: no\n"
    )
}

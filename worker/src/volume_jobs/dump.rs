//! Backs up the output of a command that runs in one of a volume's tasks.

use crate::volume_jobs::job::Job;
use crate::volume_jobs::repository::{DUMP_TAG, Open, store};
use crate::volume_jobs::verify::Stored;
use crate::volumes::Located;
use std::io;
use std::io::Write;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use tracing::warn;
use weft_proto::access::ExecSpec;
use weft_proto::{TaskId, wire};
use weft_runtime::access::{Ending, access_of};
use weft_runtime::{Program, ProgramEvent};

/// How long a dump may print nothing. One that waits for a lock would hold up the node's other
/// backups for ever.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Bytes that are kept from the end of a dump's standard error.
const TAIL_BYTES: usize = 500;
/// Runs a dump so that a failure in a pipe, as in `pg_dumpall | gzip`, fails it. Older versions of dash
/// cannot do that.
const WITH_PIPEFAIL: &str = r#"for shell in sh bash; do
    "$shell" -o pipefail -c : 2>/dev/null && exec "$shell" -o pipefail -c "$1"
done
exec sh -c "$1""#;

/// A dump command, and where it may run.
#[derive(Debug)]
pub(super) struct DumpOrder {
    command: String,
    permit: wire::DumpPermit,
}

impl DumpOrder {
    /// Returns `None` if there is no command.
    pub(super) fn read(command: String, permit: wire::DumpPermit) -> Option<Self> {
        (!command.is_empty()).then_some(DumpOrder { command, permit })
    }

    fn permits(&self, task: TaskId) -> bool {
        self.permit.task_ids.iter().any(|id| id == task.as_str())
    }
}

/// Runs the command, and stores its output in a snapshot with these further `tags`.
pub(super) fn dump(
    job: &Job,
    volume: &Located,
    tags: &[&str],
    repository: &Open<'_>,
    order: &DumpOrder,
) -> io::Result<Stored> {
    job.step("dumping");
    let name = &volume.name;
    let writers = job.setting.data.writers(&[name]).into_keys();
    let owner = job.setting.data.owner_of(name, writers.filter(|task| order.permits(*task)));
    let task = owner.ok_or_else(|| {
        io::Error::other(format!("no task runs with volume {name}, so it cannot be dumped"))
    })?;
    let spec = ExecSpec {
        command: ["sh", "-c", WITH_PIPEFAIL, "sh", &order.command].map(str::to_owned).into(),
        ..ExecSpec::default()
    };
    let failed =
        |why: String| io::Error::other(format!("the dump of volume {name} has failed: {why}"));
    let mut bytes = 0;
    let mut feed = |out: &mut dyn Write| {
        let access =
            access_of(&*job.setting.runtime, task).map_err(|why| failed(why.to_string()))?;
        let variables = access.secret_variables(task).map_err(|why| failed(why.to_string()))?;
        // Ending the program needs the runtime, so this is dropped after it.
        let _entered = job.handle.enter();
        let mut open =
            job.wait(access.exec(task, &spec))?.map_err(|why| failed(why.to_string()))?;
        let mut errors = Vec::new();
        bytes = 0;
        let ending = loop {
            match job.wait(next_output(&mut *open.program, &mut errors))? {
                Next::Output(data) => {
                    out.write_all(&data)?;
                    bytes += data.len() as u64;
                }
                Next::Ended(ending) => break ending,
                Next::Silent => {
                    let minutes = SILENCE_TIMEOUT.as_secs() / 60;
                    let why =
                        format!("it has printed nothing for {minutes} minutes, and was ended");
                    return Err(failed(why));
                }
            }
        };
        let errors = variables.mask(&String::from_utf8_lossy(&errors));
        match (ending.code, bytes) {
            (0, 0) => Err(failed("it has printed nothing".to_owned())),
            (0, _) => Ok(()),
            (code, _) if order.permit.hide_errors => {
                warn!(volume = name, code, message = ending.message, ?errors, "a dump has failed");
                Err(failed(format!(
                    "exit code {code}; the log of the node's daemon has its errors"
                )))
            }
            (code, _) => {
                let said = format!("exit code {code}: {}{}", ending.message, errors.trim());
                Err(failed(said.trim_end_matches([':', ' ']).to_owned()))
            }
        }
    };
    let args = [&["--stdin", "--stdin-filename", "dump", "--tag", DUMP_TAG], tags].concat();
    let at = job.now();
    let snapshot =
        repository.locking(|| store(job, repository.backup(at, None, &args).feed(&mut feed)));
    let snapshot = snapshot.map_err(io::Error::other)?;
    job.progress(|progress| progress.total_bytes += bytes);
    Ok(Stored { snapshot, at, entries: 1, bytes, allocated: bytes })
}

#[derive(Debug, PartialEq, Eq)]
enum Next {
    Output(bytes::Bytes),
    Ended(Ending),
    Silent,
}

/// Waits for output, and keeps the end of the `errors` meanwhile. They are no sign of progress: a
/// program that retries for ever prints them too.
async fn next_output(program: &mut dyn Program, errors: &mut Vec<u8>) -> Next {
    let since = Instant::now();
    while let Some(left) = SILENCE_TIMEOUT.checked_sub(since.elapsed())
        && let Ok(event) = timeout(left, program.next()).await
    {
        match event {
            ProgramEvent::Output(data) => return Next::Output(data),
            ProgramEvent::Errors(data) => {
                errors.extend(data);
                errors.drain(..errors.len().saturating_sub(TAIL_BYTES));
            }
            ProgramEvent::OutputEnd => {}
            ProgramEvent::Ended(ending) => return Next::Ended(ending),
        }
    }
    Next::Silent
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::task_id;
    use async_trait::async_trait;

    struct Retrying;

    #[async_trait]
    impl Program for Retrying {
        async fn next(&mut self) -> ProgramEvent {
            tokio::time::sleep(Duration::from_secs(7)).await;
            ProgramEvent::Errors("waiting for a lock\n".into())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_dump_that_prints_only_errors_is_given_up() {
        let (since, mut errors) = (Instant::now(), Vec::new());
        assert_eq!(next_output(&mut Retrying, &mut errors).await, Next::Silent);
        assert_eq!((since.elapsed(), errors.len()), (SILENCE_TIMEOUT, TAIL_BYTES));
    }

    #[test]
    fn a_dump_runs_only_in_the_named_tasks() {
        let permits = |permit| {
            let order = DumpOrder::read("pg_dumpall".to_owned(), permit).unwrap();
            [1, 2].map(|n| order.permits(task_id(n)))
        };
        let only = wire::DumpPermit { task_ids: vec![task_id(2).to_string()], hide_errors: false };
        assert_eq!(permits(only), [false, true]);
        assert_eq!(permits(wire::DumpPermit::default()), [false, false]);
    }
}

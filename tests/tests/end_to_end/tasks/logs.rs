//! The output of tasks outlasts them.

use anyhow::{Context, ensure};
use weft_tests::Cluster;

/// Counts its runs in a volume, and crashes in the first hundred.
const CRASHES: &str = "echo >> /d/runs; n=$(wc -l < /d/runs); echo run $n of $TASK; \
                       [ $n -gt 100 ] && exec sleep 999; exit 1";

#[test]
fn after_100_crashes_the_first_one_and_the_last_good_release_can_be_read() -> anyhow::Result<()> {
    let cluster = Cluster::start("kept-logs", 1, 0)?;
    let node = cluster.first_manager();
    let weft = |line: &str| node.weft_ok(&line.split_whitespace().collect::<Vec<_>>());
    let wait = |line: &str, words: &str| {
        cluster.wait(words, || weft(line).ok().filter(|text| text.contains(words)))
    };
    let create = "service create --name web --label com.docker.stack.namespace=shop \
                  --mount source=d,target=/d --env TASK={{.Task.ID}} --restart-delay 1ms \
                  --update-failure-action continue -- sh -c";
    let script = format!("[ $BAD ] || {{ echo good release; exec sleep 999; }}; {CRASHES}");
    node.weft_ok(&create.split_whitespace().chain([script.as_str()]).collect::<Vec<_>>())?;
    wait("service logs web", "good release")?;
    weft("service update -d --env-add BAD=1 web")?;
    for run in [25, 50, 75, 101] {
        let has_run =
            |text: &String| text.split(' ').any(|it| it.parse().is_ok_and(|n: u32| n >= run));
        cluster
            .wait("more crashes", || weft("service logs --raw -n 1 web").ok().filter(has_run))?;
    }
    let all = weft("service logs --raw web")?;
    let expected = (1..=101).map(|run| format!("run {run}"));
    let read = all.lines().filter_map(|line| line.split(" of ").next());
    ensure!(["good release".to_owned()].into_iter().chain(expected).eq(read), "{all}");

    // Room for a third of the tasks.
    weft("cluster update --log-max-service-size 1M")?;
    cluster
        .wait("the limit", || weft("service logs web").ok().filter(|it| !it.contains("run 50 ")))?;
    weft("service rm web")?;
    cluster.restart(node)?;
    let start: String = all.split_inclusive('\n').take(2).collect();
    wait("stack logs --raw shop", &start)?;
    let found = weft(r"service logs --raw -i --grep ^RUN.1\b web")?;
    let task = found.trim().strip_prefix("run 1 of ").context("the first crash is not found")?;
    ensure!(weft(&format!("service logs --raw {task}"))? == found);
    cluster.down()
}

//! A node of the previous release would start a program with the text of a reference.

use anyhow::ensure;
use weft_rig::Rig;
use weft_tests::released::{Release, Shell};
use weft_tests::{is_finalized, wait_for_finalization, weft_binary};

const PREPARE: &str = r#"
    printf %s 'the value' | weft secret create api-key -
    weft service create --name keyed --constraint node.hostname==n1 \
        --update-monitor 1ms --stop-grace-period 1ms -- sleep 999
    echo 'services: {web: {image: "box:1", pull_policy: never, scale: 0, environment: [KEY]}}' >keys.yaml"#;

const REFERENCES_ARE_REFUSED: &str = r#"
    weft service ps -q keyed >before
    weft service update keyed --env-secret KEY=api-key; test $? = 1
    weft service create --name second --env-secret KEY=api-key -- sleep 999; test $? = 1
    KEY=value weft stack deploy -c keys.yaml --secret-env KEY keys; test $? = 1
    weft service ps -q keyed >after && diff before after
    weft service ls --format '{{.Name}}' >names && grep -x keyed names && ! grep -x 'second\|keys_web' names"#;

const REFERENCES_ARE_ACCEPTED: &str = r#"
    weft service update keyed --env-secret KEY=api-key
    test "$(weft exec keyed -- printenv KEY)" = 'the value'
    KEY=value weft stack deploy --detach -c keys.yaml --secret-env KEY keys"#;

#[test]
fn a_reference_is_refused_until_no_node_has_the_previous_release() -> anyhow::Result<()> {
    let release = Release::named("v6");
    let rig = Rig::new("oldvars", &weft_binary()?)?;
    let manager = rig.host("n1")?;
    release.restore_backup(&manager)?;
    let shell = Shell::new(&manager, &weft_binary()?, &release)?;
    shell.run_all(PREPARE)?;
    shell.run_all(REFERENCES_ARE_REFUSED)?;
    ensure!(!is_finalized(&manager)?, "finalized although a node has the previous release");

    // The stored worker is the last one, and never comes back.
    manager.weft_ok(&["node", "rm", "--force", "n3"])?;
    wait_for_finalization(&manager)?;
    shell.run_all(REFERENCES_ARE_ACCEPTED)?;
    Ok(rig.down()?)
}

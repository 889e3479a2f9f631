#!/bin/sh
# What 0.3.0 deployed successfully still is, without safe deploys. Usage: deploys.sh IMAGE
set -eu
failed=0
weft cluster update --safe-deploys=false

cat >poller.yaml <<END
services:
  poll:
    image: $1
    command: [sh, -c, "echo polled; sleep 2"]
    deploy:
      restart_policy: {condition: any, delay: 1s}
END
cat >job.yaml <<END
services:
  nowhere:
    image: $1
    command: ["true"]
    deploy:
      mode: global-job
      placement: {constraints: [node.hostname==none]}
END

weft stack deploy -c job.yaml job || failed=1
weft stack deploy -c poller.yaml poller || failed=1
weft service logs poller_poll | grep polled || failed=1
weft service create --name poll --restart-condition any --restart-delay 1s -- sleep 2 || failed=1
exit $failed

#!/bin/sh
# A viewer gets the names of variables and programs, and no values or arguments, current or former.
set -eu
# shellcheck source=tests/tests/end_to_end/tasks/secret_variables/checks.sh
. "$(dirname "$0")/checks.sh"

cat >plain.yaml <<'END'
services:
  web:
    image: apps.test/redis:1
    pull_policy: never
    entrypoint: [sh, -c, exec sleep infinity, "${ENTRYPOINT}"]
    command: ["--password=${COMMAND}"]
    stop_signal: SIGKILL
    env_file: plain.env
    environment:
      DATABASE_URL: postgres://app:${ENVIRONMENT}@db/app
    healthcheck: {test: "true ${HEALTHCHECK}", interval: 1s}
    deploy: {update_config: {monitor: 100ms}}
END
places='ENTRYPOINT COMMAND ENVIRONMENT HEALTHCHECK ENV_FILE'
for age in former current; do
    for place in $places; do
        invent "$age-$place"
        export "$place=$(known "$age-$place")"
    done
    echo "FROM_A_FILE=$(known "$age-ENV_FILE")" >plain.env
    weft stack deploy -c plain.yaml plain
done

for user in ada vera; do sh "$(dirname "$0")/look.sh" $user plain; done

cd "$SEEN"
for place in $places; do
    for age in former current; do
        shown "$(known "$age-$place")" ada-plain/inspections ada-plain/events ada-plain/docker-services
    done
done
for place in $places; do
    hidden "former-$place" vera-plain
    hidden "current-$place" vera-plain
done
cd vera-plain
for name in DATABASE_URL FROM_A_FILE; do
    shown $name inspections docker-services docker-tasks console-services
done
shown plain_web listings events docker-listings docker-events console-live

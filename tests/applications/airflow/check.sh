#!/bin/sh
# A record is a run of a DAG that the scheduler has sent to the worker, and that has succeeded there.
runs=http://airflow:airflow@$HOST:8091/api/v1/dags/greet/dagRuns

case $1 in
write) curl -sS -m 20 --json '{"dag_run_id": "'"$KEY"'"}' "$runs" | grep -E '"queued"|already exists' ;;
read) curl -fsS -m 20 "$runs/$KEY" | grep '"state": "success"' ;;
esac

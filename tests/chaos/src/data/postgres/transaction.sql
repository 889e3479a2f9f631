-- pgbench's own transaction, whose row in the history names its run, its client and its number.
\set number :number + 1
\set aid random(1, 100000)
\set tid random(1, 10)
\set delta random(-5000, 5000)
BEGIN;
UPDATE pgbench_accounts SET abalance = abalance + :delta WHERE aid = :aid;
UPDATE pgbench_tellers SET tbalance = tbalance + :delta WHERE tid = :tid;
UPDATE pgbench_branches SET bbalance = bbalance + :delta WHERE bid = 1;
INSERT INTO pgbench_history
    VALUES (:tid, 1, :aid, :delta, CURRENT_TIMESTAMP, concat_ws('-', :run, :client_id, :number));
END;

CREATE DATABASE app;
-- As long as the import of a small dump.
SELECT pg_sleep(3);

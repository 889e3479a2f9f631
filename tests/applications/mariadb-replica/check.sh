#!/bin/sh
sql() {
    mariadb -h "$HOST" -P "$1" -u root -pexample --connect-timeout 5 -e "$2"
}

case $1 in
write)
    sql 3306 'CREATE DATABASE IF NOT EXISTS app; CREATE TABLE IF NOT EXISTS app.notes (name text)'
    sql 3306 "INSERT INTO app.notes VALUES ('$KEY')"
    ;;
read) sql 3307 'SELECT name FROM app.notes' | grep -x "$KEY" ;;
esac

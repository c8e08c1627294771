#!/bin/sh
# Stands in for your app. It inserts a row every second, and prints the row's id once the database has acknowledged it.
export PGPASSWORD="$(cat /run/secrets/db_password)"
# The client tries the members in turn until one accepts writes.
database='host=db-1,db-2,db-3 user=postgres target_session_attrs=read-write connect_timeout=2'
# A host without power closes no connection, so every query needs a time limit.
query() { timeout 10 psql "$database" -qAtc "$1"; }

until query 'create table if not exists orders (id uuid primary key default gen_random_uuid())'; do sleep 1; done
while sleep 1; do
  id=$(query 'insert into orders default values returning id') && echo "acknowledged $id"
done

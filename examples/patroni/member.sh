#!/bin/sh
# Starts one Patroni member. Its host name, such as db-2, resolves on every node of a routed network.
set -eu
password=$(cat /run/secrets/db_password)
export PATRONI_NAME="$(hostname)"
export PATRONI_POSTGRESQL_CONNECT_ADDRESS="$PATRONI_NAME:5432" PATRONI_RESTAPI_CONNECT_ADDRESS="$PATRONI_NAME:8008"
export PATRONI_SUPERUSER_PASSWORD="$password" PATRONI_REPLICATION_PASSWORD="$password"
export PATRONI_RESTAPI_USERNAME=admin PATRONI_RESTAPI_PASSWORD="$password"
exec patroni /app/patroni.yml

#!/usr/bin/env bash
# Unpacks Debian's MariaDB, mariadb-backup and SQLite into DIR, for the test of the backup recipes. Nothing is installed or started.
# The test looks in /usr/local/lib/skein-test-databases, or where SKEIN_TEST_DATABASES points.
set -euo pipefail
dir=$(realpath -m "${1:?usage: unpack-databases.sh DIR}")
[ ! -d "$dir" ] || exit 0
mkdir -p "$dir.part"
cd "$dir.part"
apt-get download -qq mariadb-server-core mariadb-client-core mariadb-client mariadb-backup sqlite3 \
  libsqlite3-0 libaio1 liburing2 libnuma1 libedit2 libncurses6
for package in *.deb; do dpkg -x "$package" .; done
rm ./*.deb
mv "$dir.part" "$dir"

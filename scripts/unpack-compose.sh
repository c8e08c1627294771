#!/usr/bin/env bash
# Puts into DIR what the tests of Compose mode need: Docker Compose from conda-forge, and wordpress.tar, a root file system with
# Debian's WordPress, Apache and MariaDB. Run it as root; it needs micromamba and mmdebstrap. Nothing is installed or started.
# The tests look in /usr/local/lib/skein-test-compose, or where SKEIN_TEST_COMPOSE points.
set -euo pipefail
dir=$(realpath -m "${1:?usage: unpack-compose.sh DIR}")
[ -x "$dir/bin/docker-compose" ] || micromamba create -q -y -p "$dir" -c conda-forge docker-compose >/dev/null
[ ! -f "$dir/wordpress.tar" ] || exit 0

. /etc/os-release
sources=()
for file in /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources; do [ ! -s $file ] || sources+=($file); done
mmdebstrap --quiet --mode=root --variant=essential --dpkgopt=force-unsafe-io \
  --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
  --include=wordpress,apache2,libapache2-mod-php,mariadb-server-core,mariadb-client \
  "$VERSION_CODENAME" "$dir/part.tar" "${sources[@]}"
mv "$dir/part.tar" "$dir/wordpress.tar"

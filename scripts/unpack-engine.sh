#!/usr/bin/env bash
# Unpacks the Docker engine of Debian 13 (26.1.5) into DIR, for `npm test -- --engine DIR`. Nothing is installed: the engine uses the
# machine's containerd and runc. DIR/dockerd starts it with containerd's image store, which is the default from Docker 29 on.
set -euo pipefail
dir=$(realpath -m "${1:?usage: unpack-engine.sh DIR}")
[ ! -x "$dir/dockerd" ] || exit 0

# shellcheck disable=SC2016 # apt expands these names
mirror=$(apt-get indextargets --no-release-info --format '$(RELEASE) $(REPO_URI)' |
  awk -v suite="$(. /etc/os-release && echo "$VERSION_CODENAME")" '$1 == suite && $2 ~ /debian\/?$/ && !found++ { print $2 }')
[ -n "$mirror" ] || { echo "the apt sources of this machine name no mirror of Debian" >&2; exit 1; }

work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"
mkdir -p lists/partial cache parts "$dir/bin"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >sources.list
apt=(apt-get -qq -o "Dir::Etc::sourcelist=$work/sources.list" -o "Dir::Etc::sourceparts=$work/parts" -o "Dir::State::lists=$work/lists"
  -o "Dir::Cache=$work/cache" -o "APT::Sandbox::User=$(id -un)")
"${apt[@]}" update
"${apt[@]}" download docker.io/trixie
dpkg-deb --fsys-tarfile docker.io_*.deb | tar -x -C "$dir/bin" --strip-components 3 ./usr/sbin/dockerd ./usr/sbin/docker-proxy
"$dir/bin/dockerd" --version

# This version takes the store only from a file.
echo '{ "features": { "containerd-snapshotter": true } }' >"$dir/daemon.json"
cat >"$dir/dockerd" <<'START'
#!/bin/sh
dir=$(dirname "$0")
PATH=$dir/bin:$PATH exec "$dir/bin/dockerd" --config-file "$dir/daemon.json" "$@"
START
chmod +x "$dir/dockerd"

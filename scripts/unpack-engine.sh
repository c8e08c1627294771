#!/usr/bin/env bash
# Unpacks Debian's newest Docker engine and its containerd into DIR, and prints their versions. Nothing is installed: they use the
# machine's runc. DIR/dockerd starts the engine with containerd's image store, which is the default from Docker 29 on.
# The tests look in /usr/local/lib/skein-test-engine, or where `--engine` points. To get a newer engine, remove DIR first.
set -euo pipefail
scripts=$(dirname "$(realpath "$0")")
dir=$(realpath -m "${1:?usage: unpack-engine.sh DIR}")
# This file is written last. A directory without it is incomplete, and is unpacked again.
if [ -f "$dir/versions" ]; then exec cat "$dir/versions"; fi
if [ -e "$dir/dockerd" ] && [ ! -f "$dir/daemon.json" ]; then
  echo "$dir holds a dockerd that this script has not unpacked; choose another directory" >&2
  exit 1
fi

mirror=$("$scripts/debian-mirror.sh")

work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

# Puts the programs of a suite into ./bin. Fails if they cannot be downloaded, or need newer libraries than this machine has.
fetch() {
  local apt=(apt-get -qq -o "Dir::Etc::sourcelist=$PWD/sources.list" -o "Dir::Etc::sourceparts=$PWD/parts" -o "Dir::Cache=$PWD/cache"
    -o "Dir::State::lists=$PWD/lists" -o Dir::State::status=/dev/null -o Acquire::Languages=none -o "APT::Sandbox::User=$(id -un)")
  mkdir -p lists/partial cache parts bin &&
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $1 main" >sources.list &&
    "${apt[@]}" update &&
    "${apt[@]}" download docker.io containerd &&
    dpkg-deb --extract docker.io_*.deb root &&
    dpkg-deb --extract containerd_*.deb root &&
    mv root/usr/*bin/{dockerd,docker-proxy,containerd,containerd-shim-runc-v2} bin &&
    { bin/dockerd --version && bin/containerd --version; } >versions
}

for suite in unstable testing stable; do
  mkdir "$work/$suite"
  cd "$work/$suite"
  if ! fetch "$suite"; then
    echo "the Docker engine of Debian $suite could not be downloaded, or does not run on this machine" >&2
    continue
  fi
  mkdir -p "$dir/bin"
  mv bin/* "$dir/bin"
  # Docker 26 takes the store only from a file.
  echo '{ "features": { "containerd-snapshotter": true } }' >"$dir/daemon.json"
  cat >"$dir/dockerd" <<'START'
#!/bin/sh
dir=$(dirname "$0")
PATH=$dir/bin:$PATH exec "$dir/bin/dockerd" --config-file "$dir/daemon.json" "$@"
START
  chmod +x "$dir/dockerd"
  echo "from Debian $suite" >>versions
  mv versions "$dir"
  cat "$dir/versions"
  exit 0
done
echo "no Docker engine was unpacked into $dir" >&2
exit 1

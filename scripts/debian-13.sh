#!/usr/bin/env bash
# A minimal Debian 13 for test/system/peer/platforms/debian-13.release.test.ts. Run it as root on Debian.
#   debian-13.sh build DIR           builds the system in DIR, with mmdebstrap and this machine's npm
#   debian-13.sh offline DIR SCRIPT  runs SCRIPT in a login shell of the system's user, on a network that has only loopback
#   debian-13.sh online DIR SCRIPT   the same on this machine's network, for npm's installs
# The system has no git, ps, curl or compiler. Put a Node at DIR/usr/local/bin/node before you run npm.
# Each command has its own mount and PID namespaces, so no mount or process outlives it.
set -euo pipefail
action=${1:-}
case $action in build | offline | online) ;; *) sed -n '2,/^set /s/^# //p' "$0" >&2; exit 2 ;; esac
isolated=(unshare --mount --pid --fork --kill-child)

build() {
  local source
  source="deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $("$(dirname "$0")/debian-mirror.sh") trixie main"
  # Node 26 needs libatomic1.
  "${isolated[@]}" --mount-proc mmdebstrap --mode=root --variant=minbase --include=openssl,libatomic1 \
    --dpkgopt=force-unsafe-io trixie "$root" "$source"
  chroot "$root" useradd --create-home --shell /bin/bash user
  cp -L /etc/hosts /etc/resolv.conf "$root/etc"
  mkdir -p "$root/usr/local/lib/node_modules"
  cp -r "$(dirname "$(realpath "$(command -v npm)")")/.." "$root/usr/local/lib/node_modules/npm"
  ln -s ../lib/node_modules/npm/bin/npm-cli.js "$root/usr/local/bin/npm"
  ln -s ../lib/node_modules/npm/bin/npx-cli.js "$root/usr/local/bin/npx"
  # `npm install --prefix .` would not read the global settings.
  npm_settings >"$root/home/user/.npmrc"
}

# npm reaches this machine's registry in the same way, and nothing else.
npm_settings() {
  local key value certificates
  printf '%s\n' update-notifier=false audit=false fund=false
  for key in registry proxy https-proxy; do
    value=$(npm config get "$key")
    [ "$value" = null ] || echo "$key=$value"
  done
  certificates=$(npm config get cafile)
  [ -f "$certificates" ] || certificates=${NODE_EXTRA_CA_CERTS:-}
  [ -f "$certificates" ] || return 0
  install -m 644 "$certificates" "$root/usr/local/etc/registry.pem"
  echo cafile=/usr/local/etc/registry.pem
}

# Debian 13 keeps /tmp in memory. `su` applies the settings of a real login, such as the umask.
# The shell stays as process 1, because it reaps orphans as init does.
# shellcheck disable=SC2016 # the inner shell expands these names
enter='cd "$1"
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
mount -t tmpfs tmp tmp
mount -t tmpfs -o mode=755 dev dev
for name in null zero full random urandom tty; do touch "dev/$name"; mount --bind "/dev/$name" "dev/$name"; done
ln -s /proc/self/fd dev/fd
ln -s fd/0 dev/stdin; ln -s fd/1 dev/stdout; ln -s fd/2 dev/stderr
mkdir dev/shm dev/pts; mount -t tmpfs shm dev/shm
mount -t devpts -o newinstance,ptmxmode=666 pts dev/pts; ln -s pts/ptmx dev/ptmx
chroot . su --login --command "$2" user || exit'

root=$(realpath -m "${2:?a directory}")
case $action in
offline) exec "${isolated[@]}" --net bash -ec "ip link set lo up; $enter" - "$root" "${3:?a script}" ;;
online) exec "${isolated[@]}" bash -ec "$enter" - "$root" "${3:?a script}" ;;
build) build ;;
esac

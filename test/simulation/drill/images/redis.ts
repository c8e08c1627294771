/** A stand-in for Docker Hub's `redis` image, which the drill (the fault-injection test) builds from this machine's Redis. */
import { type StandIn, searchPath } from './base.js'
import { copies, script } from './layer.js'

const programs = ['/usr/bin/redis-server', '/usr/bin/redis-cli']

// The public image's server is compiled with protected mode off.
const entrypoint = `case "$1" in -*) set -- redis-server "$@" ;; esac
[ "$1" = redis-server ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  chown -R redis .
  exec run-as redis "$0" "$@"
fi
umask 077
exec "$@" --protected-mode no
`

export const redis: StandIn = {
  programs,
  files: {
    ...copies(programs),
    '/usr/local/bin/docker-entrypoint.sh': script(entrypoint),
    '/data': { directoryMode: 0o755 },
  },
  settings: {
    Env: [`PATH=${searchPath}`],
    Entrypoint: ['docker-entrypoint.sh'],
    Cmd: ['redis-server'],
    WorkingDir: '/data',
    ExposedPorts: { '6379/tcp': {} },
    Volumes: { '/data': {} },
  },
}

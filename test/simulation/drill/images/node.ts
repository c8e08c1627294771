/**
 * A stand-in for Docker Hub's `node` image in the drill (the fault-injection test). It contains the running Node binary, and no
 * npm.
 */
import { type StandIn, searchPath } from './base.js'
import { script } from './layer.js'

export const node: StandIn = {
  programs: [process.execPath],
  files: {
    '/usr/local/bin/node': { copy: process.execPath },
    '/usr/local/bin/docker-entrypoint.sh': script('case "$1" in -*) set -- node "$@" ;; esac\nexec "$@"\n'),
  },
  settings: {
    Env: [`PATH=${searchPath}`, `NODE_VERSION=${process.versions.node}`],
    Entrypoint: ['docker-entrypoint.sh'],
    Cmd: ['node'],
  },
}

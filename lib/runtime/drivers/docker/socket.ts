/** Finds the socket of this host's engine. */

import { accessSync, constants, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { ownSocketMtime } from '../../../base/own-socket.js'
import { sha256Hex } from '../../../base/values/sha256.js'

export const defaultSocket = '/var/run/docker.sock'

/**
 * Returns the Unix socket in DOCKER_HOST, or else the first usual socket that this user may open. Failing that, returns a
 * socket that is closed to this user, so that the driver names the cause. A DOCKER_HOST of another kind gives undefined,
 * because secrets and ports need the engine on the peer's host. The socket of `skein docker-socket` is passed over.
 *
 * The socket of the current Docker context comes last, so that `docker context use` never takes a peer away from its containers.
 */
export function findEngineSocket(env: Readonly<Record<string, string | undefined>> = process.env): string | undefined {
  const { XDG_RUNTIME_DIR: runtime, HOME: home } = env
  const host = engineHostIn(env)
  if (host) return host.startsWith('unix://') ? host.slice('unix://'.length) || defaultSocket : undefined
  const usual = [
    defaultSocket,
    runtime && join(runtime, 'docker.sock'),
    home && join(home, '.docker/run/docker.sock'),
    contextSocket(env),
  ]
  return (
    usual.find((path) => path && isSocket(path, constants.R_OK | constants.W_OK)) ??
    usual.find((path) => path && isSocket(path, constants.F_OK))
  )
}

/** DOCKER_HOST, unless it is empty or names skein's own socket. */
export function engineHostIn({ DOCKER_HOST: host }: Readonly<Record<string, string | undefined>>): string | undefined {
  return !host || (host.startsWith('unix://') && isSkeinSocket(host.slice('unix://'.length) || defaultSocket)) ? undefined : host
}

/** The Unix socket of the current Docker context, by which Colima, OrbStack and Rancher Desktop announce their engines. */
export function contextSocket(env: Readonly<Record<string, string | undefined>>): string | undefined {
  const dir = env.DOCKER_CONFIG || (env.HOME && join(env.HOME, '.docker'))
  if (!dir) return undefined
  const read = (...path: string[]) => JSON.parse(readFileSync(join(dir, ...path), 'utf8'))
  try {
    const name = env.DOCKER_CONTEXT || read('config.json').currentContext
    const { Host } = read('contexts/meta', sha256Hex(name), 'meta.json').Endpoints.docker
    return /^unix:\/\/(.+)/.exec(Host)?.[1]
  } catch {
    return undefined // no context is chosen, or its files are missing or damaged
  }
}

/** Whether `skein docker-socket` serves this socket, which it marks with a fixed modification time. */
function isSkeinSocket(path: string): boolean {
  try {
    return statSync(path).mtimeMs === ownSocketMtime * 1000
  } catch {
    return false // missing; if skein's server appears there later, it refuses the driver's requests
  }
}

function isSocket(path: string, access: number): boolean {
  try {
    accessSync(path, access)
    return statSync(path).isSocket() && !isSkeinSocket(path)
  } catch {
    return false // missing, or reserved for other users
  }
}

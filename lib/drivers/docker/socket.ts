/** Finds the socket of this host's engine. */
import { accessSync, constants, statSync } from 'node:fs'
import { join } from 'node:path'

export const defaultSocket = '/var/run/docker.sock'

/**
 * Returns the Unix socket in DOCKER_HOST, or else the first usual socket that this user may open. Failing that, returns a
 * socket that is closed to this user, so that the driver names the cause. A DOCKER_HOST of another kind gives undefined,
 * because secrets and ports need the engine on the peer's host.
 */
export function findEngineSocket(env: Readonly<Record<string, string | undefined>> = process.env): string | undefined {
  const { DOCKER_HOST: host, XDG_RUNTIME_DIR: runtime, HOME: home } = env
  if (host) return host.startsWith('unix://') ? host.slice('unix://'.length) || defaultSocket : undefined
  const usual = [defaultSocket, runtime && join(runtime, 'docker.sock'), home && join(home, '.docker/run/docker.sock')]
  return (
    usual.find((path) => path && isSocket(path, constants.R_OK | constants.W_OK)) ??
    usual.find((path) => path && isSocket(path, constants.F_OK))
  )
}

function isSocket(path: string, access: number): boolean {
  try {
    accessSync(path, access)
    return statSync(path).isSocket()
  } catch {
    return false // missing, or reserved for other users
  }
}

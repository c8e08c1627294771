/**
 * Lists the example shop's running containers for the drill (the fault-injection test), directly from each host's Docker engine.
 */
import type { Container } from '../site/engine.js'
import type { Host } from '../site/host.js'

export interface HostContainer extends Container {
  readonly host: Host
}

/** Skips unresponsive engines, and skein's own helper containers. */
export async function runningOn(hosts: readonly Host[]): Promise<readonly HostContainer[]> {
  const lists = await Promise.all(
    hosts.map(async (host) => ((await host.engine.containers()) ?? []).map((container) => ({ ...container, host }))),
  )
  return lists.flat().filter(({ isRunning, service }) => isRunning && service !== 'skein-host-check' && service !== 'skein-mover')
}

export function exec({ host, id }: HostContainer, ...command: readonly string[]): Promise<string | undefined> {
  return host.engine.exec(id, command)
}

export function nameOf({ service, id, host }: HostContainer): string {
  return `${service} ${id} on ${host.name}`
}

/** The shop's containers, as the engines list them. */
import type { Container } from '../site/engine.js'
import type { Host } from '../site/host.js'

export interface Placed extends Container {
  readonly host: Host
}

/** Engines that do not answer are left out, and so are the containers that skein runs for itself. */
export async function runningOn(hosts: readonly Host[]): Promise<readonly Placed[]> {
  const lists = await Promise.all(
    hosts.map(async (host) => ((await host.engine.containers()) ?? []).map((container) => ({ ...container, host }))),
  )
  return lists.flat().filter(({ isRunning, service }) => isRunning && service !== 'skein-host-check' && service !== 'skein-mover')
}

export function exec({ host, id }: Placed, ...command: readonly string[]): Promise<string | undefined> {
  return host.engine.exec(id, command)
}

export function nameOf({ service, id, host }: Placed): string {
  return `${service} ${id} on ${host.name}`
}

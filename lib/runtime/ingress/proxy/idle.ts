/** Computes how long services have been unused at this node, from which the leader decides whether to scale them to zero. */
import type { DirectConnections } from './drains.js'
import type { SleepingServices } from './sleeping-services.js'

interface IdleDeps {
  /** Tracks when a client of this node last asked for each service. */
  readonly sleepers: Pick<SleepingServices, 'idleMs' | 'recordUse'>
  /** The tasks on this node, by id, and the time since a service's tasks last had a proxied connection. */
  readonly local: { readonly all: ReadonlyMap<string, { readonly service: string }>; idleMs(service: string): number }
}

/**
 * One idle time for each service. Direct connections, which the kernel forwards without the proxy, count as use too. One may
 * still be open from before its service was allowed to scale to zero.
 */
export async function idleMsOf(
  { sleepers, local }: IdleDeps,
  direct: Pick<DirectConnections, 'directActivityOf'>,
  services: readonly string[],
): Promise<readonly number[]> {
  const requested = new Set(services)
  for (const [task, { service }] of [...local.all])
    if (requested.has(service) && (await direct.directActivityOf(task)) !== undefined)
      sleepers.recordUse(service, performance.now())
  return services.map((id) => Math.floor(Math.min(sleepers.idleMs(id), local.idleMs(id))))
}

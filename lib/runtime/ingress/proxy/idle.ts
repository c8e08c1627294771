/** Tells the leader for how long services have been unused at this node. */
import type { DirectConnections } from './drains.js'
import type { SleepingServices } from './sleeping-services.js'

interface IdleDeps {
  readonly sleepers: Pick<SleepingServices, 'idleMs' | 'recordUse'>
  readonly local: { readonly all: ReadonlyMap<string, { readonly service: string }>; idleMs(service: string): number }
}

/** A direct connection counts too. It stays open when its service is given `min: 0` later, and passes no proxy. */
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

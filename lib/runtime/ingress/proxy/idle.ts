/** Computes how long services have been unused at this node, from which the leader decides whether to scale them to zero. */
import type { DirectConnections } from './drains.js'
import type { SleepingServices } from './sleeping-services.js'

interface IdleDeps {
  readonly sleepers: Pick<SleepingServices, 'idleMs' | 'recordUse'>
  readonly local: { readonly all: ReadonlyMap<string, { readonly service: string }>; idleMs(service: string): number }
}

/**
 * Direct connections, which the kernel forwards without the proxy, count as use too. One may still be open from before its
 * service was given `min: 0`.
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

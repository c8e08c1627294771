/** What a deploy does and says about the data of its services. */
import { isSkeinError } from '../../base/errors.js'
import type { Session } from '../../cli/session.js'
import type { ServiceSpec } from '../../model/service.js'
import { unboundAction } from '../../model/volume.js'

/** Runs before the first write, so that a volume that is on several nodes stops the whole deploy. */
export async function reserveData(session: Session, specs: readonly ServiceSpec[]): Promise<void> {
  const mounting = specs.filter(({ task }) => task.mounts?.some(({ type }) => type !== 'tmpfs'))
  if (mounting.length === 0) return
  try {
    await (await session.cluster()).volumes.reserve(mounting, session.call)
  } catch (error) {
    // Managers of release 0.4.0 bind each volume with its first task.
    if (!isSkeinError(error, 'ERR_SKEIN_UNKNOWN_METHOD')) throw error
  }
}

/** Only a node that has an image knows its VOLUME paths. The leader records them in an event when a task is prepared. */
export async function sayImageVolumes(
  session: Session,
  services: readonly { readonly spec: ServiceSpec; readonly updatedAt: Date }[],
): Promise<void> {
  const containers = services.filter(({ spec }) => spec.task.image !== undefined)
  if (containers.length === 0) return
  const lines = new Map<string, string>()
  for await (const { kind, action, name, detail, at } of (await session.cluster()).events()) {
    if (kind !== 'task' || action !== unboundAction) continue
    const service = containers.find(({ spec, updatedAt }) => name.replace(/\.\d+$/, '') === spec.name && at >= updatedAt)
    if (service !== undefined) lines.set(service.spec.name, `${service.spec.name}: ${detail}`)
  }
  for (const words of lines.values()) warnOnce(session, words)
}

const warned = new WeakMap<Session, Set<string>>()

/** A command may learn the same fact when it resolves an image, and again from an event. */
export function warnOnce(session: Session, words: string): void {
  const said = warned.get(session) ?? new Set()
  if (!said.has(words)) session.output.say(`warning: ${words}`)
  warned.set(session, said.add(words))
}

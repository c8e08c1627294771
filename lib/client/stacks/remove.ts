/** Removes services of a stack, each after the services that depend on it. */

import { awayText, followAll, throwFirstFailure } from '../../cli/progress.js'
import type { Session } from '../../cli/session.js'
import type { Service } from '../../contract/service-state.js'
import { resolveDependency } from '../../model/order.js'

/**
 * Resolves with a line for each service whose processes have ended. With `detach` the last services are not waited for. The
 * earlier services still are, because their last writes need their dependencies.
 * @param onRemoved Called as soon as the record of a service is gone.
 */
export async function removeInOrder(
  session: Session,
  services: readonly Service[],
  { detach = false }: { readonly detach?: boolean | undefined },
  onRemoved: (name: string) => void,
): Promise<readonly string[]> {
  const cluster = await session.cluster()
  const lines: string[] = []
  for (let left = services; left.length > 0; ) {
    const needed = new Set(left.flatMap(({ spec }) => (spec.dependsOn ?? []).map((each) => resolveDependency(each).service)))
    const free = left.filter(({ name }) => !needed.has(name))
    // Two concurrent writes can close a cycle, which has no order.
    const wave = free.length > 0 ? free : left
    left = left.filter((service) => !wave.includes(service))
    for (const { id, name } of wave) {
      await cluster.services.remove(id, session.call)
      onRemoved(name)
    }
    if (detach && left.length === 0) break
    try {
      lines.push(...(await waitUntilEnded(session, wave)))
    } catch (error) {
      if (left.length > 0)
        session.output.say(`not removed yet: ${left.map(({ name }) => name).join(', ')}; run the command again`)
      throw error
    }
  }
  return lines
}

/** @throws {SkeinError} ERR_SKEIN_NOT_CONVERGED, ERR_SKEIN_ABORTED */
export async function waitUntilEnded(session: Session, removed: readonly Service[]): Promise<readonly string[]> {
  if (removed.length === 0) return []
  const outcomes = await followAll(
    session,
    removed.map(({ id, name }) => ({ name, goal: { type: 'removed', service: id } })),
  )
  throwFirstFailure(session, outcomes)
  return outcomes.map((outcome) => `✔ ${outcome.name}: its processes have ended${awayText(outcome)}`)
}

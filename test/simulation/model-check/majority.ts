/**
 * The model checker's properties for clustered software. A "member" is one slot (replica) of `web` or of its peer services. They
 * ask only which tasks serve, and know nothing of the planners' rule for members.
 */
import type { Service } from '../../../lib/model/spec/service.js'
import { hasEnded } from '../../../lib/model/tasks/rollout.js'
import type { Task } from '../../../lib/model/tasks/task.js'
import { isKnownServing } from './properties.js'
import { type State, Violation, webId } from './state.js'
import { ms } from './workers.js'

export interface GroupBefore {
  readonly tasks: readonly Task[]
  readonly services: readonly Service[]
}

export function groupIn(s: State): GroupBefore | undefined {
  return s.scope.isRouted && { tasks: [...s.tables.tasks()], services: [...s.tables.services()] }
}

/** No planned stop ends a majority, and no wait for a member fails a good version. */
export function checkGroup(s: State, before: GroupBefore): void {
  checkMajority(s, before)
  for (const was of before.services.filter(({ id }) => id !== webId)) {
    const [now, program] = [s.tables.service(was.id) as Service, s.programOf({ ...was, service: was.id })]
    const hasFailed = now.specVersion > was.specVersion || (now.rollout?.phase === 'paused' && was.rollout?.phase !== 'paused')
    const isBlamed = s.environment.blamed.filter((each) => each === program).length >= 2
    // A dependency's rollback undoes its dependents too.
    const reason = now.rollout?.rollback?.failure ?? now.rollout?.reason ?? ''
    if (hasFailed && program.startsWith('good') && !isBlamed && !reason.includes('was rolled back'))
      throw new Violation(`fails a good member: ${reason.replace(/\d+/g, 'N')}`)
  }
}

function checkMajority(s: State, before: GroupBefore): void {
  const membersOf = (tasks: readonly Task[]) => new Set(tasks.map(({ service, slot }) => `${service}.${slot}`))
  const [was, now] = [before.tasks, [...s.tables.tasks()]].map((tasks) => tasks.filter((task) => isKnownServing(s, task))) as [
    Task[],
    Task[],
  ]
  const left = membersOf(now)
  // A stop, a scale-down and the timeout of a drain are orders.
  const isOrdered = (task: Task): boolean =>
    s.service.stopped !== undefined ||
    s.tables.task(task.handle)?.desired === 'remove' ||
    s.nodeOf(task)?.drain?.isExpired === true
  // A member whose host is shutting down stops in any case.
  const stays = (task: Task): boolean => s.nodeOf(task)?.shutdownAtMs === undefined
  if (was.filter(stays).every((task) => left.has(`${task.service}.${task.slot}`) || isOrdered(task))) return
  const majority = Math.floor((s.replicas + (s.scope.peers?.length ?? 0)) / 2) + 1
  const lasting = membersOf(now.filter((task) => stays(task) && s.nowMs >= task.observedAtMs + ms.monitor))
  // Of two members, one has to stop at some time.
  if (membersOf(was).size >= majority && lasting.size < Math.min(majority, s.replicas + (s.scope.peers?.length ?? 0) - 1))
    throw new Violation('a planned stop ends a majority')
}

/** Once the faults are over, every peer service has finished its rollout, or a broken version has paused one. */
export function checkPeersRest(s: State): void {
  const rollouts = [...s.tables.services()].flatMap(({ rollout }) => rollout ?? [])
  if (rollouts.some(({ phase }) => phase === 'paused')) return
  if (!rollouts.every(hasEnded)) throw new Violation('rests while a member waits')
}

/** A version behind a route is good only once its port has accepted a connection. Pure. */

import { isDeepStrictEqual } from 'node:util'
import { levelOf } from '../../../../model/level.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { haveSameProgram } from '../../../../model/spec/spec-change.js'
import { isProven, type PortCheck, restoresGood } from '../../../../model/tasks/rollout.js'
import { routedIndexesOf } from '../../../../model/traffic/handover.js'
import type { TaskPort } from '../../../../model/traffic/port.js'
import type { StoreView } from '../../view.js'

export interface PortWait extends Partial<Pick<PortCheck, 'task' | 'why'>> {
  readonly hasFailed: boolean
}

/** Undefined if the current version needs no further evidence from its ports. */
export function portWaitOf(view: StoreView, service: Service): PortWait | undefined {
  const { rollout, portCheck } = service
  if (levelOf(view.cluster) < 6 || isProven(service)) return undefined
  if (service.spec.update?.skipPortCheck || routedPortsOf(view, service).length === 0) return undefined
  if (portCheck === undefined || portCheck.specVersion < (rollout?.specVersion ?? 1)) return { hasFailed: false }
  const { state, task, why, atMs } = portCheck
  if (state === 'accepted') return undefined
  // A resumed rollout gets its whole time again.
  return atMs < (rollout?.phaseAtMs ?? 0) ? { hasFailed: false } : { hasFailed: state === 'failed', task, why }
}

/** The ports that must accept. */
export function routedPortsOf(view: StoreView, service: Service): readonly TaskPort[] {
  const { id, specVersion, rollout, kept } = service
  const ports = routedIn(view.spec(id, specVersion))
  if (!restoresGood(service)) return ports.length === 0 || keepsGoodTasks(view, service) ? [] : ports
  // A rescue waits for nothing. The tasks of another good version serve on until this one listens again where it did.
  const to = rollout?.rollback?.to ?? 0
  const isAwaited = kept?.at(-1)?.verdict === 'good' && kept.some((each) => each.specVersion === to && each.isProbed)
  const before = isAwaited ? routedIn(view.spec(id, to)) : []
  return ports.filter((port) => before.some(({ name, target }) => name === port.name && target === port.target))
}

/** True if the version differs from the good one before it only in its restart policy or the like, so that the same tasks go on. */
function keepsGoodTasks(view: StoreView, { id, specVersion, kept, restartedVersion = 0 }: Service): boolean {
  const last = kept?.at(-1)
  const [was, now] = [view.spec(id, last?.specVersion ?? 0), view.spec(id, specVersion)]
  if (last?.verdict !== 'good' || restartedVersion > last.specVersion || was === undefined || now === undefined) return false
  return haveSameProgram(was, now) && isDeepStrictEqual([was.placement, routedIn(was)], [now.placement, routedIn(now)])
}

/** A job has none, because its exit code decides. */
export function routedIn(spec: ResolvedServiceSpec | undefined): readonly TaskPort[] {
  if (spec === undefined || spec.mode.job !== undefined) return []
  return routedIndexesOf(spec).flatMap((index) => spec.task.ports?.[index] ?? [])
}

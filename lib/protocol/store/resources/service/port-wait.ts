/**
 * Decides whether a service's version is still waiting for its port check. A version behind an HTTP route counts as good (known
 * to work, and so a rollback target) only after the leader has connected to the route's target ports. Pure.
 */

import { isDeepStrictEqual } from 'node:util'
import { supports } from '../../../../model/capabilities.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { haveSameProgram } from '../../../../model/spec/spec-change.js'
import { isProven, type PortCheck, restoresGood } from '../../../../model/tasks/rollout.js'
import { routedIndexesOf } from '../../../../model/traffic/handover.js'
import type { TaskPort } from '../../../../model/traffic/port.js'
import type { StoreView } from '../../view.js'

export interface PortWait extends Partial<Pick<PortCheck, 'task' | 'why'>> {
  readonly hasFailed: boolean
}

/** Undefined if the current version has passed its port check, or needs none. */
export function portWaitOf(view: StoreView, service: Service): PortWait | undefined {
  const { rollout, portCheck } = service
  // Port checks need feature level 6. A proven version has already run healthy for `monitorMs`.
  if (!supports(view.cluster, 'portChecks') || isProven(service)) return undefined
  if (service.spec.update?.skipPortCheck || routedPortsOf(view, service).length === 0) return undefined
  if (portCheck === undefined || portCheck.specVersion < (rollout?.specVersion ?? 1)) return { hasFailed: false }
  const { state, task, why, atMs } = portCheck
  if (state === 'accepted') return undefined
  // Ignore a result from before the rollout's current phase, so that a resumed rollout gets its full timeout again.
  return atMs < (rollout?.phaseAtMs ?? 0) ? { hasFailed: false } : { hasFailed: state === 'failed', task, why }
}

/** The task ports that must accept a connection. */
export function routedPortsOf(view: StoreView, service: Service): readonly TaskPort[] {
  // `kept` lists the earlier versions, oldest first. `isProbed` marks those whose ports were checked.
  const { id, specVersion, rollout, kept } = service
  const ports = routeTargetPortsOf(view.spec(id, specVersion))
  // An ordinary update checks all routed ports. The code below handles a rollback to a good version.
  if (!restoresGood(service)) return ports.length === 0 || keepsGoodTasks(view, service) ? [] : ports
  // A rollback from a version that is not good skips the check. If the replaced version is good too, its tasks keep serving until
  // the restored version listens on its former ports again.
  const to = rollout?.rollback?.to ?? 0
  const isAwaited = kept?.at(-1)?.verdict === 'good' && kept.some((each) => each.specVersion === to && each.isProbed)
  const before = isAwaited ? routeTargetPortsOf(view.spec(id, to)) : []
  return ports.filter((port) => before.some(({ name, target }) => name === port.name && target === port.target))
}

/**
 * True if the version differs from the good one before it only in its restart policy or the like, so that the same tasks keep
 * running.
 */
function keepsGoodTasks(view: StoreView, { id, specVersion, kept, restartedVersion = 0 }: Service): boolean {
  const last = kept?.at(-1)
  const [was, now] = [view.spec(id, last?.specVersion ?? 0), view.spec(id, specVersion)]
  if (last?.verdict !== 'good' || restartedVersion > last.specVersion || was === undefined || now === undefined) return false
  return (
    haveSameProgram(was, now) &&
    isDeepStrictEqual([was.placement, routeTargetPortsOf(was)], [now.placement, routeTargetPortsOf(now)])
  )
}

/** The task ports that the spec's routes lead to. Empty for a job, whose exit code decides whether it works. */
export function routeTargetPortsOf(spec: ResolvedServiceSpec | undefined): readonly TaskPort[] {
  if (spec === undefined || spec.mode.job !== undefined) return []
  return routedIndexesOf(spec).flatMap((index) => spec.task.ports?.[index] ?? [])
}

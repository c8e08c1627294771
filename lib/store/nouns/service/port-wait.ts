/** A version behind a route is good only once its port has accepted a connection. Pure. */

import { routedIndexesOf } from '../../../model/handover.js'
import { levelOf } from '../../../model/level.js'
import type { TaskPort } from '../../../model/port.js'
import { isProven, type PortCheck, restoresGood } from '../../../model/rollout.js'
import type { Service } from '../../../model/service.js'
import type { View } from '../../view.js'

export interface PortWait extends Partial<Pick<PortCheck, 'task' | 'why'>> {
  readonly hasFailed: boolean
}

/** Undefined if the current version needs no further evidence from its ports. */
export function portWaitOf(view: View, service: Service): PortWait | undefined {
  const { rollout, portCheck } = service
  if (levelOf(view.cluster) < 6 || isProven(service) || restoresGood(service)) return undefined
  if (service.spec.update?.skipPortCheck || routedPortsOf(view, service).length === 0) return undefined
  if (portCheck === undefined || portCheck.specVersion < (rollout?.specVersion ?? 1)) return { hasFailed: false }
  const { state, task, why, atMs } = portCheck
  if (state === 'accepted') return undefined
  // A resumed rollout gets its whole time again.
  return atMs < (rollout?.phaseAtMs ?? 0) ? { hasFailed: false } : { hasFailed: state === 'failed', task, why }
}

/** A job has none, because its exit code judges it. */
export function routedPortsOf(view: View, { id, specVersion }: Service): readonly TaskPort[] {
  const spec = view.spec(id, specVersion)
  if (spec === undefined || spec.mode.job !== undefined) return []
  return routedIndexesOf(spec).flatMap((index) => spec.task.ports?.[index] ?? [])
}

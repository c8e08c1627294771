/** Judges one reading of a service against the goal `converged`. */

import type { SkeinError } from '../../../base/errors.js'
import { isUnderWay } from '../../../model/tasks/rollout.js'
import type { ControlCaller } from '../../../protocol/contract/control.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import { isHeldBack } from './canary-wait.js'
import type { ServiceGoal } from './goals.js'
import { lastingRejectionOf } from './lasting-rejection.js'
import { type Outlook, outlookOfService } from './progress.js'
import { outlookInPause, outlookWithoutHomeless } from './progress-exceptions.js'
import { outlookInMode } from './progress-modes.js'
import { failedRunError, failureOf, outlookInRollout, supersededError } from './rollout-end.js'

export interface ServiceReading {
  readonly goal: ServiceGoal
  readonly service: Service
  readonly tasks: readonly Task[]
  /** The caller has seen this service's rollout under way. */
  readonly hasSeenRollout: boolean
  /** A trial period that replaces the last wait of a rollout. */
  readonly monitorMs: number | undefined
}

interface Judgement {
  readonly outlook: Outlook
  readonly failure: SkeinError | undefined
}

export async function judgeService(caller: ControlCaller, reading: ServiceReading): Promise<Judgement> {
  const { goal, service, tasks, hasSeenRollout, monitorMs } = reading
  const { specVersion: awaited, acceptsPause, awaitsRun } = goal
  if (awaitsRun && service.job !== undefined) return await judgeRun(caller, service, tasks, awaited ?? service.specVersion)
  if (acceptsPause && isHeldBack(service)) return await judgePause(caller, service, tasks, awaited)
  // Without a change of its own, `converge` waits until a lost slot runs again.
  const followsChange = (awaited !== undefined || hasSeenRollout) && !isUnderWay(service.rollout) && service.job === undefined
  const inMode = outlookInMode(service, tasks, followsChange ? outlookWithoutHomeless : outlookOfService)
  const outlook = outlookInRollout(service, awaitsPort(service, inMode) ? { ...inMode, isReached: false } : inMode, monitorMs)
  const failure = await failureOf(caller, service, tasks, { awaited, exhausted: outlook.exhausted })
  return { outlook, failure: failure ?? (isUnderWay(service.rollout) ? undefined : lastingRejectionOf(service, tasks)) }
}

/** The service is read before its tasks, and says nothing of its ports until one of them runs. */
function awaitsPort({ portCheck, running, ports, spec }: Service, { onTrial }: Outlook): boolean {
  return portCheck !== undefined || ((spec.routes ?? ports) !== undefined && running === 0 && onTrial.length > 0)
}

/** The pause is reported only if it keeps a slot from running, and only once the other slots run. */
async function judgePause(caller: ControlCaller, service: Service, tasks: readonly Task[], awaited?: number): Promise<Judgement> {
  const outlook = outlookInMode(service, tasks, outlookInPause)
  const { isReached, exhausted } = outlook
  const hasFailed = exhausted !== undefined || (isReached && outlookInPause(service, tasks).isBroken)
  return { outlook, failure: hasFailed ? await failureOf(caller, service, tasks, { awaited, exhausted }) : undefined }
}

async function judgeRun(caller: ControlCaller, service: Service, tasks: readonly Task[], awaited: number): Promise<Judgement> {
  const { runs = [], state: current } = service.job ?? {}
  // The leader records a run a moment after its start, and records none below level 5.
  const run = runs.find(({ specVersion }) => specVersion === awaited)
  const isReplaced = runs.some(({ specVersion }) => specVersion > awaited)
  const state = run !== undefined && run.state !== 'running' ? run.state : isReplaced ? 'stopped' : current
  const outlook = { ...outlookInMode(service, tasks, outlookOfService), isReached: state === 'succeeded' }
  if (state === 'stopped') return { outlook, failure: supersededError(service, awaited) }
  if (state !== 'failed' && state !== 'timed-out') return { outlook, failure: undefined }
  return {
    outlook,
    failure: await failedRunError(caller, service, tasks, { specVersion: awaited, why: run?.why ?? service.why }),
  }
}

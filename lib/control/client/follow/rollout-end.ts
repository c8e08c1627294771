/**
 * Builds the errors that end a wait for a service, such as a paused or rolled-back rollout, or a failed job. Where possible, they
 * include the last log lines of the failed task.
 */

import { nanoid } from 'nanoid'
import { SkeinError } from '../../../base/errors.js'
import { type ExcerptLine, excerptOf, excerptSourceLines } from '../../../model/tasks/log-excerpt.js'
import { isUnderWay, requestedVersionOf } from '../../../model/tasks/rollout.js'
import type { ControlCaller } from '../../../protocol/contract/control.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import { isHeldBack, promotionError } from './canary-wait.js'
import { exhaustedError, type ProgressCheck, whereItRan } from './progress.js'

/** The number of log lines in an error. */
const lastLinesMax = 20
/** The failed task's node may be unreachable. The error is then reported without lines. */
const linesWaitMs = 3_000

export type RolloutInterruption = 'superseded' | 'paused' | 'rolled-back'

/**
 * How the awaited rollout was interrupted, if it was.
 * @param awaited The spec version that the caller wrote, if known.
 */
export function rolloutInterruptionOf(
  { rollout }: Pick<Service, 'rollout'>,
  awaited: number | undefined,
): RolloutInterruption | undefined {
  if (rollout === undefined) return undefined
  const { phase, rollback, isDismissed } = rollout
  // The latest version that a user deployed. An automatic rollback has a higher number of its own, which does not count.
  const requested = rollback?.isAutomatic ? rollback.from : requestedVersionOf(rollout)
  if (awaited !== undefined && requested > awaited) return 'superseded'
  if (phase === 'paused') return phase
  // A rollback is dismissed once the service has been deployed or scaled again.
  const isRelevant = awaited === undefined ? !isDismissed : awaited < rollout.specVersion
  return phase === 'rolled-back' && rollback?.isAutomatic && isRelevant ? phase : undefined
}

/**
 * The error that ends the wait for this service, if there is one. While a rollout is under way, its policy handles failures.
 * `awaited` is the spec version that the caller wrote, and `exhausted` is a failed task that will not be restarted.
 */
export async function failureOf(
  caller: ControlCaller,
  service: Service,
  tasks: readonly Task[],
  { awaited, exhausted }: { readonly awaited: number | undefined; readonly exhausted: Task | undefined },
): Promise<SkeinError | undefined> {
  const interruption = rolloutInterruptionOf(service, awaited)
  if (interruption === 'superseded') return supersededError(service, awaited ?? 0)
  if (interruption !== undefined) return await failedRolloutError(caller, service, tasks)
  const unpromoted = promotionError(service)
  if (unpromoted !== undefined) return unpromoted
  // `gate` is the service's wait for its dependencies and its pre-deploy task.
  if (service.gate?.state === 'failed' && !isUnderWay(service.rollout) && !service.spec.mode?.schedule)
    return await failedPrerequisiteError(caller, service)
  // `portCheck` is the leader's test that a version behind a route accepts connections.
  if (service.portCheck?.state === 'failed' && !isUnderWay(service.rollout))
    return await portNotListeningError(caller, service, tasks)
  const run = service.job?.state === 'failed' && !service.spec.mode?.schedule ? service.job.runs?.[0] : undefined
  if (run?.state === 'timed-out') return await failedRunError(caller, service, tasks, run)
  if (exhausted === undefined || isUnderWay(service.rollout)) return undefined
  return exhaustedError(service, exhausted, await lastOutput(caller, exhausted))
}

/**
 * A service has not converged while its rollout is under way. Pure.
 * @param monitorMs How long the caller wants new tasks to stay up. If set, it replaces the rollout's last wait.
 */
export function progressInRollout(
  { rollout, why }: Service,
  checked: ProgressCheck,
  monitorMs: number | undefined,
): ProgressCheck {
  if (rollout === undefined || !isUnderWay(rollout))
    return why === undefined ? checked : { ...checked, progress: { ...checked.progress, reason: why } }
  const { progress, isReached } = checked
  return {
    ...checked,
    progress: {
      ...progress,
      ...(rollout.rollback && { phase: 'rolling-back' }),
      // Leave out the reason for a canary's promotion, because it does not explain a delay.
      ...(rollout.reason && rollout.reason !== rollout.canary?.reason && { reason: rollout.reason }),
    },
    isReached: isReached && monitorMs !== undefined && !isHeldBack({ rollout }) && !rollout.rollback?.isAutomatic,
  }
}

export function supersededError({ id, name, version, specVersion }: Service, awaited: number): SkeinError {
  const message = `${name}: version ${awaited} was superseded by another deploy, version ${specVersion}; see skein rollout status ${name}`
  return new SkeinError('ERR_SKEIN_VERSION_CONFLICT', message, { expected: awaited, current: { id, version }, isApplied: true })
}

/** The error for a rollout that is paused or was rolled back, with the last lines of the failed task. */
async function failedRolloutError(
  caller: ControlCaller,
  { name, rollout }: Service,
  tasks: readonly Task[],
): Promise<SkeinError> {
  // A pre-deploy task belongs to another service. A rollout that found no capacity has no failed task at all.
  const ref = rollout?.failedTask
  const head = { requestId: nanoid(), deadlineMs: linesWaitMs }
  const task = ref === undefined ? tasks[0] : await caller.call('tasks.get', { ref }, head).catch(() => tasks[0])
  const lines = rollout?.failedTask === undefined ? [] : await lastLines(caller, rollout.failedTask)
  const reason = rollout?.reason ?? ''
  const detail = { task, reason, lines }
  const tail = linesText(rollout?.failedTask, lines)
  if (rollout?.phase === 'rolled-back')
    return new SkeinError(
      'ERR_SKEIN_ROLLED_BACK',
      `${name} was rolled back to version ${rollout.rollback?.to}: ${reason}${tail}`,
      detail,
    )
  const message = `${name}: the ${rollout?.rollback ? 'rollback' : 'rollout'} is paused: ${reason}; deploy a fix, or run skein rollout resume ${name}`
  return new SkeinError('ERR_SKEIN_UPDATE_PAUSED', `${message}${tail}`, detail)
}

/** The error for a run of a job that has failed or has reached its deadline. */
export async function failedRunError(
  caller: ControlCaller,
  service: Service,
  tasks: readonly Task[],
  { specVersion, why }: { readonly specVersion: number; readonly why?: string | undefined },
): Promise<SkeinError> {
  const ofRun = tasks.filter((task) => task.specVersion === specVersion).sort((a, b) => b.generation - a.generation)
  const task = ofRun.find(({ exhausted }) => exhausted) ?? ofRun.find(({ observed }) => observed !== 'complete')
  const tail = (task ? whereItRan(service, task) : '') + (await lastOutput(caller, task))
  return new SkeinError('ERR_SKEIN_TASKS_EXHAUSTED', `${service.name}: the run failed: ${why}${tail}`, { task })
}

/** The error for a first version or a job whose dependency or pre-deploy task failed. Neither has a rollout to report that. */
async function failedPrerequisiteError(caller: ControlCaller, { name, gate, why: reason = '' }: Service): Promise<SkeinError> {
  const ref = gate?.failedTask
  const head = { requestId: nanoid(), deadlineMs: linesWaitMs }
  const task = ref && (await caller.call('tasks.get', { ref }, head).catch(() => undefined))
  const lines = ref === undefined ? [] : await lastLines(caller, ref)
  return new SkeinError('ERR_SKEIN_UPDATE_PAUSED', `${name} does not start: ${reason}; deploy a fix${linesText(ref, lines)}`, {
    task,
    reason,
    lines,
  })
}

/** The error for a first version that accepts no connection. Its tasks keep running. */
async function portNotListeningError(
  caller: ControlCaller,
  { name, portCheck, why }: Service,
  tasks: readonly Task[],
): Promise<SkeinError> {
  const task = tasks.find(({ id }) => id === portCheck?.task)
  const tail = await lastOutput(caller, task)
  return new SkeinError('ERR_SKEIN_TASKS_EXHAUSTED', `${name} does not serve its route: ${why}${tail}`, { task })
}

/** The task's last log lines, to be appended to an error. Never rejects. */
export async function lastOutput(caller: ControlCaller, task: Task | undefined): Promise<string> {
  return task === undefined ? '' : linesText(task.id, await lastLines(caller, task.id))
}

/** Never rejects. */
export async function lastLines(caller: ControlCaller, task: string): Promise<readonly string[]> {
  const lines: ExcerptLine[] = []
  try {
    const request = { task, follow: false, tail: excerptSourceLines }
    for await (const { stream, at, text } of caller.stream('logs', request, AbortSignal.timeout(linesWaitMs)))
      lines.push({ stream, atMs: at.getTime(), text })
  } catch {
    // The lines only add detail to another error, which must not be hidden.
  }
  return excerptOf(lines, lastLinesMax)
}

/** Replaces control characters, because the text ends up on terminals. */
function linesText(task: string | undefined, lines: readonly string[]): string {
  if (lines.length === 0) return ''
  return `\nlast lines of ${task}:${lines.map((line) => `\n  ${line.replace(/\p{Cc}+/gu, ' ').slice(0, 500)}`).join('')}`
}

/**
 * The safety and liveness properties that the model checker asserts of the orchestrator's planners. They rely on the model's own
 * facts (`s.environment`), and on none of the planners' rankings. There, `lost` has the unresponsive hosts, `away` the
 * unreachable Docker engines, and `gaps` the periods in which a task could not be observed.
 *
 * A "program" is the command of one service version, such as `good2` or `hangs3`. It has "passed" once it has run for a whole
 * monitor period (its "trial"), and is "unproven" until then. `isGood` means that the store has recorded it as good. A "slot" is
 * one replica.
 */
import type { Service } from '../../../lib/model/spec/service.js'
import { openCanaryOf } from '../../../lib/model/tasks/canary.js'
import { hasEnded, isUnderWay } from '../../../lib/model/tasks/rollout.js'
import { isMeantToRun, isTerminal, type Task, taskId } from '../../../lib/model/tasks/task.js'
import { migrationId, type State, Violation } from './state.js'
import { hasStarted, ms } from './workers.js'

type Before = Pick<State, 'service' | 'tasks'>

const serves = ({ observed, desired }: Task): boolean => observed === 'running' && desired === 'running'
const slotsOf = (tasks: readonly Task[]): readonly number[] => [...new Set(tasks.map(({ slot }) => slot))]
const isViable = (s: State, task: Task): boolean =>
  isMeantToRun(task) && !isTerminal(task.observed) && s.nodeOf(task)?.state !== 'down'
const isGood = (s: State, of: Task | Service): boolean => s.environment.good.includes(s.programOf(of))
const hasPassed = (s: State, of: Task | Service): boolean => isGood(s, of) || s.environment.passed.includes(s.programOf(of))
/** True if some leader has seen the task serve, and has had no reason for doubt since. */
export const isKnownServing = (s: State, task: Task): boolean =>
  serves(task) && s.nodeOf(task)?.state === 'ready' && s.environment.away[task.node ?? ''] === undefined

export function recordPassed(s: State): void {
  for (const task of s.tasks)
    if (serves(task) && s.nowMs >= task.observedAtMs + ms.monitor && !hasPassed(s, task) && s.programOf(task).startsWith('good'))
      s.set({ passed: [...s.environment.passed, s.programOf(task)] })
}

/** Checks the changes that a planner has just made. */
export function checkDecision(s: State, before: Before): void {
  if (s.service.stopped) return
  checkFailure(s, before)
  if (s.replicas === 0) return
  checkStops(s, before)
  checkRisk(s, before)
}

/** No plan stops the last task that is known to work, or breaks `minRunning`, unless it was ordered to. */
function checkStops(s: State, before: Before): void {
  const stopped = before.tasks.filter((task) => isKnownServing(s, task) && s.tables.task(task.handle)?.desired !== 'running')
  if (stopped.length === 0) return
  const isCurrent = (task: Task): boolean => s.programOf(task) === s.programOf(s.service)
  const isCanary = openCanaryOf(s.service) !== undefined
  const isPastTrial = (task: Task): boolean =>
    hasPassed(s, task) && s.nowMs >= Math.max(task.observedAtMs, s.environment.gaps[taskId(task)]?.untilMs ?? 0) + ms.monitor
  const left = s.tasks.filter((task) => isKnownServing(s, task))
  for (const task of stopped) {
    const isRemoved = s.tables.task(task.handle)?.desired === 'remove'
    // Only tasks of a proven version are protected, and not on a faulty node or after a drain's deadline.
    const isNeeded = isGood(s, task) || (isCurrent(task) && !isCanary && isPastTrial(task))
    if (!isNeeded || s.isFaulty(task.node) || s.nodeOf(task)?.drain?.isExpired) continue
    if (slotsOf(left).length < (s.service.spec.availability?.minRunning ?? 0) && !left.some(({ slot }) => slot === task.slot))
      throw new Violation('breaks minRunning')
    // A scale-down can wait for reports, so it must not keep a task on a host that was lost before it.
    const scaledAtMs = Math.max(s.service.updatedAtMs, s.service.autoscaled?.atMs ?? 0)
    const isDead = ({ node = '' }: Task): boolean => isRemoved && (s.environment.lost[node] ?? scaledAtMs) < scaledAtMs
    // Which data a scale-down gives up must not depend on a trial.
    // A drain cannot avoid stopping a stop-first task, and a canary that works serves meanwhile.
    const isMoved = !isRemoved && s.nodeOf(task)?.availability === 'drain'
    const counts = (other: Task): boolean =>
      isCanary && !isMoved ? isGood(s, other) : hasPassed(s, other) || (isRemoved && s.service.spec.task.mounts !== undefined)
    // The same plan may go on to replace the task that it has kept. That stop is checked by itself.
    const replaced = isRemoved ? stopped.filter(({ handle }) => s.tables.task(handle)?.desired === 'shutdown') : []
    if ([...left, ...replaced].some((other) => counts(other) && !isDead(other))) continue
    if (isRemoved) throw new Violation('removes the last task that works')
    if (canWait(s, task)) throw new Violation('stops the last task that works')
  }
}

/** False if the slot must stop first, and no other slot can get a working task. Waiting would then not avoid the outage. */
function canWait(s: State, { slot }: Task): boolean {
  const { update, task } = s.service.spec
  if (update?.order === 'start-first' && task.resources === undefined) return true
  const isRebooting = (other: Task): boolean =>
    other.desired !== 'remove' && s.nowMs < (s.nodeOf(other)?.shutdownAtMs ?? 0) + 60_000
  return s.tasks.some((other) => other.slot !== slot && ((isViable(s, other) && other.node !== undefined) || isRebooting(other)))
}

/** No plan lets more slots than allowed depend on an unproven version. */
function checkRisk(s: State, before: Before): void {
  const { rollout, spec } = s.service
  if (rollout === undefined || rollout.rollback !== undefined || hasPassed(s, s.service)) return
  // A slot is at risk if all of its viable tasks have the new version. Of the slots that had a good version, only one may be at
  // risk, apart from those excused below.
  const riskedIn = (tasks: readonly Task[]): readonly number[] => {
    const able = tasks.filter((task) => isViable(s, task))
    return slotsOf(able).filter((slot) => able.every((task) => task.slot !== slot || task.specVersion >= rollout.specVersion))
  }
  const lastOld = (slot: number): Task | undefined =>
    s.tasks.findLast((task) => task.slot === slot && task.specVersion < rollout.specVersion && task.desired !== 'remove')
  const hadGood = (slot: number): boolean => [lastOld(slot)].some((task) => task !== undefined && isGood(s, task))
  const risked = riskedIn(s.tasks)
  // A slot takes the risk when it gets a task of the version, or when such a task is told to start.
  const isNew = (task: Task): boolean =>
    isViable(s, task) && !before.tasks.some(({ handle, desired }) => handle === task.handle && desired === task.desired)
  const added = slotsOf(s.tasks.filter(isNew)).filter((slot) => risked.includes(slot))
  if (added.length === 0) return
  const isExcused = (slot: number): boolean => s.environment.excusedSlots.includes(`${rollout.specVersion} ${slot}`)
  // A deploy, or its resumption, replaces all tasks that are down by themselves, because it may be the fix for them.
  if (rollout.phaseAtMs === s.nowMs && s.service.startedAtMs !== s.nowMs) {
    const down = added.filter((slot) => !wasInterrupted(s, lastOld(slot)))
    s.set({ excusedSlots: [...s.environment.excusedSlots, ...down.map((slot) => `${rollout.specVersion} ${slot}`)] })
  }
  // A slot that finds no node cannot try anything, so another slot must, unless the first has started the version on its volume.
  const isTied = (slot: number): boolean =>
    spec.task.mounts !== undefined &&
    spec.task.networks === undefined &&
    s.tasks.some((task) => task.slot === slot && task.specVersion >= rollout.specVersion && task.observed === 'running')
  const isWaiting = (slot: number): boolean =>
    !isTied(slot) &&
    s.tasks.some((task) => task.slot === slot && isViable(s, task) && task.node === undefined && task.createdAtMs < s.nowMs)
  s.set({
    excusedSlots: [...s.environment.excusedSlots, ...risked.filter(isWaiting).map((slot) => `${rollout.specVersion} ${slot}`)],
  })
  if (risked.filter((slot) => hadGood(slot) && !isExcused(slot)).length > 1)
    throw new Violation('risks a second slot on an unproven version')
  // With start-first updates and spare capacity, a slot that wakes from zero or was interrupted must also get a task of the old
  // version.
  if (spec.update?.order !== 'start-first' || spec.task.resources !== undefined || openCanaryOf(s.service)) return
  const isWoken = (slot: number): boolean => s.service.autoscaled?.atMs === s.nowMs && lastOld(slot) === undefined
  const wasWanted = (task: Task | undefined): boolean =>
    s.service.startedAtMs === s.nowMs || before.tasks.some((each) => each.handle === task?.handle && isMeantToRun(each))
  const down = added.filter((slot) => !s.tasks.some((task) => task.slot === slot && serves(task) && isViable(s, task)))
  if (down.some((slot) => isWoken(slot) || (hadGood(slot) && wasWanted(lastOld(slot)) && wasInterrupted(s, lastOld(slot)))))
    throw new Violation('restarts a start-first slot only on an unproven version')
}

/** True if the task has just lost its node, or if its service has just been started. */
function wasInterrupted(s: State, task: Task | undefined): boolean {
  if (task === undefined) return false
  const { state, stateAtMs } = s.nodeOf(task) ?? {}
  if (s.service.startedAtMs === s.nowMs) return true
  // The model gives an ended task a message other than its state's name only if its host or engine ended it.
  return isTerminal(task.observed)
    ? task.observedAtMs === s.nowMs && task.message !== task.observed
    : state === 'down' && stateAtMs === s.nowMs
}

/** No good version fails without a cause. */
function checkFailure(s: State, { service: was }: Before): void {
  const { rollout, specVersion } = s.service
  // A planner declares a failure by rolling back, which raises the spec version, or by pausing the rollout.
  const hasFailed = specVersion > was.specVersion || (rollout?.phase === 'paused' && was.rollout?.phase !== 'paused')
  if (!hasFailed) return
  const program = s.programOf(was)
  if (!program.startsWith('good') || s.environment.migrations[program] === 'cancelled') return
  // Injected faults excuse the failure: a task crash blames the version twice, and a host fault once.
  if (s.environment.blamed.filter((each) => each === program).length >= 2) return
  // No slot can try the version while the nodes with all the data are down, and a rollback then stops nothing.
  if (was.spec.task.mounts !== undefined && !s.tasks.some((task) => isViable(s, task) && task.node !== undefined)) return
  const reason = rollout?.phase === 'paused' ? rollout.reason : rollout?.rollback?.failure
  throw new Violation(`fails a good version: ${reason?.replace(/\d+/g, 'N')}`)
}

/** Checks the invariants of every state, and notes the versions that the store calls good. `kept` lists earlier versions. */
export function checkState(s: State): void {
  const { kept = [], rollout, spec } = s.service
  const good = [...kept.filter(({ verdict }) => verdict === 'good'), ...(rollout?.phase === 'completed' ? [s.service] : [])]
  for (const program of good.map((version) => s.programOf(version))) {
    if (!program.startsWith('good')) throw new Violation('records a broken version as good')
    if (!s.environment.good.includes(program)) s.set({ good: [...s.environment.good, program] })
  }
  if (rollout?.done && !s.programOf(s.service).startsWith('good')) throw new Violation('counts a broken task as done')
  if (s.scope.hasMigration) checkMigrations(s)
  if ((spec.task.mounts ?? spec.task.selfFenceAfterMs) !== undefined) checkExclusion(s)
}

function checkMigrations(s: State): void {
  for (const task of s.allLive.filter(isMeantToRun)) {
    const end = s.environment.migrations[s.programOf(task)]
    if (task.service === migrationId && end === 'cancelled') throw new Violation('repeats a cancelled migration')
    if (task.service !== migrationId && end !== 'complete') throw new Violation('starts a version before its migration')
  }
}

/** A slot stays with its volume, and a self-fencing task is replaced only once it has certainly stopped. */
function checkExclusion(s: State): void {
  const { mounts, selfFenceAfterMs } = s.service.spec.task
  for (const task of s.live.filter(({ desired, node }) => desired === 'running' && node !== undefined))
    for (const other of s.live.filter((each) => each.slot === task.slot && each.handle < task.handle && hasStarted(each))) {
      if (mounts !== undefined && other.node !== task.node) throw new Violation('starts a task away from its volume')
      if (selfFenceAfterMs !== undefined && s.nowMs < (s.environment.lost[other.node ?? ''] ?? s.nowMs) + selfFenceAfterMs)
        throw new Violation('starts a task before its predecessor has fenced itself')
    }
}

/** A rollout that is blocked by a fault must report what it waits for. */
export function checkWait({ service: { rollout } }: State): void {
  if (isUnderWay(rollout) && rollout?.reason === '') throw new Violation('waits without naming a task')
}

/** The service settles once the faults are over. `checkFailure` has already accepted the cause of a pause. */
export function checkRest(s: State): void {
  const { rollout } = s.service
  if (rollout?.phase === 'paused') return
  if (rollout !== undefined && !hasEnded(rollout)) throw new Violation(`rests while the rollout is ${rollout.phase}`)
  const isRight = (task: Task): boolean =>
    serves(task) && s.programOf(task) === s.programOf(s.service) && s.nodeOf(task)?.availability === 'active'
  if (s.live.length !== s.replicas || !s.live.every(isRight)) throw new Violation('rests with the wrong tasks')
}

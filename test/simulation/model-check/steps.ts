/**
 * The transitions of the orchestrator's model checker. A state advances by one "disturbance" (an injected command or fault) or by
 * one deterministic step of normal progress. After each, the real planners (pure functions from the stored state to changes) run
 * until they change nothing more. The `check` functions throw a `Violation` for a bad decision.
 *
 * `s.environment` holds the facts outside the store: `lost` hosts, Docker engines that are `away`, and `gaps`, the periods in
 * which a task could not be observed. A self-fencing task stops itself when its node loses contact with the cluster.
 */
import { SkeinError } from '../../../lib/base/errors.js'
import { planJobRuns, planReaping, planServices, retryFailedOps } from '../../../lib/control/orchestrator/index.js'
import type { PlanStep } from '../../../lib/control/orchestrator/plan.js'
import { openCanaryOf } from '../../../lib/model/tasks/canary.js'
import { isOpen } from '../../../lib/model/tasks/reports.js'
import { taskId } from '../../../lib/model/tasks/task.js'
import { placementSteps } from '../../../lib/scheduler/index.js'
import { checkSkippedPlans } from '../../unit/control/orchestrator/rollout/skipped-plans.js'
import { disturbances } from './disturbances.js'
import { checkGroup, checkPeersRest, groupIn } from './majority.js'
import { checkOutages, recordOutages } from './outages.js'
import { checkDecision, checkState, checkWait, recordPassed } from './properties.js'
import type { Scope } from './scopes.js'
import { RejectionViolation, State, Violation, webId } from './state.js'
import { ms, nextReport, report, silenceOf } from './workers.js'

/** If nothing is due for this long, a fault ends or the operator acts. */
const restMs = 200_000
const passesMax = 12

export class Stepper {
  readonly state: State
  readonly #planServices: typeof planServices

  constructor(scope: Scope, planner = planServices) {
    this.state = new State(scope)
    this.#planServices = planner
    while (this.progress());
    this.state.set({ history: [] })
  }

  /** Applies a command or fault by name, such as `lose n1`. Returns false if the command is refused. */
  disturb(name: string): boolean {
    const s = this.state
    const [action, argument = ''] = name.split(' ')
    s.set({ history: [...s.environment.history, name] })
    s.nowMs += 10
    try {
      disturbances[action as keyof typeof disturbances](s, s.tables.nodeByName(argument)?.id ?? argument)
    } catch (error) {
      if (error instanceof SkeinError || error instanceof RejectionViolation) return false
      throw error
    }
    this.#plan()
    recordOutages(s, { isDisturbed: true })
    return true
  }

  /** Advances time to the next event or planner timer. Returns false once the service has settled. */
  progress(): boolean {
    const s = this.state
    const { history } = s.environment
    const last = history.at(-1)
    s.set({ history: typeof last === 'number' ? history.with(-1, last + 1) : [...history, 1] })
    const events = eventsIn(s)
    // The wait for a self-fencing task is extended for as long as its node responds. Ignore that timer eventually, or the
    // engine's outage would never end.
    const isOverdue =
      s.service.spec.task.selfFenceAfterMs &&
      s.live.some(({ desired }) => desired === 'ready') &&
      Object.values(s.environment.away).some((sinceMs = s.nowMs) => s.nowMs > sinceMs + restMs)
    const nextMs = Math.max(s.nowMs + 1, Math.min(isOverdue ? Infinity : s.environment.wakeAtMs, ...events.map(([atMs]) => atMs)))
    s.nowMs = Math.min(nextMs, s.nowMs + restMs + (s.scope.stopMs ?? 0))
    checkOutages(s)
    const hasRested = s.nowMs < nextMs
    if (hasRested && !endWait(s)) return false
    for (const [atMs, happen] of events) if (atMs <= s.nowMs) happen()
    this.#plan()
    recordOutages(s, { isDisturbed: hasRested })
    return true
  }

  #plan(): void {
    const s = this.state
    const { tables, nowMs } = s
    // Note the versions that have now run for a whole monitor period.
    recordPassed(s)
    for (let passes = 0, isDue = true; isDue; passes++) {
      if (passes > passesMax) throw new Violation('planning does not end')
      openGaps(s)
      // `silence` is what the leader knows about unresponsive nodes and unobserved tasks.
      const [silence, before] = [silenceOf(s), inputsOf(s)]
      const wakeAtMs = Math.min(
        carryOut(s, s.scope.hasMigration ? planJobRuns(tables, { nowMs, wallMs: nowMs }) : []),
        carryOut(s, checkingSkipped(this.#planServices(tables, nowMs, silence))),
        carryOut(s, s.allLive.some(({ node }) => node === undefined) ? placementSteps(tables, nowMs) : []),
        carryOut(s, mayReap(s) ? planReaping(tables, nowMs, silence) : []),
      )
      s.set({ wakeAtMs })
      isDue = inputsOf(s) !== before
    }
    checkState(s)
  }
}

/** The planner skips services that it expects to need nothing. This plans them anyway, and throws if one needed something. */
function checkingSkipped(plan: Iterable<PlanStep>): readonly PlanStep[] {
  let missed: string | undefined
  using _check = checkSkippedPlans((message) => {
    missed = message
  })
  const steps = [...plan]
  if (missed !== undefined) throw new Violation(missed)
  return steps
}

/** A key that changes when the planners must run again. Recording only a rollout's reason or deadline does not change it. */
function inputsOf({ commands, tables }: State): string {
  const rollouts = Array.from(tables.services(), ({ rollout: r }) => [r?.phase, r?.done, r?.failed.length, r?.awaitsMember])
  return `${commands} ${rollouts}`
}

/** True if there may be task records to delete, so that the cleanup planner is worth running. */
function mayReap({ tasks, scope }: State): boolean {
  return (
    (scope.hasMigration ?? scope.peers) !== undefined ||
    tasks.some(({ desired, generation, node }) => desired === 'remove' || generation > 5 || node === undefined)
  )
}

/**
 * The pending events: workers register with a new leader, tasks report their next state, and lost nodes are marked degraded and
 * then down. No task reports until the workers have registered.
 */
function eventsIn(s: State): readonly (readonly [atMs: number, happen: () => void])[] {
  const { lost, electedAtMs } = s.environment
  const events: [number, () => void][] = []
  if (electedAtMs !== undefined) events.push([electedAtMs + ms.register, () => s.set({ electedAtMs: undefined })])
  for (const task of electedAtMs === undefined ? s.allLive : []) {
    const next = nextReport(s, task)
    if (next !== undefined) events.push([next[0], () => report(s, task, next[1])])
  }
  for (const { id, state } of s.tables.nodes()) {
    const [sinceMs, next] = [lost[id], state === 'ready' ? 'degraded' : 'down'] as const
    if (sinceMs !== undefined && state !== 'down') events.push([sinceMs + ms[next], () => s.mark(id, next)])
  }
  return events
}

/** Ends one fault, or gives the command that the service waits for. Returns false if there is neither. */
function endWait(s: State): boolean {
  const { stopped, rollout } = s.service
  const faulty = [...s.tables.nodes()].find(({ id }) => s.isFaulty(id))
  if (stopped) disturbances.start(s)
  else if (s.replicas === 0) disturbances.wake(s)
  else if (faulty) {
    checkWait(s)
    disturbances.back(s, faulty.id)
  } else if (rollout?.isPausedByRequest)
    s.apply({ op: 'rollout.steer', id: webId, action: 'resume' }, ...retryFailedOps(s.tables, webId))
  else if (openCanaryOf(s.service)?.stage === 'watching') disturbances.promote(s)
  else {
    if (s.scope.peers) checkPeersRest(s)
    return false
  }
  return true
}

/** Marks the tasks on unreachable engines as unobserved. */
function openGaps(s: State): void {
  for (const task of s.allLive)
    if (s.environment.away[task.node ?? ''] !== undefined && !isOpen(s.environment.gaps[taskId(task)]))
      s.recordFact('gaps', taskId(task), {
        sinceMs: s.environment.gaps[taskId(task)]?.sinceMs ?? s.nowMs,
        why: 'the engine is away',
      })
}

/** Applies and checks each step of a plan. Returns when to plan again. */
function carryOut(s: State, steps: Iterable<Pick<PlanStep, 'ops'> & Partial<PlanStep>>): number {
  let earliestMs = Number.POSITIVE_INFINITY
  for (const { ops, wakeAtMs = earliestMs } of [...steps]) {
    earliestMs = Math.min(earliestMs, wakeAtMs)
    if (ops.length === 0) continue
    const [before, group] = [{ service: s.service, tasks: s.tasks }, groupIn(s)]
    s.apply(...ops)
    checkDecision(s, before)
    if (group !== undefined) checkGroup(s, group)
  }
  return earliestMs
}

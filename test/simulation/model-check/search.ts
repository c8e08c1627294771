/**
 * The breadth-first search of the orchestrator's model checker. In each state it tries every possible command or fault
 * ("disturbance"), and then lets the cluster run until it settles. Each new state on the way is a starting point for the next
 * depth. A "history" is the sequence of steps that leads to a state.
 */
import { hasEnded } from '../../../lib/model/tasks/rollout.js'
import type { Task } from '../../../lib/model/tasks/task.js'
import { disturbancesIn } from './disturbances.js'
import { checkRest } from './properties.js'
import { type Snapshot, type State, Violation } from './state.js'
import type { Stepper } from './steps.js'

export interface SearchOptions {
  /** The most disturbances in a history. A deploy counts as one. */
  readonly depth: number
  /** Tells states apart by their ages and ended tasks too. */
  readonly isExact?: boolean | undefined
  /** Replaces the scope's actions. */
  readonly actions?: readonly string[] | undefined
}

export interface Counterexample {
  readonly message: string
  readonly history: string
}

/** A service that has not settled after this many steps counts as a violation. */
export const stepsMax = 400

/** A history ends at its first violation. The results are sorted by their disturbances, and then by their steps. */
export function search(
  stepper: Stepper,
  o: SearchOptions,
): { readonly states: number; readonly counterexamples: readonly Counterexample[] } {
  const s = stepper.state
  const actions = o.actions ?? (o.depth > 2 ? s.scope.deepActions : undefined) ?? s.scope.actions
  const [seen, counterexamples] = [new Set<string>(), new Counterexamples()]
  /** Runs until the service settles, or reaches a state that another history has visited. Collects the new states in `found`. */
  const follow = (found: Snapshot[] | undefined): void => {
    const own = new Set<string>()
    let steps = 0
    do {
      if (++steps > stepsMax / 10 && s.service.rollout?.phase === 'paused') return
      if (steps > stepsMax) throw new Violation('never rests')
      const hash = hashOf(s, o)
      // A state may repeat within one run, because the hash ignores time. Only a state from another history ends the run.
      if (own.has(hash)) continue
      if (seen.has(hash)) return
      seen.add(hash)
      own.add(hash)
      found?.push(s.save())
    } while (stepper.progress())
    // The settled service must have finished its rollout and run the right tasks, unless the rollout is paused.
    checkRest(s)
  }
  let frontier = [s.save()]
  for (let depth = 1; depth <= o.depth; depth++) {
    const found: Snapshot[] = []
    for (const saved of frontier) {
      s.restore(saved)
      for (const name of disturbancesIn(s).filter((each) => actions.some((start) => each.startsWith(start)))) {
        s.restore(saved)
        try {
          if (stepper.disturb(name)) follow(depth < o.depth ? found : undefined)
        } catch (error) {
          if (!(error instanceof Violation)) throw new Error(`after '${s.environment.history.join()}'`, { cause: error })
          counterexamples.add(error.message, s.environment.history)
        }
      }
    }
    frontier = found
  }
  return { states: seen.size, counterexamples: counterexamples.sorted() }
}

/** Keeps the shortest history for each violation and set of actions, unless fewer of those actions lead to it too. */
class Counterexamples {
  readonly #byKey = new Map<string, Counterexample & { readonly length: number }>()

  add(message: string, history: readonly (string | number)[]): void {
    const actions = history.flatMap((step) => (typeof step === 'string' ? step.split(' ', 1) : [])).sort()
    const keyOf = (some: readonly string[]): string => `${message} ${some.join()}`
    if (actions.some((_, at) => this.#byKey.has(keyOf(actions.toSpliced(at, 1))))) return
    const length = history.reduce<number>((sum, step) => sum + (typeof step === 'string' ? stepsMax : step), 0)
    if (length < (this.#byKey.get(keyOf(actions))?.length ?? Number.POSITIVE_INFINITY))
      this.#byKey.set(keyOf(actions), { message, history: history.join(), length })
  }

  sorted(): readonly Counterexample[] {
    return [...this.#byKey.values()].sort((a, b) => a.length - b.length)
  }
}

/** By default the hash drops ages, ended tasks, version numbers and node names. That can hide a bug. */
function hashOf(s: State, { isExact }: SearchOptions): string {
  const { service, environment } = s
  const age = (atMs: number | undefined) => (atMs === undefined ? '' : isExact ? Math.min(120_000, s.nowMs - atMs) : 1)
  const current = s.programOf(service)
  // A version is reduced to its behaviour (the initial of good, hangs or crashes), how far it is proven, whether it is current,
  // and the outcome of its migration.
  const version = (of: Pick<Task, 'specVersion'>): string => {
    const program = s.programOf(of)
    const proof = environment.good.includes(program) ? 2 : Number(environment.passed.includes(program))
    return `${program[0]}${proof}${isExact ? of.specVersion : program === current}${environment.migrations[program]}`
  }
  const textOf = (task: Task): string =>
    `${task.service[0]}${task.slot}${version(task)}${task.desired}${task.observed}${age(task.observedAtMs)}${(task.startAfterMs ?? 0) > s.nowMs}${s.scope.isBusy && task.handle === 1}`
  // Without live tasks, only the ended ones show what a start will do.
  const tasks = isExact || service.stopped ? [...s.tables.tasks()] : s.allLive
  const tasksOn = (id?: string): string =>
    tasks
      .filter(({ node }) => node === id)
      .map(textOf)
      .join()
  const nodes = [...s.tables.nodes()].map(({ id, state, drain, shutdownAtMs }) =>
    [
      state,
      age(drain?.untilMs),
      age(shutdownAtMs),
      age(environment.lost[id]),
      age(environment.away[id]),
      (environment.rejecting[id] ?? 0) > s.nowMs,
      tasksOn(id),
    ].join(),
  )
  const { phase, done, failed, stuckSinceMs, phaseAtMs, trialSlots, canary } =
    (hasEnded(service.rollout) ? undefined : service.rollout) ?? {}
  const parts = [
    [version(service), s.replicas, !service.kept, !service.stopped, s.tables.cluster?.level, age(environment.electedAtMs)],
    [phase, done, failed, age(stuckSinceMs), age(phaseAtMs), done === 0 && [trialSlots, environment.downAtDeploy], canary?.stage],
    s.scope.peers && Array.from(s.tables.services(), ({ rollout }) => [rollout?.phase, rollout?.awaitsMember]),
    [tasksOn(undefined), isExact ? nodes : nodes.sort()],
  ]
  return JSON.stringify(parts)
}

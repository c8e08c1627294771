/**
 * Samples the leader's store during a pairwise test, for facts that the simulated Docker engines do not show, such as which slots
 * (replica identities) a scale-down removes. A transfer is a move, snapshot or restore of a volume.
 */

import { isServing } from '../../../../lib/control/orchestrator/task-predicates.js'
import { isFinalPhase } from '../../../../lib/model/data/transfer.js'
import { isTerminal, type Task } from '../../../../lib/model/tasks/task.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'
import { names } from './shapes.js'
import type { PairSimulation } from './simulation.js'

/** The leader has told a running task to stop. All lists hold names of hosts. */
interface Stop {
  readonly atMs: number
  readonly host: string
  /** If a scale-down removes the task's slot, the last time at which the service still had its earlier replica count. */
  readonly scaledAfterMs: number | undefined
  /** Where the other running tasks were. */
  readonly retained: readonly string[]
  readonly unresponsive: readonly string[]
}

export class Records {
  readonly stops: Stop[] = []
  #running: readonly Task[] = []
  /** The replica count, when the previous count was last seen (`afterMs`), and the time of the last sample. */
  #count = { replicas: 0, afterMs: 0, seenAtMs: 0 }
  /** When a task of the service was last starting, stopping or failing. */
  unsteadyAtMs = Number.NEGATIVE_INFINITY
  /** When a transfer was last under way. */
  transferringAtMs = Number.NEGATIVE_INFINITY
  /** The same, for a move or a restore. */
  movingAtMs = Number.NEGATIVE_INFINITY
  /** The slots that should run, or that last did while the service is stopped or asleep. */
  wanted = new Set<number>()
  readonly #sim: PairSimulation
  #view: StoreView | undefined
  /** When each service last had a task on each host. */
  readonly #seen = new Map<string, { readonly name: string; readonly host: string; readonly atMs: number }>()
  readonly #serviceNames = new Map<string, string>()
  #slots = new Set<number>()

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  /**
   * The hosts that have had a task or a transfer since `sinceMs`.
   * @param start The name prefix of a service or volume.
   */
  hostsOf(start: string, sinceMs: number): readonly string[] {
    return [...this.#seen.values()].filter(({ name, atMs }) => name.startsWith(start) && atMs >= sinceMs).map(({ host }) => host)
  }

  service(name: string = names.service): ReturnType<StoreView['serviceByName']> {
    return this.#view?.serviceByName(name)
  }

  /** The newest task of each slot that should run, with its host. */
  newestTasks(): readonly { readonly slot: number; readonly specVersion: number; readonly host: string | undefined }[] {
    const [view, id = ''] = [this.#view, this.service()?.id]
    return [...this.wanted].flatMap((slot) => {
      const task = [...(view?.tasksOfSlot(id, slot) ?? [])].findLast(
        ({ desired }) => desired === 'running' || desired === 'ready',
      )
      return task === undefined ? [] : { slot, specVersion: task.specVersion, host: view?.node(task.node ?? '')?.name }
    })
  }

  /** Whether the slot still exists. That includes a parked slot, which has no task but is kept for later. */
  keeps(slot: number): boolean {
    return this.#slots.has(slot)
  }

  check(): void {
    const view = this.#sim.leader?.peer?.manager.store.view()
    if (view === undefined) return
    this.#view = view
    const { nowMs } = this.#sim.time
    if (view.taskCounts(this.service()?.id ?? '').unsteady.size > 0) this.unsteadyAtMs = nowMs
    for (const { kind, phase, from, to } of view.transfers()) {
      if (isFinalPhase(phase)) continue
      this.transferringAtMs = nowMs
      if (kind !== 'copy') this.movingAtMs = nowMs
      for (const { nodeName } of [from, to]) this.#record(names.volume, nodeName)
    }
    for (const { id, namespace, spec } of view.services())
      this.#serviceNames.set(id, namespace === undefined ? spec.name : `${namespace}/${spec.name}`)
    for (const { service, node = '', observed } of view.tasks()) {
      const [name, host] = [this.#serviceNames.get(service), view.node(node)?.name]
      if (name && host && !isTerminal(observed)) this.#record(name, host)
    }
    this.#followSlots(view)
    this.#followStops(view)
  }

  /** Records each task that was serving at the last sample, and has since been told to stop. */
  #followStops(view: StoreView): void {
    const { id = '', specVersion = 0 } = this.service() ?? {}
    const [replicas, was] = [view.spec(id, specVersion)?.mode.replicas ?? 0, this.#count]
    this.#count = { replicas, afterMs: replicas === was.replicas ? was.afterMs : was.seenAtMs, seenAtMs: this.#sim.time.nowMs }
    const running = [...view.tasksOfService(id)].filter(isServing)
    const hostOf = ({ node = '' }: Task): string => view.node(node)?.name ?? ''
    for (const task of this.#running.flatMap(({ handle }) => view.task(handle) ?? [])) {
      if (task.desired === 'running' || task.observed !== 'running') continue
      const unresponsive = [...view.nodes()].filter(({ state }) => state === 'degraded').map(({ name }) => name)
      const scaledAfterMs = task.desired === 'remove' ? this.#count.afterMs : undefined
      this.stops.push({
        atMs: this.#sim.time.nowMs,
        host: hostOf(task),
        scaledAfterMs,
        retained: running.map(hostOf),
        unresponsive,
      })
    }
    this.#running = running
  }

  #record(name: string, host: string): void {
    this.#seen.set(`${name} ${host}`, { name, host, atMs: this.#sim.time.nowMs })
  }

  /** Records the slots that have disappeared as removed, but only as many as commands have asked to remove. */
  #followSlots(view: StoreView): void {
    const { ledger } = this.#sim
    const { id = '', parked = [] } = view.serviceByName(names.service) ?? {}
    const remaining = [...view.tasksOfService(id)].filter(({ desired }) => desired !== 'remove')
    if (remaining.length > 0) this.wanted = new Set(remaining.map(({ slot }) => slot))
    const slots = new Set([...remaining, ...parked].map(({ slot }) => slot))
    for (const slot of this.#slots) {
      if (slots.has(slot) || ledger.slotsToRemove === 0) continue
      ledger.slotsToRemove--
      ledger.removedSlots.add(slot)
    }
    this.#slots = slots
  }
}

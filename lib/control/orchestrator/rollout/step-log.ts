/**
 * Watches a service's simulated tasks during a dry run, and turns their changes into the steps shown to the user: start, stop,
 * replace or move, for each slot (replica). Steps that begin together form a wave.
 */
import type { PlannedStep, ServicePlan } from '../../../model/tasks/service-plan.js'
import { isTerminal, type Task } from '../../../model/tasks/task.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { RecordChange } from '../../../protocol/store/watch/changes.js'
import { isMeantToRun, isServing } from '../task-predicates.js'

/** More steps are too many to read, and would make the plan of a large service slow. */
const stepsMax = 1_000

interface Entry {
  readonly wave: number
  from?: string
  to?: string
  isInterrupted?: boolean
}

export class StepLog {
  readonly #view: StoreView
  readonly #service: string
  /** By slot, in the order of their first change. */
  readonly #entries = new Map<number, Entry>()
  readonly #serving = new Set<number>()
  #leastRunning: number
  #wave = 1
  #hasWaveBegun = false
  #isCut = false

  constructor(view: StoreView, service: string) {
    this.#view = view
    this.#service = service
    for (const task of view.tasksOfService(service)) if (isServing(task)) this.#serving.add(task.slot)
    this.#leastRunning = this.#serving.size
  }

  /** True once steps were left out and all listed replacements are complete. */
  get isFull(): boolean {
    return this.#isCut && [...this.#entries.values()].every(({ from, to }) => from !== undefined && to !== undefined)
  }

  record(changes: readonly RecordChange[]): void {
    for (const change of changes) {
      if (change.kind === 'task' && change.type === 'set' && change.object.service === this.#service)
        this.#recordTask(change.was, change.object)
    }
    this.#leastRunning = Math.min(this.#leastRunning, this.#serving.size)
  }

  endRound(): void {
    if (this.#hasWaveBegun) this.#wave++
    this.#hasWaveBegun = false
  }

  summary(): Pick<ServicePlan, 'steps' | 'isCut' | 'leastRunning'> {
    const name = this.#view.service(this.#service)?.spec.name
    const steps = [...this.#entries].map(([slot, { isInterrupted, ...entry }]): PlannedStep => {
      const step = { ...entry, task: `${name}.${slot}`, slot }
      if (entry.from === undefined || entry.to === undefined)
        return { ...step, action: entry.to === undefined ? 'stop' : 'start' }
      return {
        ...step,
        action: entry.from === entry.to ? 'replace' : 'move',
        order: isInterrupted ? 'stop-first' : 'start-first',
      }
    })
    return { steps, isCut: this.#isCut, leastRunning: this.#leastRunning }
  }

  #recordTask(was: Task | undefined, task: Task): void {
    if (was === undefined || task.node === undefined) return
    const serves = [...this.#view.tasksOfSlot(task.service, task.slot)].some(isServing)
    this.#serving[serves ? 'add' : 'delete'](task.slot)
    const node = this.#view.node(task.node)?.name ?? task.node
    if (was.node === undefined) this.#extend(task.slot, { to: node })
    else if (isMeantToRun(was) && !isMeantToRun(task) && !isTerminal(task.observed))
      this.#extend(task.slot, { from: node, isInterrupted: !serves })
  }

  #extend(slot: number, part: Omit<Entry, 'wave'>): void {
    const known = this.#entries.get(slot)
    if (known !== undefined) Object.assign(known, part)
    else if (this.#entries.size === stepsMax) this.#isCut = true
    else {
      this.#entries.set(slot, { wave: this.#wave, ...part })
      this.#hasWaveBegun = true
    }
  }
}

/**
 * Checks for data loss in the pairwise tests, which run on a simulated cluster. Each slot (the stable identity of a replica) must
 * keep its data until a command asks to remove it. A volume's content is modelled as one number, which each container rewrites
 * when it starts and when it exits.
 */
import { type Container, type Data, type Engine, isRunning } from '../../drill/simulated/engine.js'
import { names } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'

interface DataOwner {
  readonly host: string
  readonly data: Data
  /** When its last container exited. */
  leftAtMs?: number
  readonly container: Container
  /** The data that this container started without. */
  readonly missed: Data | undefined
}

export class DataChecker {
  readonly #sim: PairSimulation
  /** By slot, where its last container wrote. */
  readonly #owners = new Map<number, DataOwner>()
  /** The contents that restores have requested, and on which no container has started yet. */
  readonly restored = new Set<number>()
  /**
   * Restored contents that may appear once more. While a service is scaled to zero, its volume equals its snapshot, so a task may
   * start on that content both before and after the restore.
   */
  readonly #mayReturn = new Set<number>()

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  /** Checks that a starting container has its slot's latest data, and is the only writer. */
  mounted({ host, containers }: Engine, container: Container, data: Data): void {
    const { checker, ledger, time } = this.#sim
    const { slot, source, exit } = container
    this.check()
    const owner = this.#owners.get(slot)
    if (this.restored.delete(data.content)) this.#mayReturn.add(data.content)
    // True if the container starts on something other than its slot's last write, and no restore explains that.
    const isOther = owner !== undefined && lastWriteOf(owner.data) !== data.content && !this.#mayReturn.delete(data.content)
    if (isOther && !this.#undoesFailover(owner, data))
      checker.finds({
        promise: 'data',
        kind: 'left-behind',
        slot,
        hosts: [owner.host, ...this.#movedTo(owner)],
        sinceMs: owner.leftAtMs ?? time.nowMs,
        text: `slot ${slot} starts on ${host} without its data, which is on ${owner.host}`,
      })
    if ([...containers].some((other) => other.source === source && isRunning(other)))
      checker.finds({ promise: 'data', text: `two containers write the data of slot ${slot}` })
    const next: DataOwner = { host, data, container, missed: isOther ? owner.data : undefined }
    void exit.promise.then(() => (next.leftAtMs = time.nowMs))
    this.#owners.set(slot, next)
    // The slot is in use again, so an earlier scale-down no longer excuses the loss of its data.
    if (this.#sim.records.keeps(slot)) ledger.removedSlots.delete(slot)
  }

  /** The hosts with the data of the slots that should run. */
  hosts(): readonly string[] {
    return [...this.#owners].filter(([slot]) => this.#sim.records.wanted.has(slot)).map(([, { host }]) => host)
  }

  /** Checks that the latest data of each slot still exists on some host. */
  check(): void {
    const contents = this.#sim.hosts.flatMap(({ engine }) => [...engine.data.values()].map(({ content }) => content))
    for (const [slot, { data }] of this.#owners) {
      if (contents.includes(lastWriteOf(data))) continue
      this.#owners.delete(slot)
      this.#sim.checker.finds({ promise: 'data', kind: 'deleted', slot, text: `the data of slot ${slot} is deleted` })
    }
  }

  /** True if the slot returns to its data from a failover that started without it, and never got healthy. */
  #undoesFailover({ container, missed }: DataOwner, data: Data): boolean {
    // `healed` lists every container that has become healthy.
    return missed !== undefined && lastWriteOf(missed) === data.content && !this.#sim.healed.includes(container)
  }

  /**
   * The hosts to which a move has copied all of the data. If such a host fails, the cluster cannot know whether a task has
   * written there.
   */
  #movedTo({ data, leftAtMs }: DataOwner): readonly string[] {
    const { hosts, records } = this.#sim
    const moving = leftAtMs === undefined ? [] : records.hostsOf(names.volume, leftAtMs)
    const hasData = (engine: Engine): boolean => [...engine.data.values()].some(({ content }) => content === lastWriteOf(data))
    return hosts.filter(({ name, engine }) => moving.includes(name) && hasData(engine)).map(({ name }) => name)
  }
}

function lastWriteOf({ written, content }: Data): number {
  return written ?? content
}

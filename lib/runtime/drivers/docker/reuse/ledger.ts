/**
 * A node's in-memory bookkeeping of retained containers. In Compose mode, a container is kept when its task ends, and a later
 * task with the same service, slot (replica number) and key (a digest of the container's settings) claims it and starts it again.
 * The leader assigns the keys, and sends a retention list of what to keep for each service. No I/O.
 */

import { type SetAsideContainer, setAsideReportedMax } from '../../../../model/nodes/set-aside.js'
import type { ContainerRetention, RetentionUpdate } from '../../../../model/stacks/container-reuse.js'
import type { Assigned } from '../../driver.js'
import type { ContainerRecord, RetainedNetwork } from './records.js'
import { canReuseContainer, decideRemoval, keyedTaskOf } from './rules.js'

type TaskRef = Pick<Assigned, 'id' | 'service' | 'isHeld'>

/** How long a container is reported after it has vanished, or was started outside skein. */
export const reportedMs = 86_400_000

export class ContainerLedger {
  readonly #node: string
  /** By name, oldest first. */
  readonly #records = new Map<string, ContainerRecord>()
  /** The containers that a task has claimed, by name. Each promise resolves when the claim is released. */
  readonly #claims = new Map<string, PromiseWithResolvers<void>>()
  readonly #retentions = new Map<string, ContainerRetention>()
  #hasList = false

  constructor(node: string) {
    this.#node = node
  }

  get all(): readonly ContainerRecord[] {
    return [...this.#records.values()]
  }

  get(name: string | undefined): ContainerRecord | undefined {
    return this.#records.get(name ?? '')
  }

  put(record: ContainerRecord): void {
    this.#records.set(record.name, record)
  }

  change(name: string, fields: Partial<ContainerRecord>): void {
    const record = this.get(name)
    if (record !== undefined) this.put({ ...record, ...fields })
  }

  delete(name: string): void {
    this.#records.delete(name)
  }

  claim(name: string): void {
    this.#claims.set(name, Promise.withResolvers<void>())
    this.change(name, { idle: undefined })
  }

  /** Records the last start of an unclaimed container that has stopped. */
  markIdle(name: string, startedAt: string, nowMs: number): void {
    const { idle = { startedAt } } = this.get(name) ?? {}
    const noticedAtMs = idle.startedAt === startedAt ? idle.noticedAtMs : nowMs
    const isReported = noticedAtMs !== undefined && nowMs - noticedAtMs <= reportedMs
    this.change(name, { idle: { startedAt, ...(isReported && { noticedAtMs }) } })
  }

  release(name: string): void {
    this.#claims.get(name)?.resolve()
    this.#claims.delete(name)
  }

  /** Resolves when the container's claim is released. Undefined if it is not claimed. */
  released(name: string): Promise<void> | undefined {
    return this.#claims.get(name)?.promise
  }

  claimedBy(task: string): ContainerRecord | undefined {
    return this.all.find((record) => record.task === task && this.#claims.has(record.name))
  }

  retentionOf(service: string): ContainerRetention | undefined {
    return this.#retentions.get(service)
  }

  /** The fields that the leader gives to the record of a task's container. Undefined if the task has no key. */
  keyOf({ id, service }: TaskRef): Required<Pick<ContainerRecord, 'slot' | 'key' | 'taskAtMs'>> | undefined {
    const found = keyedTaskOf(this.retentionOf(service), id)
    return found && { slot: found.slot, key: found.key, taskAtMs: found.createdAtMs }
  }

  /**
   * The container that the task would reuse. A task that starts while its predecessor keeps running gets none. That does not
   * apply with `isHeld`, which means that the task waits for its predecessor to stop.
   */
  candidateFor(task: TaskRef): ContainerRecord | undefined {
    const key = this.keyOf(task)
    if (key === undefined) return undefined
    const keepsRunning = (record: ContainerRecord): boolean =>
      this.#claims.has(record.name) && keyedTaskOf(this.retentionOf(task.service), record.task)?.isMeantToRun === true
    const matches = this.all.filter((record) => canReuseContainer(record, { service: task.service, ...key }))
    return !task.isHeld && matches.some(keepsRunning) ? undefined : matches[0]
  }

  /** Applies the leader's retention list, and returns whether that changed a record. */
  apply({ set, drop }: RetentionUpdate, type: 'complete' | 'incremental', nowMs: number): boolean {
    if (type === 'complete') this.#retentions.clear()
    const known = new Set(this.#retentions.keys())
    for (const service of drop) this.#retentions.delete(service)
    for (const retention of set) this.#retentions.set(retention.service, retention)
    this.#hasList = true
    const before = this.all
    // A container may have started before the leader sent its key. Fill those keys in.
    for (const { name, service, task, key } of before) {
      const arrived = key === undefined ? this.keyOf({ id: task, service }) : undefined
      if (arrived !== undefined) this.change(name, arrived)
    }
    for (const record of this.all.filter(({ isDiscarded }) => !isDiscarded)) {
      const { name, service } = record
      const listing = { retention: this.retentionOf(service), isDropped: drop.includes(service), isFirst: !known.has(service) }
      // `unknown` means that the leader may never have known the container, as after a restore from a backup, so its files are
      // kept.
      const decision = decideRemoval(record, listing, this.#node)
      if (decision === 'remove') this.change(name, { isDiscarded: true })
      if (decision === 'unknown') this.change(name, { setAside: { reason: 'unknown', atMs: nowMs } })
    }
    return before.some((record) => record !== this.get(record.name))
  }

  /**
   * Whether the container is to be removed once no task claims it. After a start-first restart, the one that still runs is kept.
   */
  isUnwanted(record: ContainerRecord): boolean {
    if (record.isDiscarded) return true
    if (record.key === undefined) return this.#hasList
    const isSuccessor = (other: ContainerRecord): boolean =>
      other.name !== record.name && this.#claims.has(other.name) && canReuseContainer(other, record)
    return record.setAside === undefined && this.all.some(isSuccessor)
  }

  /** The networks that reusable containers still need, by cluster network id. */
  networks(): ReadonlyMap<string, RetainedNetwork> {
    // A record matches itself if it has a key, and is neither discarded nor set aside.
    const wanted = this.all.filter((record) => canReuseContainer(record, record))
    return new Map(wanted.flatMap(({ networks = {} }) => Object.entries(networks)))
  }

  /** Whether a container on this cluster network finds its neighbours only by their network aliases. */
  needsAliases(network: string): boolean {
    return this.all.some(({ networks, isDiscarded, setAside }) => networks?.[network]?.needsAliases && !isDiscarded && !setAside)
  }

  /** The newest containers to report: those that are never reused but not removed either, and those started outside skein. */
  setAside(): readonly SetAsideContainer[] {
    return this.all
      .flatMap(({ name, service, setAside, idle, isDiscarded }) => {
        const reason = setAside?.reason ?? (idle?.noticedAtMs === undefined ? undefined : 'started')
        return reason && !isDiscarded ? { name, service, reason } : []
      })
      .slice(-setAsideReportedMax)
  }
}

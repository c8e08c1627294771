/**
 * The gossip table of one network's endpoints (the addresses of running tasks). Every node of the network holds every row, so one
 * row per task would cost tasks × nodes. Tasks without ports differ only in their ids. Beyond a node's first few ("singles"),
 * they therefore share rows ("bundles"), which a reader expands only when it asks for endpoints.
 */
import type { Clock } from '../../base/clock.js'
import { parseTaskId, type Task } from '../../model/tasks/task.js'
import type { Gossip, GossipTable, TableRow } from '../../overlay/gossip/index.js'
import {
  type BundleRow,
  bundleTable,
  bundleTasksMax,
  type EndpointRow,
  endpointTable,
  readBundleRow,
  readEndpointRow,
  runsOf,
  taskIdsOf,
} from '../../protocol/contract/peers/endpoint-rows.js'

/** How many of a node's tasks without ports get rows of their own. */
export const singlesMax = 16
/** Changes within this time rewrite a shared row once. It grows with the node's tasks, because every node receives each write. */
const writeDelay = { leastMs: 20, perTaskMs: 2, mostMs: 2_000 }
/** The approximate maximum number of endpoints that a reader expands from one node's bundles. */
const bundledMax = 200_000

interface Bundle {
  readonly key: string
  /** Tasks of one kind have the same service and the same row. */
  readonly kind: string
  readonly service: string
  readonly row: EndpointRow
  /** By task id. */
  readonly tasks: Map<string, Pick<Task, 'slot' | 'generation'>>
}

export class EndpointTable {
  readonly #singles: GossipTable<EndpointRow>
  readonly #bundles: GossipTable<BundleRow>
  readonly #clock: Clock
  /** This node's tasks without ports: those with a row of their own, and those in a bundle. */
  readonly #ownSingles = new Set<string>()
  readonly #ownBundles = new Map<string, Bundle>()
  /** The newest bundle of each kind. */
  readonly #filling = new Map<string, Bundle>()
  readonly #unwritten = new Set<Bundle>()
  /** The bundled endpoints by owner and task. Built on demand. */
  #index: Map<string, EndpointRow> | undefined
  #keys = 0
  #cancelWrite: (() => void) | undefined

  /** @param changed Names the task if only one is affected. */
  constructor(gossip: Gossip, scope: string, clock: Clock, changed: (row: { owner: string; task: string } | undefined) => void) {
    this.#clock = clock
    this.#singles = gossip.table(scope, endpointTable, readEndpointRow)
    this.#bundles = gossip.table(scope, bundleTable, readBundleRow)
    this.#singles.observe(({ owner, key }) => changed({ owner, task: key }))
    this.#bundles.observe(() => {
      this.#index = undefined
      changed(undefined)
    })
  }

  set(task: string, row: EndpointRow): void {
    const isSingle = !this.#ownBundles.has(task) && (this.#ownSingles.has(task) || this.#ownSingles.size < singlesMax)
    const id = row.ports.length > 0 || isSingle ? undefined : parseTaskId(task)
    if (id === undefined) {
      if (row.ports.length === 0) this.#ownSingles.add(task)
      this.#singles.set(task, row)
      return
    }
    const kind = `${id.service} ${row.host} ${row.state} ${row.isFailing}`
    if (this.#ownBundles.get(task)?.kind === kind) return
    this.#unbundle(task)
    let bundle = this.#filling.get(kind)
    if (bundle === undefined || bundle.tasks.size >= bundleTasksMax) {
      bundle = { key: String(this.#keys++), kind, service: id.service, row, tasks: new Map() }
      this.#filling.set(kind, bundle)
    }
    bundle.tasks.set(task, id)
    this.#ownBundles.set(task, bundle)
    this.#writeSoon(bundle)
  }

  delete(task: string): void {
    this.#unbundle(task)
    this.#ownSingles.delete(task)
    this.#singles.delete(task)
  }

  /** @param withPorts The caller has no use for endpoints without ports. */
  get(owner: string, task: string, withPorts = false): EndpointRow | undefined {
    const single = this.#singles.get(owner, task)
    if (single !== undefined || withPorts) return single
    this.#index ??= new Map(Array.from(this.#bundled(), (row) => [`${row.owner} ${row.key}`, row.value]))
    return this.#index.get(`${owner} ${task}`)
  }

  *rows(withPorts = false): Generator<TableRow<EndpointRow>, void> {
    yield* this.#singles.rows()
    if (!withPorts) yield* this.#bundled()
  }

  stop(): void {
    this.#cancelWrite?.()
    this.#cancelWrite = () => {}
  }

  *#bundled(): Generator<TableRow<EndpointRow>, void> {
    const counts = new Map<string, number>()
    for (const { owner, value } of this.#bundles.rows()) {
      const before = counts.get(owner) ?? 0
      const ids = before < bundledMax ? [...taskIdsOf(value)] : []
      counts.set(owner, before + ids.length)
      for (const key of ids) yield { owner, key, value: value.row }
    }
  }

  #unbundle(task: string): void {
    const bundle = this.#ownBundles.get(task)
    if (bundle === undefined) return
    this.#ownBundles.delete(task)
    bundle.tasks.delete(task)
    if (bundle.tasks.size === 0 && this.#filling.get(bundle.kind) === bundle) this.#filling.delete(bundle.kind)
    this.#writeSoon(bundle)
  }

  #writeSoon(bundle: Bundle): void {
    this.#unwritten.add(bundle)
    const afterMs = Math.min(writeDelay.mostMs, writeDelay.leastMs + writeDelay.perTaskMs * this.#ownBundles.size)
    this.#cancelWrite ??= this.#clock.after(afterMs, () => {
      this.#cancelWrite = undefined
      for (const { key, service, row, tasks } of this.#unwritten) {
        if (tasks.size === 0) this.#bundles.delete(key)
        else this.#bundles.set(key, { service, row, runs: runsOf(tasks.values()) })
      }
      this.#unwritten.clear()
    })
  }
}

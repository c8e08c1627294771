/**
 * Runs on the leader, and polls each node for the sizes of its volumes, which quotas need, and for the snapshots ("copies") that
 * it still has. A "hold" keeps a service's tasks from starting on a node, because it has exceeded its quota or was filling the
 * disk.
 */
import { messageOf } from '../../../base/errors.js'
import {
  type ControllerDeps,
  type ControllerLoop,
  type ControllerRound,
  controllerLoop,
  type NextRound,
} from '../../../control/manager/controllers/controller.js'
import { isOrdinary } from '../../../control/manager/controllers/health.js'
import type { NodeEngines } from '../../../control/manager/engines/engines.js'
import { sourceOf } from '../../../model/data/volume.js'
import type { Node } from '../../../model/nodes/node.js'
import { hasReason } from '../../../model/tasks/task-status.js'
import type { Op } from '../../../protocol/store/command.js'
import { lineageOf } from '../../../protocol/store/resources/disk/queries.js'
import { isRetainedSnapshot, nodeOfCopy } from '../../../protocol/store/resources/transfer/queries.js'
import type { Store } from '../../../protocol/store/store.js'
import type { RecordChange } from '../../../protocol/store/watch/changes.js'
import { explainOps } from '../transfers/admit.js'
import { engineCallTimeoutMs } from '../transfers/passes.js'
import { foundOps, missingCopies, missingMetadata, orphanedMetadata, outdatedMetadata } from './copies.js'
import { writeHoldReason } from './holds.js'
import { bindingsByNode, measuredOps } from './sizes.js'

interface DiskDeps extends ControllerDeps {
  readonly store: Store
  readonly engines: NodeEngines
}

/**
 * The measuring interval. A task can exceed its quota by what it writes in this time, but a shorter one costs more Raft entries.
 */
const roundMs = 5_000
/** The interval for checking snapshots, and for measuring a node that has no known data. */
const slowRoundMs = 30_000
/** Changes within this time share one round. */
const gatherMs = 50
/** The most rediscovered snapshots to record at once. The rest follow in the next round. */
const foundAtOnceMax = 100

/** Keeps the recorded sizes and the list of copies in step with the engines. A node that does not respond changes nothing. */
export class DiskController {
  readonly loop: ControllerLoop
  readonly #deps: DiskDeps
  /** For each kind of check ("chore") and node: when it last began, and a fingerprint of the records that it depended on. */
  readonly #visits = new Map<string, { readonly atMs: number; readonly state: string }>()

  constructor(deps: DiskDeps) {
    this.#deps = deps
    this.loop = controllerLoop(deps, {
      name: 'disks',
      wakeOn: (change) => this.#notice(change),
      subscribe: (wake) => [deps.store.onWrite(['spare', 'namespace', 'disk'], wake)],
      gatherMs,
      round: (round) => this.#round(round),
    })
  }

  /** Whether the change should start a round. A task that has filled its disk also makes its node's measurement due at once. */
  #notice(change: RecordChange): boolean {
    const hasFilled = change.kind === 'task' && change.type === 'set' && hasReason(change.object, 'filled-disk')
    if (hasFilled) this.#visits.delete(`sizes ${change.object.node}`)
    return hasFilled || change.kind === 'node' || change.kind === 'cluster'
  }

  #round({ view }: ControllerRound): NextRound {
    // A binding is the cluster's record of which node has a volume's or directory's data.
    const bindings = bindingsByNode(view)
    const copies = new Map<string | undefined, string>()
    for (const copy of view.dataCopies()) {
      const node = nodeOfCopy(view, copy)?.id
      copies.set(node, `${copies.get(node) ?? view.namespaceCount()} ${copy.id} ${copy.expiresAtMs} ${copy.isPinned}`)
    }
    for (const node of this.#deps.engines.nodes()) {
      const { id, stateAtMs } = node
      const names = bindings.get(id) ?? []
      this.#runIfDue(`copies ${id}`, `${stateAtMs} ${copies.get(id)}`, slowRoundMs, () => this.#compareCopies(node))
      const everyMs = names.length > 0 || view.disk(id) !== undefined ? roundMs : slowRoundMs
      this.#runIfDue(`sizes ${id}`, `${stateAtMs} ${names.length} ${view.disk(id)?.holds.length ?? 0}`, everyMs, () =>
        this.#measure(id, names),
      )
    }
    for (const { node } of view.disks())
      if (view.node(node) === undefined)
        this.#runIfDue(`sizes ${node}`, '', roundMs, () => {
          const gone = view.disk(node)?.sizes.map(({ name }) => name) ?? []
          return this.loop.submit([{ op: 'disk.measured', node, changed: [], gone, holds: [] }])
        })
    for (const [key, { atMs }] of this.#visits) if (this.#deps.clock.now() - atMs > slowRoundMs) this.#visits.delete(key)
    return { againMs: roundMs + gatherMs }
  }

  /** Begins the chore if it is due or `state` has changed. A slow node holds up no other. */
  #runIfDue(key: string, state: string, everyMs: number, chore: () => Promise<void>): void {
    const { clock, logger } = this.#deps
    const last = this.#visits.get(key)
    if (last?.state === state && clock.now() - last.atMs < everyMs) return
    const failed = (error: unknown): void => {
      if (!isOrdinary(error)) {
        // A round that skipped the chore would count as a success.
        this.#visits.delete(key)
        throw error
      }
      logger.debug({ chore: key, error: messageOf(error) }, "a node's disk could not be checked")
      // Retry the first check after a change soon, instead of after the slow interval.
      if (last?.state !== state) this.#visits.set(key, { atMs: clock.now() - everyMs + roundMs, state })
    }
    this.loop.spawn(key, () => {
      this.#visits.set(key, { atMs: clock.now(), state })
      return chore().catch(failed)
    })
  }

  /**
   * Forgets the snapshots that the node has lost, and records those that only the node knows. Each snapshot has a companion
   * volume with its metadata, which is created, rewritten or deleted here as needed.
   */
  async #compareCopies(record: Node): Promise<void> {
    const { store, engines } = this.#deps
    const { signal } = this.loop
    const { id: node } = record
    const before = [...store.view().dataCopies()]
    const inventory = { node, before, volumes: await engines.call(node, 'listVolumes', {}, engineCallTimeoutMs, signal) }
    const gone = missingCopies(store.view(), inventory)
    const forgotten = gone.map(({ id }): Op => ({ op: 'spare.forget', id }))
    await this.loop.submit([...forgotten, ...foundOps(store.view(), inventory, foundAtOnceMax)])
    const snapshots = gone.filter(isRetainedSnapshot).map(({ id }) => id)
    if (snapshots.length > 0)
      this.#deps.logger.warn(
        { node: record.name, snapshots },
        'volume snapshots were deleted outside skein, as by docker volume prune; take new ones with skein volume snapshot create',
      )
    const outdated = outdatedMetadata(store.view(), inventory)
    for (const name of outdated) await engines.call(node, 'removeVolume', { name }, engineCallTimeoutMs, signal)
    const volumes = inventory.volumes.filter(({ name }) => !outdated.includes(name))
    for (const metadata of missingMetadata(store.view(), { ...inventory, volumes }))
      await engines.call(node, 'noteCopy', metadata, engineCallTimeoutMs, signal)
    for (const name of orphanedMetadata(store.view(), inventory))
      await engines.call(node, 'removeVolume', { name }, engineCallTimeoutMs, signal)
  }

  async #measure(node: string, bindings: readonly string[]): Promise<void> {
    const { store, engines } = this.#deps
    const isAwaited = [...store.view().disks()].some(({ holds }) => holds.length > 0)
    const question = { sources: bindings.map(sourceOf), clusters: lineageOf(store.view()), isAwaited }
    const report = await engines.call(node, 'measureData', question, engineCallTimeoutMs, this.loop.signal)
    await this.loop.submit(measuredOps(store.view(), node, bindings, report, store.time.now()))
    // The node itself keeps the tasks of a service that was filling its disk from starting, but cannot report why. Record the
    // reason for it.
    const waiting = report.fillers.length === 0 ? [] : [...store.view().tasksOfNode(node)]
    await this.loop.submit(
      waiting.flatMap((task) => {
        const reason = task.observed === 'preparing' ? writeHoldReason(store.view(), task, 'disk') : undefined
        return reason === undefined ? [] : explainOps(store.view(), task, reason)
      }),
    )
  }
}

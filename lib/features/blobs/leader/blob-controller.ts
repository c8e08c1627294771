/**
 * The leader's reconciliation loop for blobs (image layers and uploaded files). A holder is a node that stores a replica, and a
 * taker is a node that could store another. A sweep compares a node's files with the cluster state, corrects the state, and
 * deletes unneeded files.
 */
import { whenAborted } from '../../../base/async/abort.js'
import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { isOneOf, isSkeinError, messageOf } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { type ControllerLoop, type ControllerRound, controllerLoop } from '../../../control/manager/controllers/controller.js'
import { type StoredBlob, shortDigest } from '../../../model/data/blob.js'
import type { Node } from '../../../model/nodes/node.js'
import { blobStoreOf } from '../../../protocol/contract/peers/blob-store.js'
import type { Op } from '../../../protocol/store/command.js'
import { sealedSizeOf } from '../pieces.js'
import { type BlobDeps, rethrowWithNodeName } from './deps.js'
import { type BlobPlan, blobStoresOf, compareStore, holdOp, liveHolders, planBlobs } from './placement.js'
import { BlobUploads } from './uploads.js'

/** Changes to services and nodes are batched for this long. A new blob is replicated at once. */
const gatherMs = 500
/** The pause before a node that failed is asked again. A full disk stays full for longer. */
const retryMs = { other: 2_000, disk: 60_000 }
/** At this interval every node lists its blob store, which finds copies that were deleted by hand. */
const sweepEveryMs = 600_000
const copiesAtOnceMax = 4
const sweepsAtOnceMax = 8
const opsPerCommandMax = 1_000

/** Keeps two copies of every blob that is needed, and removes the rest. */
export class BlobController {
  readonly loop: ControllerLoop
  readonly uploads: BlobUploads
  readonly #deps: BlobDeps
  /** The files that are being copied, and those that are being verified. */
  readonly #copying = new Set<string>()
  readonly #verifying = new Set<string>()
  /** By file and node, why the last copy failed. */
  readonly #failures = new Map<string, Map<string, { readonly error: unknown; readonly untilMs: number }>>()
  /**
   * The nodes that have been swept. The value identifies the node's state, process and sweep interval, so a change in any of them
   * causes a new sweep.
   */
  readonly #swept = new Map<string, string>()
  readonly #sweeping = new Set<string>()
  readonly #limit = limitConcurrency(sweepsAtOnceMax)
  #changed = Promise.withResolvers<void>()
  /** False until the first blob appears. Until then no node is asked anything. */
  #isActive: boolean
  /** The blob records as of the last round. */
  #blobs: readonly StoredBlob[] = []
  /**
   * The files whose records this leader has seen removed. While blobs are missing after a restore from a backup, a sweep deletes
   * only these. Only tracked while some blobs are marked as restored.
   */
  readonly #collected = new Set<string>()

  constructor(deps: BlobDeps) {
    this.#deps = deps
    this.#isActive = deps.store.view().blobCount() > 0
    this.loop = controllerLoop(deps, {
      name: 'blobs',
      subscribe: (wake) => [
        deps.store.onWrite(['blob'], () => {
          this.#isActive = true
          wake()
        }),
        deps.store.onWrite(['node', 'service', 'spec', 'imageTag'], () => this.#isActive && wake(gatherMs)),
      ],
      gatherMs: 0,
      retryMs: retryMs.other,
      round: (round) => (this.#isActive ? this.#round(round) : undefined),
    })
    this.uploads = new BlobUploads(deps, this.loop.signal)
    whenAborted(this.loop.signal, () => this.#changed.resolve())
  }

  /** Resolves after the next round, which follows every change. */
  get changed(): Promise<void> {
    return this.#changed.promise
  }

  get isCopying(): boolean {
    return this.#copying.size > 0
  }

  failureOf({ file = '' }: StoredBlob, node: string): unknown {
    return this.#failures.get(file)?.get(node)?.error
  }

  /**
   * Forgets a blob's failed copy attempts, so that they are retried at once. A user who repeats a deploy may have freed disk
   * space.
   */
  forgive({ file = '' }: StoredBlob): void {
    if (this.#failures.delete(file)) this.loop.wake()
  }

  /** Has the holders verify their copies. A damaged copy is removed, and replaced from the other. */
  verifyCopies(blob: StoredBlob): void {
    const { callBlobStore, store } = this.#deps
    const { file } = blob
    if (file === undefined || this.#verifying.has(file)) return
    this.#verifying.add(file)
    this.#run(async () => {
      const holders = liveHolders(store.view(), blob)
      // The sweep finds what is missing, also on a node that could not verify.
      await Promise.allSettled(holders.map(({ id }) => callBlobStore(id, { type: 'verify', file }, this.loop.signal)))
      this.#verifying.delete(file)
      for (const { id } of holders) this.#swept.delete(id)
    })
  }

  #round({ view }: ControllerRound): void {
    const nowMs = this.#deps.store.time.now()
    this.#recordGone()
    // `ops` drop surplus replicas and unused blobs. `wanting` lists the blobs that need another replica. `dueAtMs` is when the
    // next reservation expires; a reservation keeps an unused blob for a limited time.
    const { ops, wanting, dueAtMs } = planBlobs(view, nowMs)
    if (ops.length > 0) this.#run(() => this.#submitPlan(ops), 'plan')
    this.#startCopies(wanting)
    for (const node of blobStoresOf(view)) if (node.state === 'ready') this.#startSweep(node)
    this.uploads.prune()
    if (view.blobCount() > 0) this.loop.wake(Math.min(sweepEveryMs, Math.max(gatherMs, dueAtMs - nowMs)))
    this.#changed.resolve()
    this.#changed = Promise.withResolvers<void>()
  }

  /**
   * Notes the blob records that have disappeared since the last round: garbage-collected, evicted by others, or deleted with
   * their namespace.
   */
  #recordGone(): void {
    const view = this.#deps.store.view()
    const gone = this.#blobs.filter(({ id, digest, namespace }) => view.blob(digest, namespace)?.id !== id)
    this.#blobs = [...view.blobs()]
    if (gone.length > 0) this.#swept.clear()
    if (!this.#blobs.some(({ isRestored }) => isRestored)) this.#collected.clear()
    else for (const { id, file } of gone) this.#collected.add(file ?? `${id}.part`)
  }

  /** Runs work in the background, then triggers a round, which finds whatever is left to do. */
  #run(work: () => Promise<void>, key: unknown = work): void {
    this.loop.spawn(key, () => work().then(() => this.loop.wake()))
  }

  async #submitPlan(ops: readonly Op[]): Promise<void> {
    await this.#submit(ops)
    for (const op of ops) if (op.op === 'blob.hold') this.#swept.delete(op.node)
    // A reservation may have begun and ended between two rounds.
    if (ops.some(({ op }) => op === 'blobs.collect')) this.#swept.clear()
  }

  async #submit(ops: readonly Op[]): Promise<void> {
    for (let at = 0; at < ops.length; at += opsPerCommandMax) await this.loop.submit(ops.slice(at, at + opsPerCommandMax))
  }

  #startCopies(wanting: BlobPlan['wanting']): void {
    const nowMs = this.#deps.clock.now()
    const files = new Set(wanting.map(({ blob }) => blob.file))
    for (const file of this.#failures.keys()) if (!files.has(file)) this.#failures.delete(file)
    for (const { blob, takers } of wanting) {
      const { file = '' } = blob
      if (this.#copying.size >= copiesAtOnceMax) return
      if (this.#copying.has(file) || this.#verifying.has(file)) continue
      const waitMs = ({ id }: Node): number => (this.#failures.get(file)?.get(id)?.untilMs ?? 0) - nowMs
      const ready = takers.filter(({ state }) => state === 'ready')
      const taker = ready.find((node) => waitMs(node) <= 0)
      if (taker !== undefined) this.#run(() => this.#copy(blob, file, taker))
      else for (const node of ready) this.loop.wake(waitMs(node))
    }
  }

  async #copy(blob: StoredBlob, file: string, { id }: Node): Promise<void> {
    const { store, callBlobStore, clock, logger } = this.#deps
    const { signal } = this.loop
    this.#copying.add(file)
    try {
      const from = liveHolders(store.view(), blob).map(blobStoreOf)
      await callBlobStore(id, { type: 'copy', file, sizeBytes: sealedSizeOf(blob.sizeBytes), from }, signal).catch(
        rethrowWithNodeName(store.view(), id),
      )
      // Record the node as a holder.
      await this.#submit([holdOp(blob, id, true)])
    } catch (error) {
      if (signal.aborted) return
      const failures = this.#failures.get(file) ?? new Map()
      if (!failures.has(id)) logger.warn({ blob: shortDigest(blob.digest), error: messageOf(error) }, 'a blob was not copied')
      const untilMs = clock.now() + retryMs[isSkeinError(error, 'ERR_SKEIN_STORAGE') ? 'disk' : 'other']
      this.#failures.set(file, failures.set(id, { error, untilMs }))
      if (isOneOf(error, ['ERR_SKEIN_CORRUPT', 'ERR_SKEIN_NOT_FOUND'])) this.verifyCopies(blob)
    } finally {
      this.#copying.delete(file)
    }
  }

  #startSweep({ id, stateAtMs, description }: Node): void {
    const sweepKey = `${stateAtMs} ${description?.pid} ${Math.floor(this.#deps.clock.now() / sweepEveryMs)}`
    if (this.#sweeping.has(id) || this.#swept.get(id) === sweepKey) return
    this.#sweeping.add(id)
    this.#swept.set(id, sweepKey)
    const sweep = async (): Promise<void> => {
      try {
        await this.#limit(() => this.#sweep(id))
      } catch {
        // The node is asked again after a pause, so that other rounds do not ask it in a tight loop.
        await pause(this.#deps.clock, retryMs.other, this.loop.signal)
        this.#swept.delete(id)
      }
      this.#sweeping.delete(id)
    }
    this.#run(sweep)
  }

  async #sweep(node: string): Promise<void> {
    const { store, callBlobStore, confirm } = this.#deps
    const { signal } = this.loop
    const stored = [...store.view().blobs()].filter(({ holders }) => holders.includes(node))
    const before = new Set(stored.flatMap(({ file }) => file ?? []))
    const listed = new Set(await callBlobStore(node, { type: 'list' }, signal))
    if (listed.size === 0 && before.size === 0) return
    // A deposed leader does not know the blobs of its successor, and would take them for garbage.
    await confirm()
    const busy = new Set([...this.uploads.finishing, ...this.#copying])
    const { ops, garbage } = compareStore(store.view(), node, { listed, before, busy }, this.#collected)
    await this.#submit(ops)
    if (garbage.length === 0) return
    await callBlobStore(node, { type: 'remove', names: garbage }, signal)
    // A copy to this node may have counted on a file that was just removed.
    this.#swept.delete(node)
  }
}

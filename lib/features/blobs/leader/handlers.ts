/**
 * The leader's RPC handlers for blobs (image layers and uploaded files). A client reserves blobs, writes the missing ones, and
 * awaits their replication; nodes then locate them. A blob's key leaves the managers only for a node that has a task with that
 * blob.
 */

import { isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { makeId } from '../../../base/ids.js'
import { settlesWithin } from '../../../base/pause.js'
import { systemRandom } from '../../../base/system.js'
import { formatMemory } from '../../../base/text/size-text.js'
import { sumBy } from '../../../base/values/sum.js'
import type { ControlDeps } from '../../../control/manager/api/deps.js'
import type { CallContext, Handlers } from '../../../control/manager/api/handlers.js'
import { type CommandWriter, withoutDeployFence } from '../../../control/manager/api/writer.js'
import { slotsComingTo } from '../../../control/orchestrator/volumes/targets.js'
import { blobBytesMax, blobReservedMs, blobsOfTask, type StoredBlob } from '../../../model/data/blob.js'
import { isTerminal, taskId } from '../../../model/tasks/task.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { MethodParams, MethodResult } from '../../../protocol/contract/control.js'
import type { blobMethods } from '../../../protocol/contract/data/blobs.js'
import { makeSealKey } from '../../../protocol/security/index.js'
import type { Op } from '../../../protocol/store/command.js'
import { missingBlob } from '../../../protocol/store/resources/blob/ops.js'
import { withLayers } from '../../../protocol/store/resources/blob/queries.js'
import { sealedSizeOf } from '../pieces.js'
import type { BlobController } from './blob-controller.js'
import { type BlobDeps, blobLocationFor, rethrowWithNodeName } from './deps.js'
import { blobStoresOf, isDurable, liveHolders, reportBlobs, takersOf } from './placement.js'

export interface BlobHandlerDeps extends ControlDeps, Pick<BlobDeps, 'callBlobStore' | 'bulk'> {
  /** @throws {SkeinError} ERR_SKEIN_NOT_LEADER */
  blobController(): BlobController
}

/** How long `blobs.await` waits. This is well below the deadline of its call. */
const awaitMs = 2_000
/** The most nodes that are asked for space. */
const requestsMax = 8

export function blobHandlers(deps: BlobHandlerDeps, { submit }: CommandWriter): Handlers<keyof typeof blobMethods> {
  const { store, clock } = deps
  const isStored = (blob: StoredBlob | undefined): boolean => blob !== undefined && liveHolders(store.view(), blob).length > 0
  return {
    'blobs.missing': async ({ digests }, { namespace }) =>
      digests.filter((each) => !isStored(store.view().blob(each, namespace))),
    'blobs.check': async () => reportBlobs(store.view()),
    // Creates or renews the blobs' records, which protects them from garbage collection for an hour. Returns the digests that
    // must be uploaded.
    'blobs.reserve': async ({ blobs }, context) => {
      const { namespace } = context
      const found = (digest: string) => store.view().blob(digest, namespace)
      const missing = blobs.filter(({ digest }) => !isStored(found(digest)))
      const opOf = ({ digest, sizeBytes }: (typeof blobs)[number], uploadAt: string | undefined): Op => {
        const id = makeId(systemRandom)
        const sealed = deps.sealSecret(id, makeSealKey())
        return { op: 'blob.reserve', ...inNamespace(namespace), digest, sizeBytes, id, sealed, ...(uploadAt && { uploadAt }) }
      }
      for (const { sizeBytes } of missing) rejectSize(sizeBytes)
      const receivers = await receiversOf(deps, missing, context)
      const isRecentlyReserved = ({ digest }: (typeof blobs)[number]): boolean =>
        !receivers.has(digest) &&
        (found(digest)?.reservedUntilMs ?? 0) > store.time.now() + 0.9 * blobReservedMs &&
        missing.length === 0
      // Existing blobs are reserved first. Otherwise the new blobs of the same image could evict them.
      const inOrder = blobs.toSorted((a, b) => Number(!found(a.digest)) - Number(!found(b.digest)))
      const ops = inOrder.filter((each) => !isRecentlyReserved(each)).map((each) => opOf(each, receivers.get(each.digest)))
      // The writes of a deploy that a later one has overtaken are rejected ("fenced"). Merely renewing reservations is exempt.
      if (ops.length > 0) await submit(ops, missing.length > 0 ? context : withoutDeployFence(context))
      for (const blob of blobs.flatMap(({ digest }) => found(digest) ?? [])) deps.blobController().forgive(blob)
      return blobs.map(({ digest }) => digest).filter((digest) => !isStored(found(digest)))
    },
    'blobs.write': ({ digest, offset, data }, { namespace }) =>
      deps.blobController().uploads.write(namespace, digest, offset, data),
    'blobs.await': async ({ digests }, { namespace }) => {
      for (const endMs = clock.now() + awaitMs; ;) {
        const response = replicationStateOf(deps, digests, namespace)
        if (response.state === 'safe' || response.state === 'lost' || clock.now() >= endMs) return response
        await settlesWithin(deps.blobController().changed, clock, endMs - clock.now())
      }
    },
    // `ref` is the node that wants the blob. With `isDoubted`, it has met a damaged or missing replica.
    'blobs.locate': async ({ ref, task: id, digest, isDoubted }) => {
      const view = store.view()
      const task =
        [...view.tasksOfNode(ref)].find((each) => !isTerminal(each.observed) && taskId(each) === id) ??
        slotsComingTo(view, ref).find((slot) => taskId({ ...slot, generation: 0 }) === id)
      const spec = task && view.spec(task.service, task.specVersion)?.task
      const blob = spec && withLayers(view, blobsOfTask(spec), spec.namespace).find((each) => each.digest === digest)
      if (blob === undefined) throw missingBlob(digest)
      if (isDoubted) deps.blobController().verifyCopies(blob)
      return blobLocationFor(view, blob, ref, deps.openSecret)
    },
  }
}

function rejectSize(size: number): void {
  if (size <= blobBytesMax) return
  const message = `one file or layer may have ${formatMemory(blobBytesMax)}, and this has ${formatMemory(size)}`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'blob', size, limit: blobBytesMax })
}

/**
 * Chooses a node with enough space for the uploads, and returns it for each digest. It prefers the node on which an upload has
 * begun, then the leader, which saves a hop.
 */
async function receiversOf(
  deps: BlobHandlerDeps,
  missing: MethodParams<'blobs.reserve'>['blobs'],
  { namespace, signal = deps.term() }: CallContext,
): Promise<ReadonlyMap<string, string>> {
  if (missing.length === 0) return new Map()
  const view = deps.store.view()
  const begun = missing.flatMap(({ digest }) => view.blob(digest, namespace) ?? []).find(({ uploadAt }) => uploadAt !== undefined)
  const ready = blobStoresOf(view).filter(({ id, state }) => state === 'ready' || id === deps.node)
  // Prefer durable nodes: those with a data directory.
  const best = ready.some(isDurable) ? ready.filter(isDurable) : ready
  const rank = (id: string): number => (id === begun?.uploadAt ? 0 : id === deps.node ? 1 : 2)
  const nodes = best.map(({ id }) => id).sort((a, b) => rank(a) - rank(b))
  const sizeBytes = sumBy(missing, (each) => sealedSizeOf(each.sizeBytes))
  const request = { type: 'room', sizeBytes, ...(begun && { part: `${begun.id}.part` }) } as const
  const rejections: unknown[] = []
  for (const node of nodes.length === 0 ? [deps.node] : nodes.slice(0, requestsMax)) {
    try {
      await deps.callBlobStore(node, request, signal).catch(rethrowWithNodeName(view, node))
      return new Map(missing.map(({ digest }) => [digest, node]))
    } catch (error) {
      rejections.push(error)
    }
  }
  throw noSpaceError('no node can take it', rejections) ?? rejections.find((each) => !isSkeinError(each, 'ERR_SKEIN_STORAGE'))
}

/** @throws {SkeinError} ERR_SKEIN_STORAGE if every node that could take a second copy has a full disk */
function replicationStateOf(deps: BlobHandlerDeps, digests: readonly string[], namespace: string): MethodResult<'blobs.await'> {
  const [view, controller] = [deps.store.view(), deps.blobController()]
  const blobStores = blobStoresOf(view)
  let why: string | undefined
  for (const blob of digests.map((digest) => view.blob(digest, namespace))) {
    if (blob === undefined || liveHolders(view, blob).length === 0) return { state: 'lost' }
    // The nodes on which a further replica would make the blob safer. Without any, there is nothing to wait for.
    const takers = takersOf(view, blob, blobStores)
    if (takers[0] === undefined) continue
    const failures = takers.map(({ id }) => controller.failureOf(blob, id))
    const full = noSpaceError('no second node can store a replica', failures)
    if (full !== undefined) throw full
    why = failures[0] === undefined ? `node ${takers[0].name} is ${takers[0].state}` : messageOf(failures[0])
  }
  return why === undefined ? { state: 'safe' } : controller.isCopying ? { state: 'copying' } : { state: 'waiting', why }
}

/** Undefined unless all rejections are about disks. */
function noSpaceError(what: string, rejections: readonly unknown[]): SkeinError | undefined {
  if (!rejections.every((each) => isSkeinError(each, 'ERR_SKEIN_STORAGE'))) return undefined
  const message = `${what} (${rejections.slice(0, 3).map(messageOf).join('; ')}); the cluster's admin can free disk space there`
  return new SkeinError('ERR_SKEIN_STORAGE', message, { file: 'blobs' })
}

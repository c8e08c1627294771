/**
 * Orders concurrent deploys of one stack, so that an earlier deploy cannot overwrite a later one. Every manager applies these
 * operations. Pure.
 *
 * A deploy's `place` is the Raft log index at which it began, and acts as a fencing token. The stack's "fence" records the
 * highest place that has written or succeeded. A deploy with a lower place is "overtaken", and its writes are rejected. The fence
 * also has the place (`writer`) and log index (`version`) of the last write, and the node capacity reserved for the successors of
 * stopped services (`room`). A release is the stored record of one deploy.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, natural, optional, string } from '../../../../base/wire/decode.js'
import { supports } from '../../../../model/capabilities.js'
import type { HandoverCapacity, StackFence } from '../../../../model/stacks/release.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import type { StoreView } from '../../view.js'
import { checkNamespace } from '../namespace/queries.js'
import { servicesOfStack } from './capture.js'
import { handoverCapacityAfter } from './handover-capacity.js'
import { prefixOf, type StackIdentity } from './rows.js'

type Deploy = StackIdentity & { readonly place: number }

const ofWrite = { stack: string, namespace: optional(string), by: string }
const ofDeploy = { ...ofWrite, place: natural }
/** A namespace keeps this many fences of stacks without a history. Each stops a deploy that was building when its stack was removed. */
const bareFencesRetained = 200

export const fenceOps = {
  /** Gives a deploy its place, which is this command's log index. Nothing is stored, so a deploy that crashes blocks no other. */
  'deploy.enter': operation({ fields: {} }, () => undefined),
  /** Makes a stack known to `stack rm` during its first build. It overtakes no other deploy. */
  'deploy.announce': operation({ fields: { stack: string, namespace: optional(string), place: natural } }, (draft, op) => {
    checkNamespace(draft.tables, op.namespace)
    rejectOvertaken(draft.tables, op)
    const fence = draft.tables.stackFence(op) ?? { ...op, place: 0, by: '', writer: 0, version: 0 }
    writeFence(draft, { ...fence, isAnnounced: true }, draft.tables.stackFence(op)?.room)
  }),
  /**
   * Precedes the operations of each write of a deploy. A write without `release` changes no spec, and overtakes nobody.
   * `handover` names a service that the write stops, and its successors.
   */
  'deploy.write': operation(
    { fields: { ...ofDeploy, release: optional(string), handover: optional(array(string)) } },
    (draft, op) => {
      rejectOvertaken(draft.tables, op)
      if (op.release === undefined) return
      if (draft.tables.releasesOf(op).at(-1)?.id !== op.release) throw supersededDeployError(draft.tables, op)
      writeFence(draft, { ...op, writer: op.place, version: draft.version }, handoverCapacityAfter(draft, op))
    },
  ),
  /** A deploy has found nothing to change at the version `since`, and has succeeded. */
  'deploy.unchanged': operation({ fields: { ...ofDeploy, since: natural } }, (draft, op) => {
    checkNamespace(draft.tables, op.namespace)
    refuseUnknownPlace(draft.tables, op)
    rejectOutdated(draft.tables, op, op.since)
    const { place = 0, writer = 0, version = 0, room } = draft.tables.stackFence(op) ?? {}
    if (place < op.place) writeFence(draft, { ...op, writer, version }, room)
  }),
  /** Precedes each write of `docker stack deploy`. */
  'stack.socket': operation({ fields: ofWrite }, (draft, op) => overtakeAll(draft, { ...op, kind: 'socket' })),
  /** Precedes each write of `stack rm`. The new version makes a later deploy compare its files again. */
  'stack.removal': operation({ fields: ofWrite }, (draft, op) => {
    const [fence, error] = [draft.tables.stackFence(op), overtakingOfRemoval(draft.tables, op)]
    if (error !== undefined) throw error
    if (fence !== undefined) writeFence(draft, { ...fence, version: draft.version })
  }),
  /** Follows the removal of one service. `docker stack rm` can only be recognised by the removal of the stack's last service. */
  'stack.shrunk': operation({ fields: ofWrite }, (draft, op) => {
    if (servicesOfStack(draft.tables, op).length === 0) overtakeAll(draft, { ...op, kind: 'removal' })
  }),
}

/**
 * Overtakes every deploy that has begun. Used for writes that have no place: a removal, and a deploy by Docker's client or by a
 * skein 0.5.0 client.
 */
export function overtakeAll(draft: StoreDraft, write: StackIdentity & Pick<StackFence, 'by' | 'kind' | 'remembers'>): void {
  const { tables, version } = draft
  if (!supports(tables.cluster, 'releaseFences')) return
  // The new deploy may start the service that an overtaken rename has stopped.
  const room = write.kind === 'removal' ? undefined : tables.stackFence(write)?.room
  writeFence(draft, { ...write, place: version, writer: version, version }, room)
}

/** @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT with `overtakenBy` */
export function rejectOvertaken(view: StoreView, deploy: Deploy): void {
  refuseUnknownPlace(view, deploy)
  const error = overtakingOf(view, deploy)
  if (error !== undefined) throw error
}

/** The error for a deploy that has been overtaken. */
export function overtakingOf(view: StoreView, deploy: Deploy): SkeinError | undefined {
  const fence = view.stackFence(deploy)
  return fence !== undefined && fence.place > deploy.place ? overtakenError('deploy', deploy.place, fence) : undefined
}

/** The error for a removal whose stack was deployed again. */
export function overtakingOfRemoval(view: StoreView, of: StackIdentity): SkeinError | undefined {
  const [fence, release] = [view.stackFence(of), view.releasesOf(of).at(-1)]
  if (fence === undefined) return undefined
  if (fence.kind !== 'removal') return overtakenError('removal', 0, fence)
  // A removal with `remembers` may keep the stack's history, so only a release that is newer than the removal overtakes it.
  if (release === undefined || (fence.remembers && release.number <= fence.release)) return undefined
  return overtakenError('removal', 0, { ...release, place: 0, writer: 0, release: release.number })
}

function overtakenError(loser: 'deploy' | 'removal', expected: number, fence: StackFence): SkeinError {
  const { stack, place, writer, version, release, kind = 'skein' } = fence
  const by = fence.by || 'another caller'
  const what = {
    removal: 'was removed',
    socket: "was deployed again, through Docker's socket",
    skein: `was deployed again, ${writer === place ? `as release ${release}` : 'without changes'}; see skein stack history ${stack}`,
  }[kind]
  const message = `this ${loser} was overtaken by ${by}, and writes no more: stack ${stack} ${what}`
  return new SkeinError('ERR_SKEIN_VERSION_CONFLICT', message, { expected, current: { id: stack, version }, overtakenBy: by })
}

/** @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT if another deploy, earlier or later, has written after the version `since` */
export function rejectOutdated(view: StoreView, deploy: Deploy, since: number): void {
  const fence = view.stackFence(deploy)
  if (fence === undefined || fence.version <= since || fence.writer === deploy.place) return
  if (fence.writer > deploy.place) rejectOvertaken(view, deploy)
  throw supersededDeployError(view, deploy)
}

/** The rejection for a deploy whose release is no longer the newest. */
export function supersededDeployError(view: StoreView, of: StackIdentity): SkeinError {
  const { stack } = of
  const newest = view.releasesOf(of).at(-1)
  const what =
    newest === undefined ? 'was removed' : `was deployed again, as release ${newest.number} by ${newest.by || 'another caller'}`
  const message = `stack ${stack} ${what} meanwhile, so this deploy writes no more; see skein stack history ${stack}`
  return new SkeinError('ERR_SKEIN_VERSION_CONFLICT', message, {
    expected: 0,
    current: { id: stack, version: newest?.version ?? 0 },
  })
}

/** Frees the reserved capacity, by writing the fence without its `room`. */
export function endHandover(draft: StoreDraft, of: StackIdentity): void {
  const fence = draft.tables.stackFence(of)
  if (fence?.room !== undefined) writeFence(draft, fence)
}

export function forgetFences(draft: StoreDraft, fences: readonly StackFence[]): void {
  for (const fence of fences) draft.write({ kind: 'stackFence', key: prefixOf(fence), record: undefined })
}

/** A place beyond the log's end would overtake deploys that have yet to begin. */
function refuseUnknownPlace({ version }: StoreView, { stack, place }: Deploy): void {
  if (place <= version) return
  const message = `stack ${stack}: this cluster gave no deploy the place ${place}; deploy again`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'place', reason: 'changed' })
}

function writeFence(
  draft: StoreDraft,
  { stack, namespace, place, by, writer, version, kind, isAnnounced, remembers }: Omit<StackFence, 'release'>,
  room?: HandoverCapacity,
): void {
  const { tables } = draft
  const of = { stack, ...inNamespace(namespace) }
  const release = tables.releasesOf(of).at(-1)?.number ?? 0
  const record = {
    ...of,
    place,
    by,
    writer,
    version,
    release,
    ...(kind && { kind }),
    ...(room && { room }),
    ...(isAnnounced && { isAnnounced }),
    ...(remembers && { remembers }),
  }
  if (tables.stackFence(record) === undefined) {
    const bare = [...tables.stackFencesIn(namespace)].filter((each) => tables.releasesOf(each).length === 0)
    forgetFences(draft, bare.sort((a, b) => b.place - a.place).slice(bareFencesRetained))
  }
  draft.write({ kind: 'stackFence', key: prefixOf(record), record })
}

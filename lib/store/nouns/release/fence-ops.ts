/** Refuses the writes of a deploy that a later deploy has overtaken. Pure. */

import { SkeinError } from '../../../base/errors.js'
import { levelOf } from '../../../model/level.js'
import { inNamespace } from '../../../model/namespace.js'
import { fencesLevel, type HandoverRoom, type StackFence } from '../../../model/release.js'
import { array, natural, optional, string } from '../../../wire/decode.js'
import type { Draft } from '../../draft.js'
import { operation } from '../../operation.js'
import type { View } from '../../view.js'
import { checkNamespace } from '../namespace/queries.js'
import { roomAfter } from './handover-room.js'
import { type OfStack, prefixOf } from './rows.js'

type Deploy = OfStack & { readonly place: number }

const ofDeploy = { stack: string, namespace: optional(string), place: natural, by: string }
/** A namespace keeps this many fences of stacks without a history. Each stops a deploy that was building when its stack was removed. */
const bareFencesKept = 200

export const fenceOps = {
  /** The command's version is the deploy's place. Nothing is stored, so a deploy that dies holds nobody up. */
  'deploy.enter': operation({ level: 6, fields: {} }, () => undefined),
  /** Precedes the operations of each write of a deploy. */
  'deploy.write': operation(
    { level: 6, fields: { ...ofDeploy, release: optional(string), handover: optional(array(string)) } },
    (draft, op) => {
      refuseOvertaken(draft.tables, op)
      if (op.release === undefined) return
      if (draft.tables.releasesOf(op).at(-1)?.id !== op.release) throw displaced(draft.tables, op)
      writeFence(draft, { ...op, writer: op.place, version: draft.version }, roomAfter(draft, op))
    },
  ),
  /** A deploy has found nothing to change at the version `since`, and has succeeded. */
  'deploy.unchanged': operation({ level: 6, fields: { ...ofDeploy, since: natural } }, (draft, op) => {
    checkNamespace(draft.tables, op.namespace)
    refuseUnknownPlace(draft.tables, op)
    refuseOutdated(draft.tables, op, op.since)
    const { place = 0, writer = 0, version = 0, room } = draft.tables.stackFence(op) ?? {}
    if (place < op.place) writeFence(draft, { ...op, writer, version }, room)
  }),
}

/** A removal of the stack, and a deploy by a client of 0.5.0, have no place. They overtake every deploy that has begun. */
export function overtakeAll(draft: Draft, of: OfStack, by: string): void {
  const { tables, version } = draft
  if (levelOf(tables.cluster) >= fencesLevel) writeFence(draft, { ...of, by, place: version, writer: version, version })
}

/** @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT with `overtakenBy` */
export function refuseOvertaken(view: View, deploy: Deploy): void {
  refuseUnknownPlace(view, deploy)
  const fence = view.stackFence(deploy)
  if (fence === undefined || fence.place <= deploy.place) return
  const [{ stack, place, writer, version, release }, by] = [fence, fence.by || 'another caller']
  const written = release === 0 ? 'was removed' : `was deployed again, as release ${release}`
  const what = writer === place ? written : 'was deployed again, without changes'
  const words = `this deploy was overtaken by ${by}, and writes no more: stack ${stack} ${what}; see skein stack history ${stack}`
  throw new SkeinError('ERR_SKEIN_VERSION_CONFLICT', words, {
    expected: deploy.place,
    current: { id: stack, version },
    overtakenBy: by,
  })
}

/** @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT if another deploy, earlier or later, has written after the version `since` */
export function refuseOutdated(view: View, deploy: Deploy, since: number): void {
  const fence = view.stackFence(deploy)
  if (fence === undefined || fence.version <= since || fence.writer === deploy.place) return
  if (fence.writer > deploy.place) refuseOvertaken(view, deploy)
  throw displaced(view, deploy)
}

/** The refusal for a deploy whose release is no longer the newest. */
export function displaced(view: View, of: OfStack): SkeinError {
  const [{ stack }, newest] = [of, view.releasesOf(of).at(-1)]
  const what =
    newest === undefined ? 'was removed' : `was deployed again, as release ${newest.number} by ${newest.by || 'another caller'}`
  const words = `stack ${stack} ${what} meanwhile, so this deploy writes no more; see skein stack history ${stack}`
  return new SkeinError('ERR_SKEIN_VERSION_CONFLICT', words, {
    expected: 0,
    current: { id: stack, version: newest?.version ?? 0 },
  })
}

export function endHandover(draft: Draft, of: OfStack): void {
  const fence = draft.tables.stackFence(of)
  if (fence?.room !== undefined) writeFence(draft, fence)
}

export function forgetFences(draft: Draft, fences: readonly StackFence[]): void {
  for (const fence of fences) draft.write({ kind: 'stackFence', key: prefixOf(fence), record: undefined })
}

/** A place beyond the log's end would overtake deploys that have yet to begin. */
function refuseUnknownPlace({ version }: View, { stack, place }: Deploy): void {
  if (place <= version) return
  const words = `stack ${stack}: this cluster gave no deploy the place ${place}; deploy again`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'place' })
}

function writeFence(
  draft: Draft,
  { stack, namespace, place, by, writer, version }: Omit<StackFence, 'release'>,
  room?: HandoverRoom,
): void {
  const [{ tables }, of] = [draft, { stack, ...inNamespace(namespace) }]
  const record = { ...of, place, by, writer, version, release: tables.releasesOf(of).at(-1)?.number ?? 0, ...(room && { room }) }
  if (tables.stackFence(record) === undefined) {
    const bare = [...tables.stackFencesIn(namespace)].filter((each) => tables.releasesOf(each).length === 0)
    forgetFences(draft, bare.sort((a, b) => b.place - a.place).slice(bareFencesKept))
  }
  draft.write({ kind: 'stackFence', key: prefixOf(record), record })
}

/**
 * The public types and RPC declarations for moving a stack in Compose mode, whose services all run on one node, to another node,
 * and for restoring its project files from a backup. See docs/guides/compose-mode.md, and `../define.ts` for the fields
 * of a declaration.
 */

import * as v from 'valibot'
import type { WarningListener } from '../../../model/warning.js'
import { defineMethod, returns } from '../define.js'
import { shortText } from '../schemas.js'
import { feedBytesMax, type TransferCall, type VolumeTransfer } from './transfers.js'

/** What `stacks.move` may leave behind, and how it waits. An abort or a deadline ends only the wait. */
export interface StackMoveOptions extends Omit<TransferCall, 'wait'> {
  /** Moves the stack although a host path or a project file stays behind, or differs on the new node. Default false. */
  readonly force?: boolean | undefined
  /** With false, returns once the move has begun. Default true: waits until the services run on the new node. */
  readonly wait?: boolean | undefined
  /** Called with each of the result's `warnings`, before any task stops. */
  readonly onWarning?: WarningListener | undefined
}

/** The result of `stacks.move`. */
export interface StackMove {
  /** The name of the node that the stack leaves. Equal to `to` if it was there already. */
  readonly from: string
  /** The name of the stack's new node. */
  readonly to: string
  /** The project files and directories that were copied. */
  readonly files: readonly string[]
  /** The move of its volumes and bound directories. Absent if it has none. */
  readonly transfer?: VolumeTransfer
  /** What stays behind, and what the new node has in another version. */
  readonly warnings: readonly string[]
}

/** @internal */
export interface BegunStackMove extends Omit<StackMove, 'transfer'> {
  /** The id of the transfer. */
  readonly transfer?: string
  /** The services that are expected to run on the new node. */
  readonly services: readonly { readonly id: string; readonly name: string }[]
}

const path = v.pipe(v.string(), v.nonEmpty(), v.maxLength(4_096))
/** The caller needs a manager's credentials (`access`), or an access key with at least the role `deployer`. */
const writes = { access: 'operators', keyRole: 'deployer', effect: 'write', target: ['stack'] } as const

/**
 * `audit: 'always'` audits every call, and 'refusals' only denied ones.
 * @internal
 */
export const stackMoveMethods = {
  'stacks.move': defineMethod({
    ...writes,
    params: v.strictObject({ stack: shortText, node: shortText, force: v.boolean() }),
    result: returns<BegunStackMove>(),
    audit: 'always',
  }),
  /**
   * Begins to restore a project file, and answers with the offset of the first piece. The offset is absent if nothing is to be
   * written. A stack that has lost its node gets one first. Unless `isNamed`, only files that the stack waits for are restored.
   */
  'stacks.openFiles': defineMethod({
    ...writes,
    params: v.strictObject({ stack: shortText, path, to: v.optional(shortText), isNamed: v.boolean() }),
    result: returns<{ readonly node: string; readonly offset?: number; readonly warnings?: readonly string[] }>(),
    audit: 'always',
  }),
  /** Uploads the next chunk of the files. Empty data completes the upload. */
  'stacks.feedFiles': defineMethod({
    ...writes,
    params: v.strictObject({
      stack: shortText,
      path,
      offset: v.pipe(v.number(), v.safeInteger(), v.minValue(1)),
      data: v.pipe(
        v.custom<Uint8Array>((value) => value instanceof Uint8Array, 'expected bytes'),
        v.maxLength(feedBytesMax),
      ),
    }),
    result: returns<null>(),
    audit: 'refusals',
  }),
}

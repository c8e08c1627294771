/**
 * The Raft log operations for an app's replicated state machines. The store keeps each machine as a checkpoint (a snapshot of its
 * state, written in pieces) and a tail (the commands since then, grouped in pages). These operations only store bytes, and never
 * run the app's code. Every manager applies them deterministically.
 */

import { SkeinError } from '../../../../base/errors.js'
import { sumBy } from '../../../../base/values/sum.js'
import { bytes, natural, object, optional, string } from '../../../../base/wire/decode.js'
import {
  type Checkpoint,
  checkpointBytesMax,
  commandExtraBytes,
  type MachineRecord,
  machinesMax,
  plainName,
  tailBytesMax,
  tenantOf,
} from '../../../../model/apps/machine.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { type OpsOf, operation } from '../../operation.js'
import type { StoreView } from '../../view.js'
import { checkTenantCapacity } from '../namespace/capacity.js'
import { checkNamespace } from '../namespace/queries.js'
import { type CommandPage, pageKey, pieceKey } from './tables.js'

/** Each append copies the last page's list, so longer pages slow appends. Shorter pages slow the switch to a checkpoint. */
const pageCommandsMax = 32
/** A page is one row of a snapshot. Only a page with a single command may be larger. */
const pageBytesMax = 256 * 1024

const version = optional(natural)

/**
 * `name` is a `machineKey`, which includes the namespace. The `version` field is that of the app's code, whereas `draft.version`
 * is the command's log index. A machine's id is the index that created it.
 */
export const machineOps = {
  /** Creates the record unless it exists. */
  'machine.open': operation({ fields: { name: string, version } }, (draft, { name, version: own }) => {
    const { tables, version } = draft
    if (tables.machines.get(name) !== undefined) return
    const namespace = tenantOf(name)
    const { counts } = tables.machines
    const size = counts.of(namespace) + 1
    checkNamespace(tables, namespace)
    if (namespace !== undefined)
      checkTenantCapacity(tables, namespace, 'machines', counts, { subject: `machine ${plainName(name)}`, more: 1 })
    else if (size > machinesMax) {
      const message = `machine ${plainName(name)}: a cluster holds at most ${machinesMax} machines; free one with machines.remove`
      throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'machines', size, limit: machinesMax })
    }
    const tail = { firstPage: 0, endPage: 0, tailCommands: 0, tailBytes: 0 }
    write(draft, {
      name,
      id: version,
      lastIndex: version,
      checkpoint: undefined,
      pending: undefined,
      ...tail,
      ...inNamespace(namespace),
      ...versioned(own),
    })
  }),
  /** Appends a command to the tail. The outcome's `result` is the machine's id. */
  'machine.append': operation({ fields: { name: string, data: bytes, version } }, (draft, { name, data, version }) => {
    const machine = machineOf(draft, name)
    if (machine.lastIndex === draft.version) throw machineNotReady(name, 'a log entry holds only one of its commands')
    if ((version ?? 0) > (machine.version ?? 0))
      throw machineNotReady(name, 'it has just returned to an older version; send a new request')
    const rejection = fullTailRejection(machine, data)
    if (rejection !== undefined) throw rejection
    checkCapacityForCommand(draft.tables, name, data)
    const command = { index: draft.version, term: draft.term, data, ...versioned(version) }
    const last = draft.tables.machines.page(name, machine.endPage - 1)
    const fits = last.length > 0 && last.length < pageCommandsMax && bytesOf(last) + data.length <= pageBytesMax
    const endPage = fits ? machine.endPage : machine.endPage + 1
    draft.write({ kind: 'page', key: pageKey(name, endPage - 1), record: fits ? [...last, command] : [command] })
    const tailCommands = machine.tailCommands + 1
    const tailBytes = machine.tailBytes + bytesOf([command])
    write(draft, { ...machine, lastIndex: draft.version, endPage, tailCommands, tailBytes })
    draft.result = machine.id
  }),
  /** Adds a piece to the pending checkpoint. Piece 0 discards any other pending checkpoint. */
  'machine.piece': operation(
    {
      fields: { name: string, checkpoint: string, index: natural, number: natural, data: bytes },
    },
    (draft, { name, checkpoint: id, index, number, data }) => {
      const machine = machineOf(draft, name)
      const { checkpoint, pending, lastIndex } = machine
      if (id === checkpoint?.id || index < (checkpoint?.index ?? machine.id) || index > lastIndex)
        throw machineNotReady(name, 'the checkpoint is outdated')
      const before = number === 0 ? { id, index, pieces: 0, sizeBytes: 0 } : pending
      if (before?.id !== id || before.pieces !== number)
        throw machineNotReady(name, 'the piece does not continue the pending checkpoint')
      const sizeBytes = before.sizeBytes + data.length
      if (sizeBytes > checkpointBytesMax) throw machineNotReady(name, `the checkpoint exceeds ${checkpointBytesMax} bytes`)
      if (number === 0) dropPieces(draft, name, pending)
      draft.write({ kind: 'piece', key: pieceKey(name, id, number), record: data })
      write(draft, { ...machine, pending: { ...before, pieces: number + 1, sizeBytes } })
    },
  ),
  /** Switches to the pending checkpoint, and drops the commands that it includes. */
  'machine.switch': operation(
    { fields: { name: string, checkpoint: string, pieces: natural, version } },
    (draft, { name, checkpoint: id, pieces, version }) => {
      const machine = machineOf(draft, name)
      const { pending } = machine
      if (pending?.id !== id || pending.pieces !== pieces) throw machineNotReady(name, 'the checkpoint is incomplete')
      // The instances that apply the tail run older code, which could not restore this checkpoint.
      if (machine.version !== undefined && (version ?? 0) > machine.version)
        throw machineNotReady(name, 'the checkpoint is too new')
      dropPieces(draft, name, machine.checkpoint)
      const checkpoint = { ...pending, ...versioned(version) }
      write(draft, { ...dropCommands(draft, machine, pending.index), checkpoint, pending: undefined })
    },
  ),
  /** Lets another version apply the next commands; 0 is code without one. Refused unless the tail is empty. */
  'machine.version': operation({ fields: { name: string, version: natural } }, (draft, { name, version }) => {
    const { version: was = 0, ...machine } = machineOf(draft, name)
    if (version === was) return
    if (machine.tailCommands > 0) throw machineNotReady(name, 'its version changes only directly after a checkpoint')
    if (version < (machine.checkpoint?.version ?? 0)) throw machineNotReady(name, 'a newer version has written its state')
    write(draft, { ...machine, ...versioned(version) })
  }),
  /**
   * Stores a digest of the results of a range of commands, against which an instance checks its replay. Ignores one that is older
   * than the stored digest, or that belongs to a removed machine of this name.
   */
  'machine.digest': operation(
    { fields: { name: string, digest: object({ from: natural, to: natural, value: natural, by: string }) } },
    (draft, { name, digest }) => {
      const machine = machineOf(draft, name)
      if (digest.from >= machine.id && digest.to <= machine.lastIndex && digest.to >= (machine.digest?.to ?? 0))
        write(draft, { ...machine, digest })
    },
  ),
  'machine.remove': operation({ fields: { name: string } }, (draft, { name }) => {
    const machine = machineOf(draft, name)
    dropPieces(draft, name, machine.checkpoint)
    dropPieces(draft, name, machine.pending)
    dropCommands(draft, machine, machine.lastIndex)
    draft.write({ kind: 'machine', key: name, record: undefined })
  }),
}

/**
 * Returns an error if `data` would exceed the tail's size limit.
 * @param reason Why the app's last snapshot failed, which only the leader knows. Without it, a checkpoint is expected soon.
 */
export function fullTailRejection({ name, tailBytes }: MachineRecord, data: Uint8Array, reason?: string): SkeinError | undefined {
  const size = tailBytes + data.length + commandExtraBytes
  if (size <= tailBytesMax) return undefined
  const full = `the commands since the last checkpoint fill ${tailBytesMax} bytes`
  if (reason === undefined)
    return new SkeinError('ERR_SKEIN_BUSY', `machine ${plainName(name)}: ${full}; try again after the next one`, {
      limit: 'machine tail',
    })
  const message = `${full}, and no new one can be taken: ${reason}`
  return new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'commands since the checkpoint', size, limit: tailBytesMax })
}

/** Checkpoints are never refused, because only they can shrink a tail or change a version. */
export function checkCapacityForCommand(view: StoreView, name: string, data: Uint8Array): void {
  const namespace = tenantOf(name)
  if (namespace === undefined) return
  const growth = { subject: `machine ${plainName(name)}`, more: data.length + commandExtraBytes }
  checkTenantCapacity(view, namespace, 'machineBytes', view.machines.sizes, growth)
}

function versioned(version: number | undefined): { readonly version?: number } {
  return version === undefined || version === 0 ? {} : { version }
}

function machineOf({ tables }: StoreDraft, name: string): MachineRecord {
  const machine = tables.machines.get(name)
  if (machine !== undefined) return machine
  const message = `machine ${plainName(name)}: the cluster holds no state under this name; see machines.list`
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'machine', ref: plainName(name) })
}

function write(draft: StoreDraft, record: MachineRecord): void {
  draft.write({ kind: 'machine', key: record.name, record })
}

function dropPieces(draft: StoreDraft, name: string, checkpoint: Checkpoint | undefined): void {
  if (checkpoint === undefined) return
  for (let number = 0; number < checkpoint.pieces; number++)
    draft.write({ kind: 'piece', key: pieceKey(name, checkpoint.id, number), record: undefined })
}

/** Deletes the commands up to a log index, and returns the record with the rest of the tail. */
function dropCommands(draft: StoreDraft, machine: MachineRecord, upToIndex: number): MachineRecord {
  let { firstPage, tailCommands, tailBytes } = machine
  for (; firstPage < machine.endPage; firstPage++) {
    const page = draft.tables.machines.page(machine.name, firstPage)
    const remaining = page.filter(({ index }) => index > upToIndex)
    tailCommands -= page.length - remaining.length
    tailBytes -= bytesOf(page) - bytesOf(remaining)
    draft.write({ kind: 'page', key: pageKey(machine.name, firstPage), record: remaining.length > 0 ? remaining : undefined })
    if (remaining.length > 0) break
  }
  return { ...machine, firstPage, tailCommands, tailBytes }
}

function bytesOf(page: CommandPage): number {
  return sumBy(page, ({ data }) => data.length + commandExtraBytes)
}

function machineNotReady(name: string, message: string): SkeinError<'ERR_SKEIN_PRECONDITION'> {
  return new SkeinError('ERR_SKEIN_PRECONDITION', `machine ${plainName(name)}: ${message}`, {
    what: 'machine',
    reason: 'machine-not-ready',
  })
}

export type MachineOp = OpsOf<typeof machineOps>

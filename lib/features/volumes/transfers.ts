/**
 * The client methods of `cluster.volumes` that move, snapshot (`copy`), restore, export and import data. Moves, snapshots and
 * restores run on the leader as "transfers", which the client can poll until they finish.
 */

import { SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'
import { notifyListener } from '../../base/user-code.js'
import type { ClientCalls } from '../../control/client/calls.js'
import { forcing } from '../../control/client/drain.js'
import { passWarnings, warnerOf } from '../../model/call-warnings.js'
import { undoHint } from '../../model/data/restore.js'
import { shellName } from '../../model/data/volume.js'
import { describeTransferReason } from '../../model/reasons/transfer.js'
import type { Call } from '../../protocol/contract/call.js'
import { headOf, signalOf } from '../../protocol/contract/call-options.js'
import type { TransferCall, VolumeTransfer, VolumeTransfers } from '../../protocol/contract/data/transfers.js'

/** The engines are asked before a transfer begins, which may start containers. */
export const beginWithinMs = 120_000
const pollMs = 200

export function transfersOver(calls: ClientCalls): VolumeTransfers {
  const { call } = calls
  const begin = async (
    name: string,
    o: TransferCall | undefined,
    own: readonly string[],
    action: (head: Call) => Promise<VolumeTransfer | null>,
  ) => {
    const { requestId } = headOf(name, o, ['wait', 'onProgress', ...own])
    const transfer = (await action({ requestId, deadlineMs: o?.deadlineMs ?? beginWithinMs, ...signalOf(o) })) as VolumeTransfer
    passWarnings(o, 'volume', transfer)
    return o?.wait === true ? await awaitTransfer(calls, transfer, o) : transfer
  }
  const archives = async () =>
    (await import('./volume-archives.js')).archivesOver(calls, (transfer, o) => awaitTransfer(calls, transfer, o))
  return {
    move: (name, node, o) =>
      begin('volumes.move', o, ['force'], (head) =>
        forcing({ name, node, force: o?.force }, (params) => call('volumes.move', params, head)),
      ),
    moveBack: (name, o) => begin('volumes.moveBack', o, [], (head) => call('volumes.moveBack', { name }, head)),
    async cancel(name, o) {
      const endMs = calls.clock.now() + (o?.deadlineMs ?? Number.POSITIVE_INFINITY)
      let transfer = await call('volumes.cancel', { name }, o)
      // A cancelled restore first puts the earlier data back. Wait for that, unless it reports a reason for a delay.
      while (transfer.leg === 'revert' && transfer.reason === '' && calls.clock.now() < endMs)
        transfer = await poll(calls, transfer, o)
      return transfer
    },
    transfers: (o) => call('volumes.transfers', {}, o),
    copy: (name, o) =>
      begin('volumes.copy', o, ['to', 'pin'], (head) =>
        call('volumes.copy', { name, ...(o?.to && { to: o.to }), ...(o?.pin && { pin: o.pin }), forExport: false }, head),
      ),
    pin: async (id, o) => void (await call('volumes.pin', { id, isPinned: true }, o)),
    unpin: async (id, o) => void (await call('volumes.pin', { id, isPinned: false }, o, { name: 'volumes.unpin' })),
    copies: (o) => call('volumes.copies', { ...(o?.retired && { retired: true }) }, o, { own: ['retired'] }),
    discard: async (id, o) => void (await call('volumes.discard', { id }, o)),
    restore: (name, o) =>
      begin('volumes.restore', o, ['to', 'copy', 'force', 'all'], (head) => {
        const choice = { ...(o?.to && { to: o.to }), ...(o?.copy && { copy: o.copy }), ...(o?.all && { all: true }) }
        return call('volumes.restore', { name, ...choice, force: o?.force ?? false }, head)
      }),
    async *export(name, o) {
      yield* (await archives()).export(name, o)
    },
    exportFile: async (name, file, o) => (await archives()).exportFile(name, file, o),
    async import(name, archive, o) {
      const chunks = Symbol.asyncIterator in archive ? withEagerFirstChunk(archive) : archive
      return await (await archives()).import(name, chunks, o)
    },
  }
}

/** Reads the first chunk at once. Node drops the unread output of a child that exits, and crashes on an unread stream's error. */
function withEagerFirstChunk(source: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  const rest = source[Symbol.asyncIterator]()
  const first = rest.next()
  first.catch(() => undefined) // the reader gets the error
  return (async function* () {
    const { done, value } = await first
    if (done) return
    yield value
    yield* { [Symbol.asyncIterator]: () => rest }
  })()
}

/** Given before a stack or a whole node moves, because a container of Compose mode otherwise keeps those files. */
export const containerFilesWarning =
  'files outside volumes and mounted folders do not move, and are deleted with the old containers'

/**
 * Moves all volumes that are tied to a node off it, and waits for that. Repeats until none is left, since more may arrive
 * meanwhile.
 */
export async function evacuate(
  calls: ClientCalls,
  node: string,
  o: Pick<TransferCall, 'signal' | 'onProgress' | 'onWarning'>,
): Promise<void> {
  warnerOf(o, 'volume')(containerFilesWarning)
  for (;;) {
    const moves = await calls.call('volumes.evacuate', { node }, { deadlineMs: 5 * beginWithinMs, ...signalOf(o) })
    if (moves.length === 0) return
    const ends = await Promise.allSettled(moves.map((move) => awaitTransfer(calls, move, o)))
    for (const end of ends) if (end.status === 'rejected') throw end.reason
  }
}

/** Polls a transfer until it finishes. Both the transfer and this wait survive a change of leader. */
export async function awaitTransfer(calls: ClientCalls, first: VolumeTransfer, o: TransferCall): Promise<VolumeTransfer> {
  const { clock } = calls
  const endMs = clock.now() + (o.deadlineMs ?? Number.POSITIVE_INFINITY)
  for (let [transfer, lastProgress] = [first, '']; ;) {
    const { kind, from, to, phase, reason, failedTask } = transfer
    const name = shellName(transfer.volumes[0] ?? '')
    const what = `the ${kind} of ${name} from ${from} to ${to}`
    const ended = (message: string) =>
      new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'transfer', reason: 'transfer-failed' })
    if (JSON.stringify(transfer) !== lastProgress)
      notifyListener('onProgress of a transfer', o.onProgress?.bind(o), structuredClone(transfer))
    lastProgress = JSON.stringify(transfer)
    if (phase === 'done') return transfer
    if (phase === 'failed') throw ended(`${what} has failed: ${reason}`)
    if (phase === 'cancelled') throw ended(`${what} was cancelled${reason && `: ${reason}`}`)
    const back =
      kind === 'move'
        ? `; ${from} keeps the source, to which \`skein volume move ${name} --back\` returns`
        : transfer.undo
          ? `; ${undoHint(transfer.undo)}`
          : ''
    const { cause } = transfer
    if (failedTask !== undefined && cause?.code === 'task-failed') throw ended(`${name} is on ${to} now, but ${reason}${back}`)
    if (clock.now() >= endMs)
      throw new SkeinError('ERR_SKEIN_TIMEOUT', `${what} is still ${phase}, and continues in the background`, {
        what: kind,
        timeoutMs: o.deadlineMs ?? 0,
      })
    transfer = await poll(calls, transfer, o)
  }
}

async function poll({ call, clock }: ClientCalls, last: VolumeTransfer, o: Call | undefined): Promise<VolumeTransfer> {
  await pause(clock, pollMs, o?.signal)
  return await call('volumes.transfer', { id: last.id }, signalOf(o)).catch((error: unknown) => {
    if (retryClassOf(error) === undefined || (error as SkeinError).code === 'ERR_SKEIN_STOPPED') throw error
    const cause = { code: 'cluster-unavailable', error: (error as SkeinError).code } as const
    return { ...last, reason: describeTransferReason(cause), cause }
  })
}

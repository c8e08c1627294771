/** Both ends of `agent.shelf`, by which the leader reaches the blobs of any node. */
import { type Clock, timerMaxMs } from '../../base/clock.js'
import type { Shelf } from '../../features/blobs/index.js'
import type { LinkPool, RpcHandler } from '../../overlay/transport/index.js'
import {
  type AskShelf,
  shelfAnswerSchema,
  shelfReadSchema,
  shelfRequestSchema,
  shelfTicket,
} from '../../protocol/contract/peers/blob-store.js'
import type { Bulk } from '../../protocol/contract/peers/bulk.js'
import { asBroken } from './bulk.js'
import { linked } from './manager-calls.js'
import { read } from './read-parameters.js'

/** For what does not read a whole blob. A sync on a busy disk can take long. */
const briefMs = 120_000

export function shelfHandler(shelf: () => Shelf): RpcHandler {
  return (value, { signal }) => shelf().answer(read(shelfRequestSchema, value), signal)
}

export function offerShelf(bulk: Bulk, shelf: Shelf): void {
  const readCopy = (params: unknown): AsyncIterable<Uint8Array> => {
    const { name, offset } = read(shelfReadSchema, params)
    return shelf.read(name, offset)
  }
  bulk.offer({ read: readCopy }, shelfTicket)
}

export function shelfAsker(self: string, shelf: Shelf, pool: LinkPool, clock: Clock): AskShelf {
  return async (node, request, signal) => {
    if (node === self) return await shelf.answer(request, signal)
    const deadlineMs = request.type === 'copy' || request.type === 'verify' ? timerMaxMs : briefMs
    try {
      await linked(pool, clock, node, signal)
      return read(shelfAnswerSchema, await pool.call(node, 'agent.shelf', request, { signal, deadlineMs }))
    } catch (error) {
      throw asBroken(error)
    }
  }
}

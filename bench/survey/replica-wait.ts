/**
 * Makes the writes of Redis clients wait for a replica. The wait must follow a write on its connection, which it blocks. So the
 * writes of one turn of the event loop share a wait, and it is pipelined behind them, which costs no further round trip.
 */
import assert from 'node:assert/strict'
import { afterMicrotasks } from '../../lib/features/queues/batch.js'

export type WaitCommand = readonly string[]

interface IoRedisCommand {
  readonly name: string
  resolve(value: unknown): void
  reject(error: unknown): void
}

interface IoRedis {
  sendCommand(command: IoRedisCommand, stream?: unknown): unknown
  call(...words: string[]): Promise<unknown>
}

type SessionClient = Record<'get' | 'set' | 'expire' | 'del' | 'sendCommand', (...inputs: unknown[]) => Promise<unknown>>

const writes = new Set(['set', 'del', 'incr', 'eval', 'evalsha', 'exec'])

/** Changes every ioredis connection of the process, because BullMQ opens its own. */
export function waitAfterScriptsAndWrites(prototype: IoRedis, words: WaitCommand): void {
  const [{ sendCommand }, waits] = [prototype, new WeakMap<IoRedis, () => Promise<void>>()]
  prototype.sendCommand = function (this: IoRedis, command, stream) {
    if (writes.has(command.name.toLowerCase())) {
      const wait = waits.getOrInsertComputed(this, () => sharedWait(() => this.call(...words)))
      const [replicated, { resolve, reject }] = [wait(), command]
      command.resolve = (value) => void replicated.then(() => resolve(value), reject)
    }
    return sendCommand.call(this, command, stream)
  }
}

/** Returns the part of a node-redis client that connect-redis uses. */
export function waitAfterSessionWrites(client: SessionClient, words: WaitCommand): Omit<SessionClient, 'sendCommand'> {
  const wait = sharedWait(() => client.sendCommand(words))
  const waiting =
    (name: keyof SessionClient) =>
    async (...inputs: unknown[]) =>
      (await Promise.all([client[name](...inputs), wait()]))[0]
  return { get: (key) => client.get(key), set: waiting('set'), expire: waiting('expire'), del: waiting('del') }
}

function sharedWait(send: () => Promise<unknown>): () => Promise<void> {
  let next: Promise<void> | undefined
  const sendSoon = async (): Promise<void> => {
    await new Promise<void>(afterMicrotasks)
    next = undefined
    // WAIT responds with the number of replicas, and WAITAOF with that number last.
    assert.ok(Number([await send()].flat().at(-1)) >= 1, 'no replica has the write')
  }
  return () => (next ??= sendSoon())
}

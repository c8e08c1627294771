/** The survey's calls with BullMQ, ioredis, connect-redis and rate-limit-redis. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { createRequire } from 'node:module'
import { hourMs, type Library, type Message, type SurveyQueue } from './library.js'
import { type WaitCommand, waitAfterScriptsAndWrites, waitAfterSessionWrites } from './replica-wait.js'

export interface RedisSettings {
  /** Syncs every write. */
  readonly durable: Address
  /** Stores nothing, as skein does not for the cache and for topics. */
  readonly volatile: Address
  /** Set if every write must wait for a replica. */
  readonly wait?: WaitCommand
}

interface Address {
  readonly host: string
  readonly port: number | undefined
}

// The packages' own declarations would slow down every type check, so these are the parts that are used.
interface Connection {
  get(key: string): Promise<string | null>
  set(key: string, ...words: (string | number)[]): Promise<string | null>
  del(key: string): Promise<number>
  incr(key: string): Promise<number>
  publish(topic: string, text: string): Promise<number>
  subscribe(topic: string): Promise<unknown>
  call(...words: string[]): Promise<unknown>
  defineCommand(name: 'unlock', script: { numberOfKeys: number; lua: string }): void
  unlock(name: string, token: string): Promise<number>
  on(event: 'message', listener: (topic: string, text: string) => void): void
  disconnect(): void
}

interface Closable {
  close(): Promise<void>
  setMaxListeners(count: number): unknown
}

interface BullQueue extends Closable, Pick<SurveyQueue, 'pause' | 'resume'> {
  add(name: string, data: Message, o?: object): Promise<{ waitUntilFinished(events: Closable): Promise<unknown> }>
  addBulk(jobs: readonly object[]): Promise<unknown>
  getJobCountByTypes(...types: string[]): Promise<number>
  drain(): Promise<void>
  obliterate(o: object): Promise<void>
}

interface BullMq {
  Queue: new (name: string, o: object) => BullQueue
  QueueEvents: new (name: string, o: object) => Closable
  Worker: new (name: string, handler: (job: { data: Message }) => Promise<unknown>, o: object) => Closable
}

const require = createRequire(import.meta.url)
const { Queue, QueueEvents, Worker }: BullMq = require('bullmq')
const { Redis } = require('ioredis')
const { RedisStore } = await import('connect-redis' as string) // it has no CommonJS entry
const unlock = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end"

export async function redisLibrary({ durable, volatile, wait }: RedisSettings): Promise<Library> {
  if (wait !== undefined) waitAfterScriptsAndWrites(Redis.prototype, wait)
  const [redis, memory]: [Connection, Connection] = [new Redis(durable), new Redis(volatile)]
  // connect-redis supports only this client.
  const plainClient = await require('redis').createClient({ socket: durable }).connect()
  const client = wait === undefined ? plainClient : waitAfterSessionWrites(plainClient, wait)
  redis.defineCommand('unlock', { numberOfKeys: 1, lua: unlock })
  return {
    queue: (name) => queueOf(durable, name),
    async lockAndRelease(name) {
      const token = randomUUID()
      assert.equal(await redis.set(name, token, 'PX', 10_000, 'NX'), 'OK')
      assert.equal(await redis.unlock(name, token), 1)
    },
    get: (key) => redis.get(key),
    put: (key, text) => redis.set(key, text),
    delete: (key) => redis.del(key),
    increment: (key) => redis.incr(key),
    cacheGet: async (key) => JSON.parse((await memory.get(key)) ?? 'null'),
    cacheSet: (key, value) => memory.set(key, JSON.stringify(value), 'PX', hourMs),
    cacheDelete: (key) => memory.del(key),
    publish: (topic, message) => memory.publish(topic, JSON.stringify(message)),
    async subscribe(topic, receive) {
      const subscriber: Connection = new Redis(volatile)
      subscriber.on('message', (_, text) => receive(JSON.parse(text)))
      await subscriber.subscribe(topic)
      return () => subscriber.disconnect()
    },
    sessions: (prefix) => new RedisStore({ client, prefix }),
    rateLimits: (prefix) =>
      new (require('rate-limit-redis').RedisStore)({ prefix, sendCommand: (...words: string[]) => redis.call(...words) }),
  }
}

function queueOf(connection: Address, name: string): SurveyQueue {
  const queue = new Queue(name, { connection })
  let worker: Closable | undefined
  let events: Closable | undefined
  queue.setMaxListeners(0)
  return {
    add: (data, delay) => queue.add('job', data, delay === undefined ? undefined : { delay }),
    addMany: (list) => queue.addBulk(list.map((data) => ({ name: 'job', data }))),
    async result(data) {
      if (events === undefined) {
        events = new QueueEvents(name, { connection, lastEventId: '0' })
        events.setMaxListeners(0)
      }
      return await (await queue.add('job', data)).waitUntilFinished(events)
    },
    work(handle, { concurrency }) {
      // It keeps as many completed jobs as skein does.
      worker = new Worker(name, async ({ data }) => handle(data), {
        connection,
        concurrency,
        removeOnComplete: { count: 10_000 },
      })
    },
    pause: () => queue.pause(),
    resume: () => queue.resume(),
    unfinished: () => queue.getJobCountByTypes('waiting', 'delayed', 'active', 'failed'),
    removeWaiting: () => queue.drain(),
    async close() {
      await Promise.all([worker?.close(), events?.close()])
      await queue.obliterate({ force: true })
      await queue.close()
    },
  }
}

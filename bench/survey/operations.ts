/** The survey's operations, in the order in which they run. */
import assert from 'node:assert/strict'
import type { Options } from 'express-rate-limit'
import type { SessionData } from 'express-session'
import { jobOperations } from './job-operations.js'
import { hourMs } from './library.js'
import { Arrivals, Caller, type Context, type Load, type Operation } from './load.js'

type Session = SessionData & { text: string; views: number }

const keyCount = 256

const all = {
  ...jobOperations,
  lock: { open: lock, hasPayload: false },
  get: { open: get, isDurable: false },
  put: { open: put },
  increment: { open: ({ library, name }) => counters(name, library.increment, library.delete), hasPayload: false },
  'cache get': { open: cacheGet, isDurable: false },
  'cache set': { open: cacheSet, isDurable: false },
  'publish to 1': { open: publish, isDurable: false },
  'publish to 3': { open: publish, isDurable: false, otherSubscribers: 2 },
  'session read': { open: (context) => sessionRequests(context, 'touch') },
  'session change': { open: (context) => sessionRequests(context, 'set') },
  'rate limit': { open: rateLimit, hasPayload: false },
} satisfies Record<string, Operation>

export type OperationName = keyof typeof all
export const operations: Readonly<Record<OperationName, Operation>> = all

function keysOf(name: string): readonly string[] {
  return Array.from({ length: keyCount }, (_, at) => `${name}/${at}`)
}

async function forEachKey(keys: readonly string[], action: (key: string, at: number) => Promise<unknown>): Promise<void> {
  const step = 32
  for (let from = 0; from < keys.length; from += step)
    await Promise.all(keys.slice(from, from + step).map((key, at) => action(key, from + at)))
}

/** Calls the keys in turn. At the end, `check` sees each key that was called, and all keys are removed. */
function onKeys(
  keys: readonly string[],
  steps: {
    call(key: string, serial: number): Promise<unknown>
    check?(key: string, at: number): Promise<unknown>
    remove(key: string): Promise<unknown>
  },
): Load {
  const caller = new Caller((serial) => steps.call(keys[serial % keyCount]!, serial))
  return {
    time: (round) => caller.time(round),
    async close() {
      if (steps.check !== undefined) await forEachKey(keys.slice(0, caller.count), steps.check)
      await forEachKey(keys, (key) => steps.remove(key))
    },
  }
}

/** Does not print the texts, which may be large. */
function expectText(got: unknown, text: string): void {
  assert.ok(got === text, 'the value is not the one that was written')
}

/** Each lock is free. The last one must be free again at the end. */
function lock({ library, name }: Context): Load {
  const caller = new Caller((serial) => library.lockAndRelease(`${name}/${serial}`))
  return { time: (round) => caller.time(round), close: () => library.lockAndRelease(`${name}/${caller.count - 1}`) }
}

async function get({ library, name, text }: Context): Promise<Load> {
  const keys = keysOf(name)
  await forEachKey(keys, (key) => library.put(key, text))
  return onKeys(keys, { call: async (key) => expectText(await library.get(key), text), remove: library.delete })
}

function put({ library, name, text }: Context): Load {
  return onKeys(keysOf(name), {
    call: (key) => library.put(key, text),
    check: async (key) => expectText(await library.get(key), text),
    remove: library.delete,
  })
}

async function cacheGet({ library, name, text }: Context): Promise<Load> {
  const keys = keysOf(name)
  await forEachKey(keys, (key, serial) => library.cacheSet(key, { serial, text }))
  return onKeys(keys, { call: async (key) => expectText((await library.cacheGet(key))?.text, text), remove: library.cacheDelete })
}

function cacheSet({ library, name, text }: Context): Load {
  return onKeys(keysOf(name), {
    call: (key, serial) => library.cacheSet(key, { serial, text }),
    check: async (key) => expectText((await library.cacheGet(key))?.text, text),
    remove: library.cacheDelete,
  })
}

/** At the end, each counter must equal the number of its calls. */
function counters(name: string, increment: (key: string) => Promise<number>, remove: (key: string) => Promise<unknown>): Load {
  const calls = new Map<string, number>()
  return onKeys(keysOf(name), {
    call(key) {
      calls.set(key, (calls.get(key) ?? 0) + 1)
      return increment(key)
    },
    check: async (key) => assert.equal(await increment(key), calls.get(key)! + 1),
    remove,
  })
}

async function rateLimit({ library, name }: Context): Promise<Load> {
  const store = library.rateLimits(`${name}/`)
  await store.init?.({ windowMs: hourMs, limit: 1e9 } as Options)
  return counters(
    'client',
    async (key) => (await store.increment(key)).totalHits,
    async (key) => await store.resetKey(key),
  )
}

/** From the publication to its arrival at the publisher's own subscription. */
async function publish({ library, name, text }: Context): Promise<Load> {
  const arrivals = new Arrivals()
  const unsubscribe = await library.subscribe(name, (message) => message.text === text && arrivals.note(message.serial))
  const caller = new Caller((serial) => Promise.all([arrivals.of(serial), library.publish(name, { serial, text })]))
  return { time: (round) => caller.time(round), close: async () => unsubscribe() }
}

/** What express-session does for one request: it reads the session, and then touches it, or saves it with a change. */
async function sessionRequests({ library, name, text }: Context, ending: 'touch' | 'set'): Promise<Load> {
  const [store, ids] = [library.sessions(`${name}/`), keysOf('user')]
  // `promisify` would warn on every call, because the methods of connect-redis also return promises.
  const call = (method: 'get' | 'set' | 'touch' | 'destroy', ...inputs: unknown[]) =>
    new Promise<Session>((resolve, reject) =>
      Reflect.apply(store[method]!, store, [
        ...inputs,
        (error: unknown, session: Session) => (error ? reject(error) : resolve(session)),
      ]),
    )
  const cookie = { originalMaxAge: hourMs, expires: new Date(Date.now() + hourMs), httpOnly: true, path: '/' }
  await forEachKey(ids, (id) => call('set', id, { cookie, text, views: -1 } as Session))
  return onKeys(ids, {
    async call(id, serial) {
      const session = await call('get', id)
      expectText(session.text, text)
      if (ending === 'set') session.views = serial
      await call(ending, id, session)
    },
    check: async (id, at) => assert.equal((await call('get', id)).views % keyCount, ending === 'set' ? at : -1),
    remove: (id) => call('destroy', id),
  })
}

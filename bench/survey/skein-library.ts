/** The survey's calls on a peer or a client. Uses the package as it is published. */
import type { Cluster } from '../../lib/index.js'
import { hourMs, type Library, type Message, type SurveyQueue } from './library.js'

const published = (entry: string) => import(new URL(`../../npm/${entry}.js`, import.meta.url).href)
export const { connect, createPeer }: typeof import('../../lib/index.js') = await published('index')
const { createQueue }: typeof import('../../lib/entries/queue.js') = await published('queue')
const { createCache }: typeof import('../../lib/entries/cache.js') = await published('cache')
const { sessionStore }: typeof import('../../lib/frontends/adapters/express-session.js') = await published('express-session')
const { rateLimitStore }: typeof import('../../lib/frontends/adapters/express-rate-limit.js') =
  await published('express-rate-limit')

export function skeinLibrary(cluster: Cluster): Library {
  const cache = createCache<Message>(cluster, 'survey')
  return {
    queue: (name) => queueOf(cluster, name),
    lockAndRelease: async (name) => await (await cluster.locks.acquire(name)).release(),
    get: (key) => cluster.kv.getText(key),
    put: (key, text) => cluster.kv.put(key, text),
    delete: (key) => cluster.kv.delete(key),
    increment: (key) => cluster.kv.increment(key),
    cacheGet: (key) => cache.get(key),
    cacheSet: (key, value) => cache.set(key, value, { ttlMs: hourMs }),
    cacheDelete: (key) => cache.delete(key),
    publish: (topic, message) => cluster.broadcast(topic, message),
    async subscribe(topic, receive) {
      const over = new AbortController()
      const subscription = cluster.subscribe(topic, { signal: over.signal })
      await subscription.ready
      const read = async (): Promise<void> => {
        for await (const message of subscription) receive(message as Message)
      }
      read().catch((error) => over.signal.aborted || console.error(error))
      return () => over.abort()
    },
    sessions: (prefix) => sessionStore(cluster, { prefix }),
    rateLimits: (prefix) => rateLimitStore(cluster, { prefix }),
  }
}

function queueOf(cluster: Cluster, name: string): SurveyQueue {
  const queue = createQueue<Message>(cluster, name)
  let worker: ReturnType<typeof queue.work> | undefined
  return {
    add: (data, delayMs) => queue.add(data, delayMs === undefined ? undefined : { delayMs }),
    addMany: (list) => queue.addMany(list.map((data) => ({ data }))),
    result: async (data) => await (await queue.add(data)).result(),
    work(handle, settings) {
      worker = queue.work(async ({ data }) => handle(data), settings)
    },
    pause: () => queue.pause(),
    resume: () => queue.resume(),
    async unfinished() {
      const { waiting, delayed, active, dead } = (await queue.status()).counts
      return waiting + delayed + active + dead
    },
    removeWaiting: () => queue.purge({ states: ['waiting'] }),
    async close() {
      await worker?.stop()
      await queue.purge({ states: ['waiting', 'delayed', 'completed', 'dead'] })
    },
  }
}

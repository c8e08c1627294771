/** One process of a cluster: a manager with a directory, or many workers whose driver does nothing. */
import { pathToFileURL } from 'node:url'
import type * as skein from '../../lib/index.js'

export interface PartOptions {
  /** The entry file of the release to run. */
  readonly entry: string
  readonly dir?: string
  readonly join?: string
  readonly workers?: number
}

export interface Invites {
  readonly manager: string
  readonly worker: string
}

export interface Usage {
  readonly processorMs: number
  /** After a full collection. */
  readonly heapBytes: number
}

function hollowDriver(): skein.RuntimeDriver {
  return {
    name: 'hollow',
    describe: async () => ({ cpus: 1e6, memoryBytes: 1e15 }),
    async prepare() {
      let end: (end: { code: number }) => void
      const ended = new Promise<{ code: number }>((resolve) => (end = resolve))
      return {
        start: async () => {},
        wait: () => ended,
        stop: async () => end({ code: 0 }),
        remove: async () => {},
        async *logs() {},
      }
    },
  }
}

const { entry, dir, join, workers = 0 } = JSON.parse(process.argv[2] ?? '') as PartOptions
const { createPeer } = (await import(pathToFileURL(entry).href)) as typeof skein
const quiet = (): void => {}
const shared = { ...(join !== undefined && { join }), logger: { debug: quiet, info: quiet, warn: quiet, error: quiet } }
process.on('disconnect', () => process.exit())

const manager = dir === undefined ? undefined : await createPeer({ ...shared, dir, availability: 'drain' })
for (let number = 0; number < workers; number++) await createPeer({ ...shared, name: `w${number}`, drivers: [hollowDriver()] })
process.on('message', () => {
  globalThis.gc?.()
  const [{ user, system }, { heapUsed, external }] = [process.cpuUsage(), process.memoryUsage()]
  process.send?.({ processorMs: (user + system) / 1_000, heapBytes: heapUsed + external } satisfies Usage)
})
process.send?.(manager ? { manager: await manager.invite('manager'), worker: await manager.invite('worker') } : {})

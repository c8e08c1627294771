/** One process of the surveyed app. It embeds a peer, connects as a client, or uses Redis, and runs loads on request. */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { setTimeout } from 'node:timers/promises'
import type { Peer, PeerOptions } from '../../lib/index.js'
import type { Library } from './library.js'
import type { Load, Round } from './load.js'
import { type OperationName, operations } from './operations.js'
import type { RedisSettings } from './redis-library.js'

type Settings = PeerOptions & { readonly connect?: string; readonly redis?: RedisSettings }

process.on('disconnect', () => process.exit())
let peer: Peer
let load: Load
let others = { heard: 0, stops: [] as (() => void)[] }
const profiler = new Session()
const library = await openLibrary(JSON.parse(process.argv[2]!))

const commands = {
  status: () => peer.status(),
  address: () => peer.address,
  invite: (role: 'manager' | 'worker') => peer.invite(role),
  async open({ operation, name, bytes }: { operation: OperationName; name: string; bytes: number }) {
    const text = randomBytes(bytes).toString('base64url').slice(0, bytes)
    load = await operations[operation].open({ library, name, text })
  },
  time: (round: Round) => load.time(round),
  close: async () => void (await load.close()),
  async subscribe(topic: string) {
    const own = others
    own.stops.push(await library.subscribe(topic, () => void own.heard++))
  },
  /** Resolves once each subscription has received that many messages. */
  async unsubscribe(messages: number) {
    const own = others
    others = { heard: 0, stops: [] }
    while (own.heard < messages * own.stops.length) await setTimeout(5)
    for (const stop of own.stops) stop()
  },
  async startProfile() {
    profiler.connect()
    await profiler.post('Profiler.enable')
    await profiler.post('Profiler.start')
  },
  async writeProfile(file: string) {
    writeFileSync(file, JSON.stringify((await profiler.post('Profiler.stop')).profile))
    profiler.disconnect()
  },
  cpuUs() {
    const { user, system } = process.cpuUsage()
    return user + system
  },
}

export type Commands = typeof commands

process.on('message', ([name, argument]: [keyof Commands, never]) => {
  const late = new AbortController()
  const limitMs = 30_000 + ((argument as Partial<Round> | null)?.forMs ?? 0)
  const timeout = setTimeout(limitMs, undefined, late).then(() => Promise.reject(new Error(`${name} took over ${limitMs} ms`)))
  void Promise.race([Promise.try<unknown, [never]>(commands[name], argument), timeout])
    .catch((error: Error) => ({ failure: error.message }))
    .then((response) => process.send?.([response]))
    .finally(() => late.abort())
})
process.send?.([''])

async function openLibrary({ redis, connect: url, ...options }: Settings): Promise<Library> {
  if (redis !== undefined) return await (await import('./redis-library.js')).redisLibrary(redis)
  const { connect, createPeer, skeinLibrary } = await import('./skein-library.js')
  if (url !== undefined) return skeinLibrary(await connect(url))
  peer = await createPeer(options)
  return skeinLibrary(peer)
}

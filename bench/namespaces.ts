/**
 * What a call with an access key costs among 1,000 namespaces and 10,000 keys, against a cluster with one of each. Both clusters
 * run in this process and take turns. `--namespaces N` sets another size.
 */
import { silentLogger } from '../lib/base/logger.js'
import { type Client, connect, createPeer } from '../lib/index.js'
import { machine, median, print, readArguments, timesRival } from './report.js'

const keysEach = 10
const callsPerRun = 300
const bar = 1.2

const args = process.argv.slice(2)
const sizeAt = args.indexOf('--namespaces')
const size = sizeAt === -1 ? 1_000 : Number(args.splice(sizeAt, 2)[1])
if (!Number.isInteger(size) || size < 1) throw new Error('--namespaces: expected a whole number from 1')
const { format, runs } = readArguments(args, 9)

const calls: Readonly<Record<string, (client: Client) => Promise<unknown>>> = {
  'kv.get': (client) => client.kv.get('key'),
  'kv.put': (client) => client.kv.put('key', 'value'),
  'services.list': (client) => client.services.list(),
  'services.get': (client) => client.services.get('web'),
  'configs.list': (client) => client.configs.list(),
}

/** Every namespace has a service, a config and a value. The client has a key of the last. */
async function clusterOf(namespaces: number, keys: number) {
  const peer = await createPeer({ listen: '127.0.0.1:0', logger: silentLogger })
  let key = ''
  for (let index = 0; index < namespaces; index++) {
    const { name } = await peer.namespaces.create({ name: `team-${index}`, allow: ['all'] })
    const team = peer.namespace(name)
    const [made] = await Promise.all([
      Promise.all(Array.from({ length: keys }, (_, each) => team.access.create({ name: `key-${each}`, role: 'deployer' }))),
      team.services.create({ name: 'web', task: { command: ['true'] }, mode: { replicas: 0 } }),
      team.configs.create({ name: 'settings', data: 'x' }),
      team.kv.put('key', 'value'),
    ])
    key = made[0]?.key ?? ''
  }
  return { peer, client: await connect(key) }
}

async function microsecondsOf(call: () => Promise<unknown>): Promise<number> {
  const beganMs = performance.now()
  for (let count = 0; count < callsPerRun; count++) await call()
  return Math.round(((performance.now() - beganMs) * 1_000) / callsPerRun)
}

const sides = [await clusterOf(size, keysEach), await clusterOf(1, 1)].map((side) => ({ ...side, times: [] as number[] }))
const rows = []
for (const [name, call] of Object.entries(calls)) {
  // The first run only warms up.
  for (let run = 0; run <= runs; run++)
    for (const { client, times } of run % 2 === 0 ? sides : sides.toReversed())
      times.push(await microsecondsOf(() => call(client)))
  const [many = 0, one = 0] = sides.map(({ times }) => median(times.splice(0).slice(1)))
  rows.push(timesRival(`${name}, µs`, many, one, bar, 'less'))
}
for (const { peer, client } of sides) await client.stop().then(() => peer.stop())
const note = `skein: ${size} namespaces and ${size * keysEach} keys. Rival: one of each. Medians of ${runs} runs of ${callsPerRun} calls.`
print({ machine: machine(), rows }, format, [note])

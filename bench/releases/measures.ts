/** What `bench:releases` measures. Each part takes the folders of two builds, and uses only their public API. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { Agent, get } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import type * as skein from '../../lib/index.js'
import { AppProcesses } from '../../test/cluster/features/coordination/app-processes.js'
import { freePort } from '../../test/support/ports.js'
import type { Commands } from '../apps/app.js'
import { lockTimesMs, putsPerSecond } from '../apps/loads.js'
import { runTasks } from '../many-tasks/run.js'
import { converged, firstResponse, webTask } from '../reach/cluster.js'
import { median } from '../report.js'
import { alternate, type Comparison, eachOf, type Pair } from './comparison.js'

type Builds = Pair<string>

const run = promisify(execFile)
export const entryOf = (build: string): string => pathToFileURL(join(build, 'index.js')).href
/** Many short rounds let both sides meet the same changes in the machine's speed. */
const roundMs = 400

export async function idleRows(builds: Builds, runs: number): Promise<Comparison[]> {
  await using ours = await clusterOf(builds.ours)
  await using released = await clusterOf(builds.released)
  const rows: Comparison[] = []
  const apps = {
    leader: { ours: ours.leader, released: released.leader },
    worker: { ours: await ours.apps.add('worker'), released: await released.apps.add('worker') },
  }
  await sleep(19_000) // V8 collects the garbage of the start after 8 s, or after 16 s
  for (const [role, sides] of Object.entries(apps)) {
    const forMs = 2_000
    const usages = await alternate(sides, runs, async (app) => {
      const before = await app.call('usage')
      await sleep(forMs)
      const { cpuMs, megabytes } = await app.call('usage')
      return { percent: (100 * (cpuMs - before.cpuMs)) / forMs, megabytes }
    })
    rows.push(
      { name: `an idle ${role}, resident MB`, better: 'less', samples: eachOf(usages, ({ megabytes }) => megabytes) },
      {
        name: `an idle ${role}, % of a core`,
        better: 'less',
        resolution: 0.1,
        samples: eachOf(usages, ({ percent }) => percent),
      },
    )
  }
  return rows
}

export async function callRows(builds: Builds, runs: number, isWanted: (row: string) => boolean): Promise<Comparison[]> {
  await using ours = await clusterOf(builds.ours)
  await using released = await clusterOf(builds.released)
  type Side = typeof ours
  const puts = (clients: number) => (side: Side) =>
    putsPerSecond((key, value) => side.client.kv.put(key, value), { clients, forMs: roundMs })
  const reads = (side: Side) => putsPerSecond((key) => side.client.kv.get(key), { clients: 16, forMs: roundMs })
  const rows: Comparison[] = []
  for (const [name, better, sample] of [
    ['kv.put over connect(), 64 clients, a second', 'more', puts(64)],
    ['kv.put over connect(), 16 clients, a second', 'more', puts(16)],
    ['kv.put over connect(), 1 client, a second', 'more', puts(1)],
    ['kv.get over connect(), 16 clients, a second', 'more', reads],
    ['a lock acquired and released, ms', 'less', async (side: Side) => median(await lockTimesMs(side.client, 100))],
    ['jobs a second', 'more', (side: Side) => side.leader.call('jobs', 3_000)],
  ] as const) {
    if (!isWanted(name)) continue
    // The first releases have no locks or queues.
    if (name.includes('lock') && released.client.locks === undefined) continue
    if (name.includes('jobs') && !existsSync(join(builds.released, 'queue.js'))) continue
    await alternate({ ours, released }, 4, sample) // V8 compiles the hot code meanwhile
    rows.push({ name, better, samples: await alternate({ ours, released }, 5 * runs, sample) })
  }
  const name = 'skein service ls, ms'
  if (!isWanted(name)) return rows
  const commands = await alternate({ ours, released }, 5 * runs, async ({ build, url }) => {
    const beganMs = performance.now()
    await run(process.execPath, [join(build, 'cli.js'), 'service', 'ls'], { env: { ...process.env, SKEIN_CONNECT: url } })
    return performance.now() - beganMs
  })
  return [...rows, { name, better: 'less', samples: commands }]
}

export async function routeRows(builds: Builds, runs: number): Promise<Comparison[]> {
  await using ours = await siteOf(builds.ours)
  await using released = await siteOf(builds.released)
  const sample = ({ request }: typeof ours) => putsPerSecond(request, { clients: 32, forMs: roundMs })
  await alternate({ ours, released }, 8, sample)
  return [{ name: 'requests by route, a second', better: 'more', samples: await alternate({ ours, released }, 5 * runs, sample) }]
}

/** One run for each side, whatever `runs` is: a run takes most of a minute. */
export async function taskRows(builds: Builds): Promise<Comparison[]> {
  const runs = await alternate(builds, 1, (build) => runTasks(join(build, 'index.js'), 100_000, 20))
  return [
    { name: '100,000 tasks run, s', better: 'less', samples: eachOf(runs, ({ seconds }) => seconds) },
    {
      name: "a manager's memory for each task, bytes",
      better: 'less',
      samples: eachOf(runs, ({ bytesPerTask }) => bytesPerTask),
    },
  ]
}

/** Three managers with directories, and a client of the same build at the leader. */
async function clusterOf(build: string) {
  const apps = new AppProcesses<Commands>(new URL('../apps/app.js', import.meta.url), { entry: entryOf(build) })
  try {
    await apps.startManagers()
    const leader = await apps.leader()
    const url = (await leader.call('invite', 'manager')).replace(/@.*/, `@${await leader.call('address')}`)
    const { connect }: typeof skein = await import(entryOf(build))
    const client = await connect(url)
    return {
      build,
      apps,
      leader,
      url,
      client,
      [Symbol.asyncDispose]: () => client.stop().finally(() => apps[Symbol.asyncDispose]()),
    }
  } catch (error) {
    await apps[Symbol.asyncDispose]()
    throw error
  }
}

export function requestRoute(port: number, agent: Agent): Promise<void> {
  return new Promise((resolve, reject) => {
    get({ host: '127.0.0.1', port, agent, headers: { host: 'web' } }, (response) => {
      if (response.statusCode !== 200) reject(new Error(`status ${response.statusCode}`))
      response.resume().on('end', resolve)
    }).on('error', reject)
  })
}

/** One peer with one task behind a route. */
async function siteOf(build: string) {
  const { createPeer }: typeof skein = await import(entryOf(build))
  const [port, agent] = [await freePort(), new Agent({ keepAlive: true })]
  const peer = await createPeer({ listen: '127.0.0.1:0', httpPort: port })
  const request = (): Promise<void> => requestRoute(port, agent)
  const stop = async (): Promise<void> => {
    agent.destroy()
    await peer.stop({ timeoutMs: 0 })
  }
  try {
    await peer.services.create({ name: 'web', task: webTask, routes: [{ host: 'web' }] })
    await converged(peer, 'web')
    await firstResponse(request)
    return { request, [Symbol.asyncDispose]: stop }
  } catch (error) {
    await stop()
    throw error
  }
}

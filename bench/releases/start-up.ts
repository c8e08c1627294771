/** Measures what each of skein's programs costs to start: a peer, a client's import, a proxy, and the demo. Linux only. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type * as skein from '../../lib/index.js'
import { AppProcesses } from '../../test/cluster/features/coordination/app-processes.js'
import { freePort } from '../../test/support/ports.js'
import type { Commands } from '../apps/app.js'
import { firstResponse, webTask } from '../reach/cluster.js'
import { alternate, type Comparison, eachOf, type Pair } from './comparison.js'
import { entryOf } from './measures.js'
import { proxyUsage } from './proxy-usage.js'
import type { StartCosts } from './start.js'

export async function startRows(builds: Pair<string>, runs: number): Promise<Comparison[]> {
  const program = fileURLToPath(new URL('start.js', import.meta.url))
  const starts = await alternate(builds, 5 * runs, async (build) => {
    const { stdout } = await promisify(execFile)(process.execPath, [program, entryOf(build)])
    return JSON.parse(stdout) as StartCosts
  })
  const row = (name: string, key: keyof StartCosts): Comparison => ({
    name,
    better: 'less',
    samples: eachOf(starts, (costs) => costs[key]),
  })
  return [
    row('import alone, CPU ms', 'importCpuMs'),
    row('import and createPeer, ms', 'wallMs'),
    row('import and createPeer, CPU ms', 'cpuMs'),
    row("a peer's heap after createPeer, MB", 'heapMegabytes'),
  ]
}

export async function proxyStartRows(builds: Pair<string>, runs: number): Promise<Comparison[]> {
  const started: AsyncDisposable[] = []
  try {
    const proxies = await alternate(builds, 2 * runs + 1, async (build) => {
      const apps = new AppProcesses<Commands>(new URL('../apps/app.js', import.meta.url), { entry: entryOf(build) })
      started.push(apps)
      // Without a directory, a peer's proxy and tasks end with it.
      const [manager, port] = [await apps.add('manager', { dir: undefined, publishAddress: '127.0.0.1' }), await freePort()]
      const { connect }: typeof skein = await import(entryOf(build))
      await using client = await connect(await manager.call('invite', 'manager'))
      await client.services.create({ name: 'web', task: webTask, ports: [{ published: port }] }, { wait: true })
      await firstResponse(async () => (await fetch(`http://127.0.0.1:${port}`)).text())
      const pid = await manager.call('pid')
      return { pid, cpuMs: proxyUsage(pid).cpuMs }
    })
    await sleep(10_000) // V8 collects the garbage of the start after 8 s
    return [
      { name: "a proxy's start, CPU ms", better: 'less', samples: eachOf(proxies, ({ cpuMs }) => cpuMs) },
      {
        name: 'an idle proxy with one port, resident MB',
        better: 'less',
        samples: eachOf(proxies, ({ pid }) => proxyUsage(pid).megabytes),
      },
    ]
  } finally {
    await Promise.all(started.map((apps) => apps[Symbol.asyncDispose]()))
  }
}

export async function demoRows(builds: Pair<string>, runs: number): Promise<Comparison[]> {
  return [
    { name: 'the demo, until its replicas run, ms', better: 'less', samples: await alternate(builds, 2 * runs + 1, demoMs) },
  ]
}

async function demoMs(build: string): Promise<number> {
  const beganMs = performance.now()
  const demo = spawn(process.execPath, [join(build, 'cli.js'), 'demo', '--script'], { stdio: ['ignore', 'pipe', 'ignore'] })
  const closed = once(demo, 'close')
  try {
    for await (const line of createInterface({ input: demo.stdout }))
      if (/✔ 5 of 5/.test(line)) return performance.now() - beganMs
    throw new Error('the demo ended before its replicas ran')
  } finally {
    demo.kill() // it then stops its peers
    demo.stdout.resume()
    await closed
  }
}

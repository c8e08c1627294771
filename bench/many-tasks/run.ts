/** Creates many tasks at once through three managers, and waits until all of them run. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type * as skein from '../../lib/index.js'
import type { Invites, PartOptions, Usage } from './part.js'

export interface Run {
  readonly seconds: number
  readonly elections: number
  /** Of the first manager, which leads. */
  readonly bytesPerTask: number
  readonly leaderMsPerTask: number
  readonly workersMsPerTask: number
}

const replicasMax = 100_000
const timeoutMs = 900_000
const call = { deadlineMs: 60_000 }

/** @param entry The entry file of the release to run. */
export async function runTasks(entry: string, tasks: number, workers: number): Promise<Run> {
  const top = mkdtempSync(join(tmpdir(), 'skein-many-'))
  const parts: ChildProcess[] = []
  const start = (options: Omit<PartOptions, 'entry'>): Promise<Invites> => {
    const part = fork(fileURLToPath(new URL('part.js', import.meta.url)), [JSON.stringify({ entry, ...options })], {
      execArgv: ['--expose-gc', '--max-old-space-size=8000'],
    })
    parts.push(part)
    return responseOf(part)
  }
  const usages = (): Promise<Usage[]> => Promise.all(parts.map((part) => responseOf<Usage>(part, 'usage')))
  try {
    const invites = await start({ dir: join(top, '1') })
    for (const name of ['2', '3']) await start({ dir: join(top, name), join: invites.manager })
    await start({ join: invites.worker, workers })
    await sleep(2_000)
    const { connect } = (await import(pathToFileURL(entry).href)) as typeof skein
    await using client = await connect(invites.manager, { discover: true })
    const { term } = await client.clusterStatus()
    const before = await usages()
    const seconds = await createAndWait(client, tasks)
    const after = await usages()
    const elections = (await client.clusterStatus()).term - term
    const perTask = (part: number, metric: keyof Usage): number =>
      ((after[part]?.[metric] ?? 0) - (before[part]?.[metric] ?? 0)) / tasks
    return {
      seconds,
      elections,
      bytesPerTask: perTask(0, 'heapBytes'),
      leaderMsPerTask: perTask(0, 'processorMs'),
      workersMsPerTask: perTask(3, 'processorMs'),
    }
  } finally {
    await Promise.all(parts.filter((part) => part.kill('SIGKILL')).map((part) => once(part, 'exit')))
    rmSync(top, { recursive: true, force: true })
  }
}

/** Returns the seconds until all tasks run. */
async function createAndWait({ services }: Pick<skein.Cluster, 'services'>, tasks: number): Promise<number> {
  const fromMs = performance.now()
  for (let made = 0; made < tasks; made += replicasMax) {
    const mode = { replicas: Math.min(replicasMax, tasks - made) }
    await services.create({ name: `s${made}`, mode, task: { driver: 'hollow', command: ['x'] } }, call)
  }
  let running = 0
  while (running < tasks) {
    if (performance.now() - fromMs > timeoutMs) throw new Error(`${running} of ${tasks} run after ${timeoutMs / 1_000} s`)
    await sleep(500)
    // A call fails while the managers elect a leader, and elections are counted.
    const list = await services.list({}, call).catch(() => undefined)
    running = list?.items.reduce((sum, service) => sum + service.running, 0) ?? running
  }
  return (performance.now() - fromMs) / 1_000
}

function responseOf<Reply>(part: ChildProcess, question?: string): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const ended = (): void => reject(new Error('a process of the cluster has ended'))
    part.once('exit', ended).once('message', (response) => {
      part.off('exit', ended)
      resolve(response as Reply)
    })
    if (question !== undefined) part.send(question)
  })
}

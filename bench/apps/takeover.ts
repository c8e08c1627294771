/** How long work pauses when its process is killed, stopped, paused or cut off. */
import { setTimeout } from 'node:timers/promises'
import { systemClock } from '../../lib/base/system.js'
import { type App, AppProcesses } from '../../test/cluster/features/coordination/app-processes.js'
import type { Commands } from '../../test/cluster/features/coordination/peer-process.js'
import { eventually } from '../../test/support/cluster.js'
import { atLeast, atMost, median, type Row } from '../report.js'

type Holder = App<Commands>

const leaseMs = 3_000
/** A lease counts from its last renewal, which is up to a fifth of the lease before the fault. */
const leaseLeftMs = leaseMs * 0.8

export async function takeoverRows(runs: number): Promise<readonly Row[]> {
  await using cluster = new AppProcesses<Commands>()
  await cluster.startManagers()
  const managers = [...cluster.apps]
  const workers = [await cluster.add('worker'), await cluster.add('worker')]
  const rows: Row[] = []
  for (const [name, title, apps] of [
    ['exporter', 'singleton on a worker', workers],
    ['leader', 'leader work', managers],
  ] as const) {
    const latest = () => cluster.history.findLast((event) => event.name === name && event.type === 'begin')
    const offer = (app: Holder) => app.call('offer', { name, leaseMs })
    const restart = async (app: Holder): Promise<void> => {
      await app.kill()
      await app.start()
      await offer(app)
    }
    const measure = async (count: number, inject: (app: Holder) => unknown): Promise<number> => {
      const times: number[] = []
      while (times.length < count) {
        await cluster.leader()
        await setTimeout(500) // the restarted process gets into the queue
        const { node } = await eventually('a holder', async () => latest())
        const [holder, faultMs] = [apps.find(({ id }) => id === node)!, systemClock.now()]
        await inject(holder)
        const next = await eventually('another holder', async () => (latest()?.node === node ? undefined : latest()))
        times.push(next.atMs - faultMs)
        await restart(holder)
      }
      return Math.round(median(times))
    }
    for (const app of apps) await offer(app)
    const metric = (fault: string): string => `${title} begins elsewhere after ${fault}, ms`
    rows.push(
      atMost(metric('a kill'), await measure(runs, (app) => app.kill()), 1_000, 'ms'),
      atMost(metric('an orderly stop'), await measure(runs, (app) => app.call('stop')), 100, 'ms'),
      atLeast(metric(`a pause, lease ${leaseMs}`), await measure(1, (app) => app.signal('SIGSTOP')), leaseLeftMs, 'ms'),
      atLeast(metric(`a cut, lease ${leaseMs}`), await measure(1, (app) => app.call('cut')), leaseLeftMs, 'ms'),
    )
  }
  return rows
}

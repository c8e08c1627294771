/**
 * Whether three managers stay flat under churn. The first part fills their histories, and two more repeat the same work.
 * Needs Linux and busybox. Options: --snapshots DIR (heap snapshots of each manager) --format json.
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { AppProcesses } from '../test/features/coordination/app-processes.js'
import { freePorts } from '../test/support/ports.js'
import type { Commands } from './apps/app.js'
import { atMost, machine, print, type Row, toTell } from './report.js'
import { churnOf, connect } from './soak/churn.js'

const { snapshots, format } = parseArgs({ options: { snapshots: { type: 'string' }, format: { type: 'string' } } }).values
/** Keys expire, and leases and links close. */
const settleMs = 20_000

async function soak(): Promise<readonly Row[]> {
  await using processes = new AppProcesses<Commands>(new URL('./apps/app.js', import.meta.url))
  const ports = await freePorts(3)
  for (const httpPort of ports) await processes.add('manager', { httpPort, httpsPort: 0, publishAddress: '127.0.0.1' })
  const invitation = await (await processes.leader()).call('invite', 'manager')
  await using cluster = await connect(invitation)
  const churn = await churnOf(cluster, invitation, ports[0]!)

  async function measure(name: string) {
    const managers = await Promise.all(processes.apps.map((app) => app.call('retained')))
    for (const [at, app] of processes.apps.entries())
      if (snapshots !== undefined) await app.call('heapSnapshot', join(snapshots, `${name}-m${at + 1}.heapsnapshot`))
    const du = (unit: string) => Number.parseInt(execFileSync('du', ['-s', unit, processes.dir], { encoding: 'utf8' }), 10) / 3
    return managers.map((each) => ({ ...each, diskMb: du('-m'), files: du('--inodes') }))
  }

  async function runPart(part: number) {
    const loops = churn.flatMap(({ count, inFlight, step }) =>
      Array.from({ length: inFlight }, async (_, first) => {
        for (let number = first; number < count; number += inFlight) await step(part * count + number)
      }),
    )
    await Promise.all(loops)
    await setTimeout(settleMs)
    return await measure(`part-${part}`)
  }

  const [fresh, full, second, third] = [await measure('fresh'), await runPart(1), await runPart(2), await runPart(3)]
  type Figure = keyof (typeof fresh)[number]
  const most = (values: readonly number[]): number => Math.round(10 * Math.max(...values)) / 10
  const growthRows = (part: string, before: typeof fresh, after: typeof fresh): Row[] => {
    const growth = (figure: Figure): number => most(after.map((each, at) => each[figure] - before[at]![figure]))
    return [
      atMost(`${part}: heap growth, MB`, growth('heapMb'), 5, 'MB'),
      atMost(`${part}: more file descriptors`, growth('descriptors'), 20, ''),
      toTell(`${part}: directory growth, MB`, growth('diskMb'), null, 'less'),
      toTell(`${part}: more files`, growth('files'), null, 'less'),
    ]
  }
  const told = (words: string, managers: typeof fresh, figure: Figure) =>
    toTell(words, most(managers.map((each) => each[figure])), null, 'less')
  return [
    told('heap of a new manager, MB', fresh, 'heapMb'),
    told('heap with full histories, MB', full, 'heapMb'),
    told('directory with full histories, MB', full, 'diskMb'),
    ...growthRows('second part', full, second),
    ...growthRows('third part', second, third),
  ]
}

const rows = await soak()
print({ machine: machine(), rows }, format === 'json' ? format : 'text', [
  'The heap includes buffers, and is that of the worst manager after a garbage collection. Disk figures are means.',
])
process.exitCode = rows.every(({ ok }) => ok) ? 0 : 1

/**
 * Whether three managers stay flat under churn. The first part fills their histories, and further parts repeat the same work
 * until the longest history, one hour, has passed.
 * test/virtual/control/manager/heap.release.test.ts does the same in virtual time.
 * Needs Linux and busybox. Options: --minutes N --snapshots DIR (heap snapshots of each manager) --format json.
 */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { AppProcesses } from '../test/cluster/features/coordination/app-processes.js'
import { eventually } from '../test/support/cluster.js'
import { freePorts } from '../test/support/ports.js'
import type { Commands } from './apps/app.js'
import { atMost, informationalRow, machine, print, type Row } from './report.js'
import { churnOf } from './soak/churn.js'

const npm = new URL('../npm/', import.meta.url)
const { connect }: typeof import('../lib/index.js') = await import(`${npm}index.js`)
const { createQueue }: typeof import('../lib/entries/queue.js') = await import(`${npm}queue.js`)

const text = { type: 'string' } as const
const { snapshots, format, minutes = '70' } = parseArgs({ options: { snapshots: text, format: text, minutes: text } }).values
if (!(Number(minutes) >= 0)) throw new Error(`--minutes ${minutes}: expected a number`)
/** Keys expire, and leases and links close. */
const settleMs = 20_000

const previewOf = (name: string): string => `
services:
  web:
    command: [sh, -c, 'echo up; exec busybox httpd -f -h /etc -p 127.0.0.1:$$PORT']
    secrets: [token]
    stop_grace_period: 1s
    x-skein-routes: [{ host: ${name}.test }]
    deploy: { replicas: 2, update_config: { monitor: 200ms } }
secrets:
  token: { file: token }
`

async function soak(): Promise<readonly Row[]> {
  await using processes = new AppProcesses<Commands>(new URL('./apps/app.js', import.meta.url))
  const ports = await freePorts(3)
  for (const httpPort of ports) await processes.add('manager', { httpPort, httpsPort: 0, publishAddress: '127.0.0.1' })
  const invitation = await (await processes.leader()).call('invite', 'manager')
  await using cluster = await connect(invitation)
  const churn = await churnOf(cluster, { createQueue, connect: () => connect(invitation), deploy })

  async function deploy(name: string): Promise<void> {
    await cluster.stacks.deploy({ name, files: { token: name }, text: previewOf(name) })
    await eventually(`the first node serves ${name}`, async () => {
      const request = get({ host: '127.0.0.1', port: ports[0], path: '/hosts', headers: { host: `${name}.test` }, agent: false })
      const [response] = (await once(request, 'response')) as [IncomingMessage]
      return response.resume().statusCode === 200
    })
  }

  async function measure(name: string) {
    const managers = await Promise.all(processes.apps.map((app) => app.call('retained')))
    for (const [at, app] of processes.apps.entries())
      if (snapshots !== undefined) await app.call('heapSnapshot', join(snapshots, `${name}-m${at + 1}.heapsnapshot`))
    const du = (unit: string) => Number.parseInt(execFileSync('du', ['-s', unit, processes.dir], { encoding: 'utf8' }), 10) / 3
    return managers.map((each) => ({ ...each, diskMb: du('-m'), files: du('--inodes') }))
  }

  async function runPart(part: number) {
    await churn(part)
    await setTimeout(settleMs)
    return await measure(`part-${part}`)
  }

  const [fresh, full] = [await measure('fresh'), await runPart(1)]
  let [previous, last] = [full, await runPart(2)]
  for (let part = 3; performance.now() < Number(minutes) * 60_000; part++) [previous, last] = [last, await runPart(part)]
  type Metric = keyof (typeof fresh)[number]
  const most = (values: readonly number[]): number => Math.round(10 * Math.max(...values)) / 10
  const growthRows = (part: string, before: typeof fresh, after: typeof fresh): Row[] => {
    const growth = (metric: Metric): number => most(after.map((each, at) => each[metric] - before[at]![metric]))
    return [
      atMost(`${part}: heap growth, MB`, growth('heapMb'), 1, 'MB'),
      atMost(`${part}: more file descriptors`, growth('descriptors'), 20, ''),
      informationalRow(`${part}: directory growth, MB`, growth('diskMb'), null, 'less'),
      informationalRow(`${part}: more files`, growth('files'), null, 'less'),
    ]
  }
  const infoRow = (label: string, managers: typeof fresh, metric: Metric) =>
    informationalRow(label, most(managers.map((each) => each[metric])), null, 'less')
  return [
    infoRow('heap of a new manager, MB', fresh, 'heapMb'),
    infoRow('heap with full histories, MB', full, 'heapMb'),
    infoRow('directory with full histories, MB', full, 'diskMb'),
    ...growthRows('last part', previous, last),
  ]
}

const rows = await soak()
print({ machine: machine(), rows }, format === 'json' ? format : 'text', [
  'The heap includes buffers, and is that of the worst manager after a garbage collection. Disk figures are means.',
])
process.exitCode = rows.every(({ ok }) => ok) ? 0 : 1

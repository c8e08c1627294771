/**
 * Places the tasks that ran at the start of Google's cluster trace of 2011 on its machines, by priority and with `binpack`.
 * The tasks ask for more than the machines have. Data: Google cluster-usage traces (Wilkes, Reiss, Hellerstein), CC BY 4.0.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { chunksOf } from '../../lib/control/orchestrator/chunks.js'
import { planServices } from '../../lib/control/orchestrator/index.js'
import { placementSteps } from '../../lib/scheduler/index.js'
import { BenchCluster } from '../../test/unit/control/orchestrator/bench-cluster.js'
import { atLeast, atMost, informationalRow, type Row, skipped } from '../report.js'

const dir = join(
  process.env.SKEIN_TRACES ?? fileURLToPath(new URL('../../../../shared/data/traces', import.meta.url)),
  'google-2011',
)
/** The trace gives parts of its largest machine. With these sizes, rounding to whole units changes no part by 0.01 %. */
const largest = { cpus: 1_000, memoryBytes: 2 ** 40 }
const productionPriority = 9

export function measureGoogle(): readonly Row[] {
  if (!existsSync(dir)) return [skipped('Google trace', '≥ 91 %', `no ${dir}; set SKEIN_TRACES`)]
  const [full, ample] = [place(1), place(1.5)]
  return [
    atLeast('Google trace: CPU allocated', full.cpuPercent, 91, '%'),
    atMost(`Google trace: unplaced tasks of priority ${productionPriority} or more`, full.unplacedProduction, 0, 'tasks'),
    informationalRow(`Google trace: tasks placed, of ${full.tasks}`, full.tasks - full.unplaced, null, 'more'),
    informationalRow('Google trace: seconds of processor to place and apply', full.seconds, null, 'less'),
    atMost('Google trace on 1.5× the capacity: unplaced tasks', ample.unplaced, 0, 'tasks'),
  ]
}

function rowsOf(file: string): readonly (readonly number[])[] {
  const [, ...lines] = readFileSync(join(dir, file), 'utf8').trim().split('\n')
  return lines.map((line) => line.split(',').map(Number))
}

export function place(scale: number) {
  const cluster = new BenchCluster()
  const { tables } = cluster
  let capacity = 0
  for (const [at, [, cpu = 0, memory = 0]] of rowsOf('machines-t0.csv').entries()) {
    const cpus = Math.round(cpu * scale * largest.cpus)
    capacity += cpus
    cluster.node(`m${at}x`, { cpus, memoryBytes: Math.round(memory * scale * largest.memoryBytes) })
  }
  const groups = rowsOf('groups.csv')
    .filter(([submitSeconds]) => submitSeconds === 0)
    .map(([, , cpu = 0, memory = 0, , priority = 0, , isApart, replicas = 0], at) => {
      const cpus = cpu * largest.cpus
      const reserve = { ...(cpus > 0 && { cpus }), memoryBytes: Math.round(memory * largest.memoryBytes) }
      const placement = { strategy: 'binpack', maxPerNode: isApart ? 1 : 0 } as const
      const id = cluster.service(`g${at}x`, {
        replicas,
        priority,
        placement,
        task: { command: ['true'], resources: { reserve } },
      })
      return { id, cpus, priority, replicas }
    })
  const before = process.cpuUsage()
  for (const planner of [planServices, placementSteps])
    for (const { ops } of planner(tables, cluster.nowMs)) for (const chunk of chunksOf(ops)) cluster.apply(...chunk)
  const { user, system } = process.cpuUsage(before)
  const sum = (of: (group: (typeof groups)[number], unplaced: number) => number): number =>
    groups.reduce((total, group) => total + of(group, tables.taskCounts(group.id).pendingCount), 0)
  return {
    tasks: sum(({ replicas }) => replicas),
    unplaced: sum((_, unplaced) => unplaced),
    unplacedProduction: sum(({ priority }, unplaced) => (priority >= productionPriority ? unplaced : 0)),
    cpuPercent: Math.floor((sum(({ cpus, replicas }, unplaced) => cpus * (replicas - unplaced)) / capacity) * 10_000) / 100,
    seconds: Math.round((user + system) / 1e5) / 10,
  }
}

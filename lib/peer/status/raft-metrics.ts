import type { RaftRunnerMetrics, Summary } from '../../raft/runner/index.js'

/** All other numeric metrics are counters. */
const gauges: ReadonlySet<keyof RaftRunnerMetrics> = new Set([
  'isLeader',
  'hasLeader',
  'term',
  'commitIndex',
  'appliedIndex',
  'lastIndex',
  'voters',
  'learners',
  'leaderContactSeconds',
  'pendingProposals',
  'pendingReads',
  'entriesPerFsync',
  'walSegments',
])

/** Raft's metrics under their public names: prefix `skein_raft_`, snake case, and `_total` for counters. */
export function raftMetricsOf(metrics: RaftRunnerMetrics): Readonly<Record<string, number | Summary>> {
  return Object.fromEntries(Object.entries(metrics).map(([name, value]) => [publicName(name, typeof value), value]))
}

function publicName(name: string, type: string): string {
  const snakeCase = name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
  const counts = type === 'number' && !(gauges as ReadonlySet<string>).has(name)
  return `skein_raft_${snakeCase}${counts ? '_total' : ''}`
}

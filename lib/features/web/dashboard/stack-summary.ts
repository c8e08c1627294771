/** Sums up the services of a stack for its row on the dashboard's overview. Runs in the browser. */
import type { DashboardMetrics, ServiceRow } from './protocol.js'
import { compareTones } from './summary.js'

type Members = readonly [ServiceRow, ...ServiceRow[]]

/** The state of the worst service, and how many share it. A healthy stack still tells of its stopped services. */
export function stackState(services: Members): Pick<ServiceRow, 'state' | 'tone'> {
  const worst = services.reduce((a, b) => (compareTones(a.tone, b.tone) <= 0 ? a : b))
  const inState = (state: string): ServiceRow | undefined => services.find((each) => each.state === state)
  const { state, tone } = worst.tone === 'ok' ? (inState('stopped') ?? inState('running') ?? worst) : worst
  if (tone === 'ok') return { tone, state }
  const count = services.filter((each) => each.state === state).length
  return { tone, state: count === services.length ? state : `${count} of ${services.length} ${state}` }
}

/** A service's surplus tasks during an update do not make up for another's missing ones. Jobs are left out. */
export function stackTasks(services: Members): Pick<ServiceRow, 'desired' | 'reached'> {
  const lasting = services.filter(({ isJob, state }) => !isJob && state !== 'stopped')
  return {
    desired: sumOf(lasting.map(({ desired }) => desired)),
    reached: sumOf(lasting.map(({ desired, reached }) => Math.min(desired, reached))),
  }
}

/** Latency is the mean of all requests. A metric that no service has is absent. */
export function stackUsage(usages: readonly DashboardMetrics[]): DashboardMetrics {
  const totals = (['cpus', 'memoryBytes', 'requestsPerSecond', 'errorsPerSecond'] as const).flatMap((name) => {
    const values = usages.flatMap((usage) => usage[name] ?? [])
    return values.length === 0 ? [] : [[name, sumOf(values)]]
  })
  const timed = usages.filter(({ latencyMs }) => latencyMs !== undefined)
  const requests = sumOf(timed.map(({ requestsPerSecond = 0 }) => requestsPerSecond))
  const waitedMs = sumOf(timed.map(({ requestsPerSecond = 0, latencyMs = 0 }) => requestsPerSecond * latencyMs))
  return { ...Object.fromEntries(totals), ...(requests > 0 && { latencyMs: waitedMs / requests }) }
}

function sumOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0)
}

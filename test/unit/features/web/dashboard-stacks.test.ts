/** Tests how the dashboard's overview sums up the services of a stack. */
import t from 'tap'
import type { ServiceRow } from '../../../../lib/features/web/dashboard/protocol.js'
import { stackState, stackTasks, stackUsage } from '../../../../lib/features/web/dashboard/stack-summary.js'

const running = { state: 'running', tone: 'ok', desired: 2, reached: 2, isJob: false } as ServiceRow
const down: ServiceRow = { ...running, state: 'not running', tone: 'bad', reached: 0 }
const surging: ServiceRow = { ...running, state: 'updating', tone: 'busy', reached: 3 }
const stopped: ServiceRow = { ...running, state: 'stopped', tone: 'off', reached: 0 }
const migration: ServiceRow = { ...running, state: 'succeeded', isJob: true }

t.test('a stack has the state of its worst service, and the tasks of its lasting ones', async (t) => {
  for (const [services, expected] of [
    [[migration, running], 'ok running 2/2'],
    [[surging, down], 'bad 1 of 2 not running 2/4'],
    [[running, stopped], 'off 1 of 2 stopped 2/2'],
    [[running, { ...stopped, state: 'asleep', desired: 0 }], 'ok running 2/2'],
    [[stopped, stopped], 'off stopped 0/0'],
  ] as const) {
    const [{ tone, state }, { reached, desired }] = [stackState(services), stackTasks(services)]
    t.equal(`${tone} ${state} ${reached}/${desired}`, expected)
  }
})

t.test('usage is added up, and latency is weighted by requests', async (t) => {
  const usages = [{ cpus: 1, requestsPerSecond: 3, latencyMs: 10 }, { requestsPerSecond: 1, latencyMs: 50 }, { cpus: 0.5 }]
  t.strictSame(stackUsage(usages), { cpus: 1.5, requestsPerSecond: 4, latencyMs: 20 })
  t.strictSame(stackUsage([]), {})
})

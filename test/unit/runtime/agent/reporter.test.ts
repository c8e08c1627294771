/**
 * Tests `StatusReporter`, which batches a node's task states and sends them to the leader over the node's session. Its optional
 * argument also publishes states through gossip, which needs no leader.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { canAdvance, type TaskState, taskStateRank, taskStates } from '../../../../lib/model/tasks/task.js'
import type { TaskReport } from '../../../../lib/protocol/contract/peers/session.js'
import { reportsMax, StatusReporter } from '../../../../lib/runtime/agent/reporter.js'
import { settle } from './fakes.js'

const report = (id: string, state: TaskState): TaskReport => ({ id, state, message: state })
/** Ignores the task ids that the leader's response tells the node to forget. */
const ignoreForget = (): void => {}

/** Resolves when all reports have been acknowledged. */
async function flushed(reporter: StatusReporter): Promise<void> {
  while (reporter.due(1).length > 0) await settle(1)
}

/** Runs a reporter for one session; resolves when that is over. */
function session(
  t: { teardown(action: () => unknown): void },
  reporter: StatusReporter,
  send: (reports: readonly TaskReport[]) => Promise<void>,
) {
  const over = new AbortController()
  t.teardown(() => over.abort())
  const ended = reporter
    .run(
      async (reports) => {
        await send(reports)
        return { forget: [] }
      },
      ignoreForget,
      over.signal,
    )
    .catch((error: unknown) => error)
  return { ended, end: () => over.abort() }
}

t.test('while a message is under way changes gather, and only the latest of each task is sent', async (t) => {
  const reporter = new StatusReporter()
  const sent: string[][] = []
  const gate = Promise.withResolvers<void>()
  reporter.update(report('a', 'accepted'))
  session(t, reporter, async (reports) => {
    sent.push(reports.map(({ id, state }) => `${id} ${state}`))
    if (sent.length === 1) await gate.promise
  })
  for (const state of ['preparing', 'ready', 'running'] as const) for (const id of ['a', 'b']) reporter.update(report(id, state))
  gate.resolve()
  await flushed(reporter)
  t.same(sent, [['a accepted'], ['a running', 'b running']])
})

t.test('no message is longer than its bound', async (t) => {
  const reporter = new StatusReporter()
  for (let i = 0; i < reportsMax * 2 + 5; i++) reporter.update(report(`t${i}`, 'running'))
  const sizes: number[] = []
  session(t, reporter, async (reports) => void sizes.push(reports.length))
  await flushed(reporter)
  t.same(sizes, [reportsMax, reportsMax, 5])
})

t.test('a failed message loses nothing, and the next session begins with everything', async (t) => {
  const reporter = new StatusReporter()
  reporter.update(report('a', 'running'))
  reporter.update(report('b', 'running'))
  const first: string[] = []
  const one = session(t, reporter, async (reports) => void first.push(...reports.map(({ id }) => id)))
  await flushed(reporter)
  reporter.update(report('a', 'failed'))
  one.end()
  await one.ended
  const broken = session(t, reporter, async () => {
    throw new Error('link error')
  })
  t.match(await broken.ended, { message: 'link error' })
  const last: string[] = []
  session(t, reporter, async (reports) => void last.push(...reports.map(({ id, state }) => `${id} ${state}`)))
  await flushed(reporter)
  t.same(last.sort(), ['a failed', 'b running'])
})

t.test('a forgotten task is not reported again', async (t) => {
  const reporter = new StatusReporter()
  reporter.update(report('a', 'running'))
  reporter.forget('a')
  let messages = 0
  session(t, reporter, async () => void messages++)
  await flushed(reporter)
  await settle()
  t.equal(messages, 0)
})

t.test('the reported states of a task only advance, in whatever order updates arrive', async (t) => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.constantFrom('a', 'b'), fc.constantFrom(...taskStates), fc.boolean())), async (updates) => {
      const reporter = new StatusReporter()
      const sent = new Map<string, TaskState[]>()
      const over = session(t, reporter, async (reports) => {
        for (const { id, state } of reports) sent.set(id, [...(sent.get(id) ?? []), state])
      })
      const highest = new Map<string, TaskState>()
      for (const [id, state, isPause] of updates) {
        const before = highest.get(id)
        if (before === undefined || canAdvance(before, state)) highest.set(id, state)
        reporter.update(report(id, state))
        if (isPause) await flushed(reporter)
      }
      await flushed(reporter)
      over.end()
      await over.ended
      for (const [id, states] of sent) {
        const isRising = states.every((state, i) => i === 0 || taskStateRank(state) > taskStateRank(states[i - 1] as TaskState))
        if (!isRising || states.at(-1) !== highest.get(id)) return false
      }
      return sent.size === highest.size
    }),
  )
})

t.test('due returns unacknowledged reports up to the limit, terminal states first', async (t) => {
  const reporter = new StatusReporter()
  reporter.update(report('a', 'running'))
  reporter.update(report('b', 'failed'))
  t.same(
    reporter.due(2).map(({ id }) => id),
    ['b', 'a'],
  )
  const { end, ended } = session(t, reporter, async () => undefined)
  await settle()
  t.same(reporter.due(9), [], 'acknowledged')
  end()
  await ended
})

t.test('gossip carries terminal states at once, and other states only if no session has delivered them', async (t) => {
  const rows: string[] = []
  const reporter = new StatusReporter({ set: ({ id, state }) => void rows.push(`${id} ${state}`), delete: () => {} })
  const stalled = Promise.withResolvers<void>()
  const { ended, end } = session(t, reporter, async ([first]) => (first?.id === 'late' ? await stalled.promise : undefined))
  reporter.update(report('delivered', 'running'))
  reporter.update(report('ended', 'failed'))
  await flushed(reporter)
  reporter.update(report('late', 'running'))
  await settle(1)
  t.same(rows, ['ended failed'])
  stalled.reject(new Error('the link broke'))
  end()
  await ended
  reporter.update(report('alone', 'starting'))
  t.same(rows, ['ended failed', 'late running', 'alone starting'])
})

/**
 * Tests a task's status across releases. A cluster's feature level numbers the set of features that all its managers support.
 * From level 7, a status has a structured `reason`. Below that, only its `message` text is stored and interpreted. `openHarness`
 * opens a real store, and the operation `found` bootstraps the cluster.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { withReasons } from '../../../../lib/control/client/with-reasons.js'
import { detailedTaskCodes, plainTaskCodes } from '../../../../lib/model/reasons/task.js'
import { isFailing } from '../../../../lib/model/spec/health.js'
import type { Task } from '../../../../lib/model/tasks/task.js'
import { reportedStatus, type TaskStatus, taskStatus, taskText } from '../../../../lib/model/tasks/task-status.js'
import { found, node, openHarness, service } from '../../protocol/store/harness.js'

async function runningTask(level: number) {
  const { submit, store } = await openHarness()
  await submit(found, ...node('node00000001'), ...service('service00001', 'web', 1), { op: 'cluster.level', level })
  await submit({ op: 'node.status', id: 'node00000001', state: 'ready', message: 'ready' })
  await submit({ op: 'tasks.assign', tasks: [1], nodes: ['node00000001'] })
  const report = async (status: TaskStatus, state: Task['observed'] = 'running') => {
    await submit({ op: 'tasks.observe', updates: [{ task: 1, state, ...status }] })
    return store.view().task(1) as Task
  }
  await report(taskStatus({ code: 'started' }))
  return { report, store }
}

/** A known reason, with a message that skein would not recognise. */
const reworded = { message: 'any other words', reason: { code: 'not-ready', detail: 'HTTP 503' } } as const
/** A report from a future release, whose reason code is unknown here. */
const newer = { state: 'running', message: 'is throttled', reason: { code: 'throttled', percent: 90 } }

t.test('at level 7 the reason overrides the message, survives a snapshot, and is cleared by the next report', async (t) => {
  const { report, store } = await runningTask(7)
  const task = await report(reworded)
  t.same([isFailing(task), taskText(task)], [true, 'not ready: HTTP 503'])
  await store.restore(store.snapshot(), { index: store.appliedIndex })
  t.strictSame(store.view().task(1), task)
  t.notOk('reason' in (await report({ message: 'ready again' })))
})

t.test('at level 6 an entry applies as on a manager that knows no reasons', async (t) => {
  const { report } = await runningTask(6)
  t.equal((await report(reworded)).message, 'started')
  const task = await report(taskStatus(reworded.reason))
  t.same([isFailing(task), 'reason' in task], [true, false])
})

t.test("a failed process's working directory is stored from level 10 on", async (t) => {
  const reason = { code: 'exited', exitCode: 1 } as const
  const status = reportedStatus({ state: 'failed', ...taskStatus({ ...reason, workingDir: '/srv' }) })
  t.strictSame((await (await runningTask(9)).report(status, 'failed')).reason, reason)
  t.strictSame((await (await runningTask(10)).report(status, 'failed')).reason, { ...reason, workingDir: '/srv' })
})

t.test("a newer worker's reason is shown by its text, and is not healthy", async (t) => {
  for (const [level, text] of [
    [7, 'is throttled'],
    [6, 'fails its health check: is throttled'],
  ] as const) {
    const task = await (await runningTask(level)).report(reportedStatus(reportedStatusAgain(newer)))
    t.same([isFailing(task), isFailing({ message: task.message }), taskText(task)], [true, true, text])
  }
})

/** A report that arrives by gossip is validated by its writer and by its reader. */
function reportedStatusAgain(report: typeof newer) {
  return { state: report.state, ...reportedStatus(report) }
}

t.test('a client gives a reason for the tasks and nodes of older and newer managers', async (t) => {
  const get = (method: 'tasks.get' | 'nodes.get', result: object) =>
    withReasons({ call: async () => result } as never).call(method, { ref: 'x' }, {} as never)
  t.same((await get('tasks.get', { why: 'exited with code 2' })).reason, { code: 'exited', exitCode: 2 })
  t.same((await get('nodes.get', { why: 'its process died' })).reason, { code: 'died' })
  for (const method of ['tasks.get', 'nodes.get'] as const)
    t.same(await get(method, { why: 'is throttled', reason: newer.reason }), {
      why: 'is throttled',
      reason: { code: 'unknown', detail: 'is throttled' },
    })
})

t.test('a report stores at most 300 characters of message, and under 700 in total', async (t) => {
  const code = fc.constantFrom(...plainTaskCodes, ...detailedTaskCodes, 'placed', 'exited', 'unschedulable', 'waiting-for-data')
  const field = fc.oneof(fc.constant('x'.repeat(5_000)), fc.anything())
  const reasons = fc.oneof(fc.anything(), fc.record({ code, detail: field, node: field, source: field, exitCode: field }))
  const isSmall = (reason: unknown): boolean => {
    const status = reportedStatus({ state: 'running', message: 'y'.repeat(4_000), reason })
    return status.message.length <= 300 && JSON.stringify(status).length < 700
  }
  await t.resolves(fc.assert(fc.property(reasons, isSmall), { seed: 7, numRuns: 2_000 }))
})

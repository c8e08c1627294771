/** The strings and predicates in this file are those of release 0.6.0. Do not update them. */
import * as fc from 'fast-check'
import t from 'tap'
import { registryErrorMessage } from '../../../../lib/model/data/image.js'
import { legacyNodeText, parseNodeText } from '../../../../lib/model/legacy-text/nodes.js'
import { driverPhrases, legacyTaskText, namesData, parseTaskText } from '../../../../lib/model/legacy-text/tasks.js'
import { readTaskReason } from '../../../../lib/model/reasons/read-task.js'
import type { TaskReason } from '../../../../lib/model/reasons/task.js'
import { isDelayed, isFailing, isUnready } from '../../../../lib/model/spec/health.js'
import { endedByNodeDeathOrStop, wasDisplaced } from '../../../../lib/model/tasks/task.js'
import { hasReason } from '../../../../lib/model/tasks/task-status.js'
import { describeBindError } from '../../../../lib/runtime/ingress/bind.js'
import { unschedulableReason } from '../../../../lib/scheduler/index.js'

const texts: Record<string, TaskReason> = {
  'waiting for a node': { code: 'waiting-for-node' },
  'no suitable node: 1 node lacks CPU': { code: 'unschedulable', obstacles: ['cpu'], detail: '1 node lacks CPU' },
  'placed on w1': { code: 'placed', node: 'w1' },
  'placed on w1, which has the volume db': { code: 'placed', node: 'w1', data: 'volume db' },
  'pulling nginx: 1 MB': { code: 'pulling-image', detail: 'nginx: 1 MB' },
  'waits for its data: x': { code: 'waiting-for-data', detail: 'x' },
  starting: { code: 'starting' },
  'starting; its health check allows 60 s': { code: 'starting', allowedMs: 60_000 },
  'not started yet: x': { code: 'start-delayed', detail: 'x' },
  'not ready: ': { code: 'not-ready', detail: '' },
  'fails its health check: out of memory': { code: 'health-check-failing', detail: 'out of memory' },
  'fails its health check: its program has exited': { code: 'program-exited' },
  'unhealthy after 1 failed probe: a\nb': { code: 'unhealthy', failures: 1, detail: 'a\nb' },
  'not healthy within 5 ms: x; a slow start needs a longer task.health.startPeriodMs': {
    code: 'never-healthy',
    allowedMs: 5,
    detail: 'x',
  },
  'not replaced by the new version: x': { code: 'update-blocked', detail: 'x' },
  'exited with code 3': { code: 'exited', exitCode: 3 },
  'exited with code 3 before it was ready': { code: 'exited', exitCode: 3, before: 'ready' },
  "was killed because it was filling its node's disk before it was healthy": { code: 'filled-disk', before: 'healthy' },
  'stopped before it started': { code: 'never-started' },
  'assigned node no longer meets constraints': { code: 'displaced' },
  'evicted: x': { code: 'evicted', detail: 'x' },
  'its Docker engine stopped or restarted': { code: 'engine-lost', detail: '' },
  'its Docker engine stopped or restarted: x': { code: 'engine-lost', detail: 'x' },
  'the peer restarted': { code: 'peer-restarted' },
  'the peer stopped': { code: 'peer-stopped', detail: '' },
  'the peer stopped; x': { code: 'peer-stopped', detail: 'x' },
  'node w1 is gone': { code: 'node-gone', detail: 'node w1 is gone' },
  'Error: boom': { code: 'other', detail: 'Error: boom' },
}

t.test('the text of 0.6.0 translates to its reason and back', async (t) => {
  for (const [text, reason] of Object.entries(texts))
    t.strictSame([parseTaskText(text), legacyTaskText(reason), readTaskReason(reason, '')], [reason, text, reason], text)
})

t.test('any text leads to the decisions of 0.6.0', async (t) => {
  const known = fc.constantFrom(...Object.keys(texts))
  const cut = fc.tuple(known, fc.nat(60)).map(([text, length]) => text.slice(0, length))
  const messages = fc.array(fc.oneof(known, cut, fc.string({ maxLength: 3 })), { maxLength: 3 }).map((parts) => parts.join(''))
  const agrees = (message: string): boolean => {
    const task = { observed: 'rejected', message } as const
    return (
      isFailing(task) === /^(?:fails its health check|not ready: )/.test(message) &&
      isUnready(task) === message.startsWith('not ready: ') &&
      isDelayed(task) === message.startsWith('not started yet: ') &&
      wasDisplaced(task) === (message === 'assigned node no longer meets constraints') &&
      hasReason(task, 'never-started') === (message === 'stopped before it started') &&
      endedByNodeDeathOrStop(task) ===
        /^(?:the peer restarted$|the peer stopped|its Docker engine stopped or restarted)/.test(message)
    )
  }
  await t.resolves(fc.assert(fc.property(messages, agrees), { seed: 7, numRuns: 10_000 }))
})

t.test('lasting rejections by the built-in drivers are recognised', async (t) => {
  const pull = (type: string) => driverPhrases.image('web', registryErrorMessage('example.com', { type, why: 'x' }, undefined))
  const bind = (code: string) => describeBindError({ port: 80, protocol: 'tcp' }, 'w1', { code })
  t.same(
    [pull('missing'), pull('denied'), pull('unreachable'), bind('EADDRINUSE'), bind('EACCES')].map(
      (text) => parseTaskText(text).code,
    ),
    ['image-unavailable', 'image-unavailable', 'other', 'port-unavailable', 'port-unavailable'],
  )
})

t.test("an older client finds the same obstacles in the scheduler's text", async (t) => {
  for (const each of [
    { kind: 'unknown' },
    { kind: 'degraded' },
    { kind: 'cpu', need: 2, mostFree: 1 },
    { kind: 'memory', need: 2, mostFree: 1 },
    { kind: 'port', port: '80/tcp', service: 'web' },
  ] as const) {
    const reason = unschedulableReason({ evaluated: 1, reasons: [{ ...each, nodes: 1, names: ['w1'] }] })
    t.strictSame(parseTaskText(legacyTaskText(reason)), reason, each.kind)
  }
})

t.test('a wait for data names a volume only by its whole name', async (t) => {
  t.same(
    ['db', 'db2', 'd'].map((name) => namesData('it lacks the volume db2; restore it', name)),
    [false, true, false],
  )
})

t.test('each reason of a node has its own text', async (t) => {
  for (const [code, text] of Object.entries(legacyNodeText)) t.strictSame(parseNodeText(text), { code })
  t.hasStrict(legacyNodeText, {
    stopped: 'stopped',
    'stopped-keeping-tasks': 'stopped; its containers keep running',
    left: 'left the cluster',
    died: 'its process died',
    'died-earlier': 'its process died at least 3 s earlier',
    'possible-partition': 'silent together with many others: nothing is moved until it is clear who is cut off',
    restored: 'known from a backup: has not joined this cluster yet',
  })
})

/**
 * Tests how a manager reads and searches the logs that nodes have retained, including those of tasks that are no longer in the
 * store ("gone").
 */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { type LogDeps, retainedLogs } from '../../../../../../lib/control/manager/api/logs/retained-logs.js'
import type { Task } from '../../../../../../lib/model/tasks/task.js'
import type { LogRequest, NodeLine } from '../../../../../../lib/protocol/contract/insight/logs.js'

const service = 'service00001'
const line = (slot: number, atMs: number, text: string): NodeLine => ({
  task: `${service}.${slot}.1`,
  stream: 'stdout',
  at: new Date(atMs),
  text,
})
/** A marker that starts a node's response and carries the node's current time. */
const begin: NodeLine = { mark: 'begin', stream: 'stderr', at: new Date(100), text: '' }

/**
 * Reads from five fake nodes: `good` has a current task, `former` only the logs of a gone task, `broken` fails to read
 * its logs, `hung` never responds, and `down` is down. Timeouts fire as soon as the responsive nodes have responded.
 */
async function read(request: Partial<LogRequest>): Promise<string[]> {
  const nodes = ['good', 'former', 'broken', 'hung', 'down'].map((id) => ({ id, name: id, state: id === 'down' ? id : 'ready' }))
  const tasks = ['good', 'broken'].map((node, n) => ({ service, slot: n + 1, generation: 1, node, handle: n }) as Task)
  const view = { nodes: () => nodes, node: (id: string) => ({ name: id }), taskById: () => tasks[0] }
  const deps = {
    store: { view: () => view, onChange: () => () => {} },
    clock: {
      wallMs: () => 50,
      after(_delayMs: number, action: () => void) {
        let isCancelled = false
        void setImmediate().then(() => isCancelled || action())
        return () => {
          isCancelled = true
        }
      },
    },
    // With `kept`, a request asks for all of the service's logs that the node has retained. Without it, it reads one task.
    async *agentLogs(node: string, _id: string, { kept, sinceMs }: LogRequest): AsyncGenerator<NodeLine> {
      if (kept === undefined) return yield line(0, 200, `task on ${node} since ${sinceMs}`)
      if (node === 'broken') throw new Error('its disk failed')
      if (node === 'hung') await new Promise(() => {})
      yield begin
      if (node === 'good')
        yield* [line(1, 1, 'listed'), line(7, 2, 'gone'), { ...line(1, 5, 'foreign'), task: 'service00002.1.1' }]
      else yield line(8, 3, 'gone later')
    },
  } as unknown as LogDeps
  const found: string[] = []
  const scope = { service, kept: {}, tasks: () => tasks }
  for await (const { notice, node, text } of retainedLogs(deps, scope, { follow: false, ...request }, undefined)) {
    found.push(notice === undefined ? text : `${notice} ${node}: ${text}`)
    if (request.follow && text.startsWith('task on')) break
  }
  return found
}

const unanswered = [
  'unanswered broken: [skein] broken did not respond: its disk failed',
  'unanswered hung: [skein] hung did not respond: it took over 5 s',
  'unanswered down: [skein] down did not respond: the node is down',
]

t.test('a search queries every node, and names those that did not respond', async (t) => {
  t.same(await read({ grep: 'e' }), ['listed', 'gone', 'gone later', ...unanswered])
  t.same(await read({ grep: 'e', tail: 1 }), ['gone later', ...unanswered])
})

t.test('a plain read names the tasks whose lines are missing, and all gone tasks share one tail limit', async (t) => {
  t.same(await read({ tail: 1 }), [
    'listed',
    'gone later',
    `[skein] the lines of ${service}.2.1 on broken are unavailable: its disk failed`,
  ])
})

t.test('a followed search continues from the time of each node’s response', async (t) => {
  t.same(await read({ grep: 'e', tail: 1, follow: true }), ['gone later', ...unanswered, 'task on good since 100'])
})

t.test('a read without a tail merges the nodes by time, and reads only a little ahead of its reader', async (t) => {
  const nodes = ['even', 'odd', 'old'].map((id) => ({ id, name: id, state: 'ready' }))
  let [sent, open] = [0, 0]
  const deps = {
    store: { view: () => ({ nodes: () => nodes }) },
    clock: { wallMs: () => 50, after: () => () => {} },
    async *agentLogs(node: string): AsyncGenerator<NodeLine> {
      // A node of 0.10.0 sends one task after the other.
      if (node === 'old') return yield* [begin, line(3, 3, 'old 3'), line(4, 1, 'old 1')]
      yield { ...begin, isSorted: true }
      try {
        open++
        for (let atMs = Number(node === 'odd'); ; atMs += 2, sent++) yield line(1, atMs, `${atMs}`)
      } finally {
        open--
      }
    },
  } as unknown as LogDeps
  const found: string[] = []
  for await (const { text } of retainedLogs(deps, { service, kept: {}, tasks: () => [] }, { follow: false }, undefined)) {
    await setImmediate()
    if (found.push(text) === 7) break
  }
  t.same(found, ['0', '1', 'old 1', '2', '3', 'old 3', '4'])
  t.ok(sent < 2_000, `${sent} lines of two endless logs were read`)
  await setImmediate()
  t.equal(open, 0)
})

t.test('a page ends where a node has cut its response, so that the next one skips nothing', async (t) => {
  const nodes = ['busy', 'idle'].map((id) => ({ id, name: id, state: 'ready' }))
  const deps = {
    store: { view: () => ({ nodes: () => nodes }) },
    clock: { wallMs: () => 50, after: () => () => {} },
    async *agentLogs(node: string): AsyncGenerator<NodeLine> {
      if (node === 'busy') yield* [begin, line(1, 2, '2'), { ...begin, mark: 'full' } as const]
      else yield* [begin, line(2, 1, '1'), line(2, 3, '3')]
    },
  } as unknown as LogDeps
  const found: string[] = []
  for await (const each of retainedLogs(deps, { service, kept: {}, tasks: () => [] }, { follow: false, head: 5 }, undefined))
    found.push(each.notice ?? each.text)
  t.same(found, ['1', '2', 'cut'])
})

t.test('a node that fails in the middle of its lines is named', async (t) => {
  const deps = {
    store: { view: () => ({ nodes: () => [{ id: 'dying', name: 'dying', state: 'ready' }] }) },
    clock: { wallMs: () => 50, after: () => () => {} },
    async *agentLogs(): AsyncGenerator<NodeLine> {
      yield* [{ ...begin, isSorted: true } as const, line(1, 1, 'first')]
      throw new Error('link lost')
    },
  } as unknown as LogDeps
  const found: string[] = []
  for await (const { text } of retainedLogs(deps, { service, kept: {}, tasks: () => [] }, { follow: false }, undefined))
    found.push(text)
  t.same(found, ['first', '[skein] dying did not respond: link lost'])
})

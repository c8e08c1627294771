import t from 'tap'
import type { Task } from '../../lib/index.js'
import { Admission, linkLifeMs } from '../../lib/web/dashboard/admission.js'
import { taskRows } from '../../lib/web/dashboard/rows.js'
import { problemsOf, tilesOf } from '../../lib/web/dashboard/summary.js'
import { Tables } from '../../lib/web/dashboard/tables.js'

const running = { service: 's', serviceName: 'web', slot: 1, desired: 'running', observed: 'running', why: '', current: true }
const failed = { observed: 'failed', desired: 'shutdown', why: 'exit 1' } as const

function rowsOf(tasks: readonly Partial<Task>[], wallMs = 0) {
  return taskRows(
    tasks.map((task, id) => ({ ...running, id: String(id), updatedAt: new Date(0), ...task }) as Task),
    wallMs,
  )
}

t.test('a slot shows its live tasks, and a failure for as long as it matters', async (t) => {
  const cases: [Partial<Task>[], number, string[]][] = [
    [[{}, failed, failed], 0, ['warn restarted last attempt: exit 1']],
    [[{}, failed], 60_000, ['ok running']],
    [[{}, { ...failed, current: false }], 0, ['ok running']],
    [[{ observed: 'ready' }, failed], 60_000, ['warn restarting last attempt: exit 1']],
    [[{}, { ...failed, slot: 2, exhausted: true }], 0, ['ok running', 'bad failed exit 1; no further attempt follows']],
    [[{ observed: 'starting' }, { desired: 'shutdown' }], 0, ['busy starting', 'off stopping']],
    [[{ away: true }], 0, ['warn unreachable the node is down']],
    [[{ observed: 'complete' }], 0, []],
  ]
  for (const [tasks, wallMs, expected] of cases)
    t.strictSame(
      rowsOf(tasks, wallMs).map(({ tone, state, why }) => `${tone} ${state} ${why}`.trim()),
      expected,
    )
})

t.test('thousands of tasks become a few tiles and problems, and a single failure stays visible', async (t) => {
  const pending = { observed: 'pending', why: 'no room' } as const
  const rows = rowsOf([failed, ...Array.from({ length: 5_000 }, (_, at) => ({ slot: at + 2, ...(at >= 3_000 && pending) }))])
  t.strictSame(
    tilesOf(rows).map(({ count }) => count),
    [1, 3_000, 2_000],
  )
  t.strictSame(
    problemsOf([], [], rows).map(({ title }) => title),
    ['web.1: failed', 'web: 2000 tasks pending'],
  )
})

t.test('a slow reader gets one patch with only the net change', async (t) => {
  const tables = new Tables()
  const stop = new AbortController()
  const rows = (ids: string) => [...ids].map((id) => ({ id, why: '' }))
  const patches = tables.patches(stop.signal)
  tables.replace('faults', rows('ab'))
  t.strictSame((await patches.next()).value, { table: 'faults', set: rows('ab'), removed: [] })
  tables.replace('faults', rows('abc'))
  tables.replace('faults', rows('ad'))
  t.strictSame((await patches.next()).value, { table: 'faults', set: rows('d'), removed: ['b'] })
  tables.replace('faults', rows('ad'))
  stop.abort()
  await t.rejects(patches.next(), { name: 'AbortError' })
})

t.test('a key works once, expires, and is not a token', async (t) => {
  let nowMs = 0
  const admission = new Admission({ now: () => nowMs })
  const [key, late] = [admission.newKey('read'), admission.newKey('operate')]
  t.equal(admission.accessOf(key), undefined)
  const { token } = admission.redeem(key) as { token: string }
  t.equal(admission.redeem(key), 'unknown')
  nowMs = linkLifeMs + 1
  t.equal(admission.redeem(late), 'expired')
  t.equal(admission.accessOf(token), 'read')
})

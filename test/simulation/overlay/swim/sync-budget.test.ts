/**
 * Tests `SyncBudget`, which limits the bytes that a SWIM member sends in response to requests for its member table, and shares
 * them fairly among the requesters. It allows a burst of 4 MiB, and refills at 8 KiB per millisecond.
 */
import * as fc from 'fast-check'
import t from 'tap'
import type { NodeId } from '../../../../lib/base/ids.js'
import { SyncBudget } from '../../../../lib/overlay/swim/sync-budget.js'

const megabyte = 1024 * 1024

function idOf(number: number): NodeId {
  return number.toString(36).padStart(12, '0') as NodeId
}

/** Makes a request and charges the reply if it is allowed. Returns whether it was allowed. */
function request(budget: SyncBudget, requester: NodeId, nowMs: number, sizeBytes: number): boolean {
  const may = budget.mayRespond(requester, nowMs)
  if (may) budget.spend(requester, sizeBytes)
  return may
}

t.test('an occasional requester waits at most a second plus one reply to each other requester', async (t) => {
  const scenario = fc.record({
    greedy: fc.integer({ min: 1, max: 30 }),
    greedyBytes: fc.integer({ min: 10_000, max: megabyte }),
    sizeBytes: fc.integer({ min: 1_000, max: 300_000 }),
    everyMs: fc.integer({ min: 100, max: 900 }),
  })
  const waited = { mostMs: 0 }
  await fc.assert(
    fc.property(scenario, ({ greedy, greedyBytes, sizeBytes, everyMs }) => {
      const budget = new SyncBudget()
      const boundMs = 1_000 + (greedy * greedyBytes) / (8 * 1024)
      let sinceMs: number | undefined
      for (let nowMs = 0; nowMs < 10_000; nowMs += 2) {
        for (let at = 1; at <= greedy; at++) request(budget, idOf(at), nowMs, greedyBytes)
        // This requester arrives long after the others started.
        if (nowMs < 3_000 || nowMs % everyMs > 1) continue
        if (request(budget, idOf(0), nowMs, sizeBytes)) sinceMs = undefined
        else sinceMs ??= nowMs
        const waitedMs = sinceMs === undefined ? 0 : nowMs - sinceMs
        if (waitedMs > boundMs) return false
        waited.mostMs = Math.max(waited.mostMs, waitedMs)
      }
      return true
    }),
    { numRuns: 50 },
  )
  t.ok(waited.mostMs > 0, 'there was something to wait for')
  t.comment(`${waited.mostMs} ms at most`)
})

t.test('the whole budget is used, with one requester or many', (t) => {
  for (const requesters of [1, 2, 50, 3_000]) {
    const budget = new SyncBudget()
    let bytes = 0
    for (let nowMs = 0; nowMs < 10_000; nowMs += 5) {
      for (let at = 0; at < requesters; at++) if (request(budget, idOf(at), nowMs, 100_000)) bytes += 100_000
    }
    const mostBytes = 4 * megabyte + 10_000 * 8 * 1024
    t.ok(bytes > 0.95 * mostBytes && bytes < 1.1 * mostBytes, `${requesters} askers got ${bytes} of ${mostBytes}`)
  }
  t.end()
})

t.test('a heavily served requester waits behind a requester that got nothing', (t) => {
  const budget = new SyncBudget()
  const [first, second] = [idOf(1), idOf(2)]
  let offered = 0
  while (request(budget, first, 0, 100_000)) offered += 100_000
  t.ok(offered > 3.9 * megabyte, 'a lone requester may use the whole budget')
  t.notOk(request(budget, second, 0, 100_000), 'then there is nothing left')
  t.notOk(request(budget, first, 20, 100_000), 'the first requester does not get the refill')
  t.ok(request(budget, second, 20, 100_000), 'the requester that got nothing is served first')
  // `leftOpen` counts the refused requests.
  t.equal(budget.leftOpen, 3)
  t.end()
})

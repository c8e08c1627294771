import t from 'tap'
import { HeapShare } from '../../../lib/base/heap-share.js'
import { BoundedLines, tailLimit } from '../../../lib/protocol/contract/insight/log-search.js'

const budgetBytes = 4 * 2 ** 20

/** Each read is offered 2 MiB. */
function readTogether(shares: readonly HeapShare[]) {
  const buffers = shares.map((share) => new BoundedLines(tailLimit, 2_000, 'newest', share))
  const text = 'x'.repeat(1_000)
  for (let atMs = 0; atMs < 2_000; atMs++) for (const each of buffers) each.add({ stream: 'stdout', at: new Date(atMs), text })
  return buffers.map((each) => each.result())
}

t.test('concurrent reads of logs are cut to one budget, which they give back', async (t) => {
  const budget = { freeBytes: budgetBytes }
  const shares = Array.from({ length: 8 }, () => new HeapShare(budget))
  const results = readTogether(shares)
  t.ok(results.flatMap(({ lines }) => lines).length * 1_000 < budgetBytes)
  t.ok(results.every(({ lines, isCut }) => isCut && lines.at(-1)?.at.getTime() === 1_999))
  for (const share of [...shares, ...shares]) share.release()
  t.equal(budget.freeBytes, budgetBytes)
  t.match(readTogether([new HeapShare(budget)]), [{ lines: { length: 2_000 }, isCut: false }])
})

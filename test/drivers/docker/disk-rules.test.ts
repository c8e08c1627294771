import t from 'tap'
import { fillersAmong, pausesAfter } from '../../../lib/drivers/docker/disk/rules.js'

const mebibyte = 1024 ** 2

t.test('measuring takes under 1% of the time, and a huge volume does not make small ones as old as itself', async (t) => {
  for (const costs of [[5], [60_000], [3_000, 5, 5], new Array<number>(500).fill(4)])
    t.ok(pausesAfter(costs).reduce((share, pauseMs, at) => share + (costs[at] ?? 0) / pauseMs, 0) < 0.007)
  t.ok((pausesAfter([5, 3_000])[0] ?? 0) < 20_000)
})

t.test('only those who fill a disk that is nearly full are stopped', async (t) => {
  const writers = ['a', 'b', 'new'].map((name) => ({ name, sources: [name] }))
  const sample = (atMs: number, free: number, sizes: Readonly<Record<string, number>>) => ({
    atMs,
    freeBytes: free * mebibyte,
    totalBytes: 100_000 * mebibyte,
    sizes: new Map(Object.entries(sizes).map(([name, size]) => [name, size * mebibyte])),
  })
  const cases: readonly [what: string, from: number, to: number, ms: number, Record<string, number>, readonly string[]][] = [
    ['a writer beside a large database', 600, 500, 60_000, { a: 95, b: 9_005 }, ['a']],
    ['two writers', 600, 500, 60_000, { a: 50, b: 9_050 }, ['a', 'b']],
    ['the host fills it', 600, 100, 60_000, { a: 5, b: 9_005 }, []],
    ['room is left', 900, 700, 60_000, { a: 200 }, []],
    ['a fast writer', 900, 700, 200, { a: 200 }, ['a']],
    ['a fast writer with much room', 4_000, 2_000, 200, { a: 2_000 }, []],
    ['room returns', 100, 200, 200, { a: 50 }, []],
    ['a first measurement is no growth', 600, 500, 200, { new: 5_000 }, []],
  ]
  for (const [what, from, to, ms, sizes, expected] of cases)
    t.same(
      fillersAmong(writers, sample(0, from, { a: 0, b: 9_000 }), sample(ms, to, sizes)).map(({ name }) => name),
      expected,
      what,
    )
})

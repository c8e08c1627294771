/** A burst of small writes that an app makes at once, and the check of their results. */
import type { Test } from 'tap'
import type { Cluster } from '../../lib/index.js'

const countUp = (length: number): number[] => Array.from({ length }, (_, at) => at + 1)
const sorted = (numbers: readonly number[]): number[] => numbers.toSorted((a, b) => a - b)
const codesOf = (results: readonly PromiseSettledResult<unknown>[]): string[] =>
  results.map((each) => (each.status === 'fulfilled' ? 'ok' : each.reason.code))

/** @param name Unique among the calls on one cluster. */
export async function testSmallWrites(t: Test, { kv, locks }: Pick<Cluster, 'kv' | 'locks'>, name: string): Promise<void> {
  await kv.put(`${name}/word`, 'text')
  const mixed = await Promise.allSettled([
    kv.increment(`${name}/a`),
    kv.increment(`${name}/word`),
    kv.put(`${name}/b`, 'v', { ifVersion: 'absent', ttlMs: 60_000 }),
    kv.put(`${name}/c`, 'v', { ifVersion: 1 }),
    kv.put(`${name}/d`, 'v'),
  ])
  t.same(
    codesOf(mixed),
    ['ok', 'ERR_SKEIN_PRECONDITION', 'ok', 'ERR_SKEIN_VERSION_CONFLICT', 'ok'],
    `${name}: refusals fail alone`,
  )
  t.same(
    sorted(await Promise.all(countUp(40).map(() => kv.increment(`${name}/n`)))),
    countUp(40),
    `${name}: each has its own sum`,
  )

  const key = `${name}/ordered`
  const [, two, , , eleven] = await Promise.all([
    kv.put(key, '1'),
    kv.increment(key),
    kv.delete(key),
    kv.put(key, '10'),
    kv.increment(key),
  ])
  t.same([two, eleven], [2, 11], `${name}: the writes of one key keep their order`)

  const held = await Promise.all(['x', 'y', 'x', 'z'].map((lock) => locks.tryAcquire(`${name}-${lock}`)))
  t.same(
    held.map((lock) => lock !== undefined),
    [true, true, false, true],
    `${name}: a held lock is refused alone`,
  )
  await Promise.all(held.flatMap((lock) => lock?.release() ?? []))
  const fences: bigint[] = []
  await Promise.all(countUp(5).map(() => locks.with(`${name}-x`, ({ fence }) => void fences.push(fence))))
  t.ok(
    fences.every((fence, at) => fence > (fences[at - 1] ?? held[0]?.fence ?? fence)),
    `${name}: each holder has a higher fencing token`,
  )
}

import t from 'tap'
import { findFullStorage } from '../../../../lib/features/queues/leader/full-storage.js'
import { NamespaceCounter } from '../../../../lib/protocol/store/collections/namespace-counter.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'

function counts(jobs: number, mb: number) {
  const both = { jobs: new NamespaceCounter(), bytes: new NamespaceCounter() }
  both.jobs.add(undefined, jobs)
  both.bytes.add('shop', mb * 2 ** 20)
  return both
}

t.test('a problem reports the storage for jobs as it fills, unless completed jobs can give way', async (t) => {
  const titles = (use: object, spent = counts(0, 0)) =>
    findFullStorage({ view: { queues: { use, spent } } as unknown as StoreView }).map(({ title }) => title)
  t.same(titles(counts(800_000, 200)), [])
  t.same(titles(counts(900_000, 1)), ['The storage for jobs is almost full'])
  t.same(titles(counts(300, 255)), ['The storage for jobs is full'])
  t.same(titles(counts(1_000_000, 1), counts(500_000, 0)), [])
})

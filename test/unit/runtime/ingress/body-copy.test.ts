/**
 * Tests `BodyCopy`, in which the proxy buffers a request body so that it can retry the request. `copyBytes` limits one copy, and
 * `allCopiesBytes` is the budget that all copies share.
 */
import t from 'tap'
import { BodyCopy } from '../../../../lib/runtime/ingress/proxy/http/body-copy.js'
import { httpLimits } from '../../../../lib/runtime/ingress/proxy/http/limits.js'

t.test('a body is buffered whole or not at all, and dropping it returns its bytes to the budget', async (t) => {
  const { copyBytes, allCopiesBytes } = httpLimits
  // Columns: the part of the budget already in use, the sizes of the body's chunks, and whether the copy is kept. The first 16
  // KiB of a copy do not count against the budget.
  for (const [usedBytes, sizes, fits] of [
    [0, [0, 1, 2, 70_000, 3], true],
    [0, [1, copyBytes - 1], true],
    [0, [copyBytes, 1, 1], false],
    [allCopiesBytes, [10_000, 6_000], true],
    [allCopiesBytes, [10_000, 7_000, 1], false],
  ] as const) {
    const budget = { usedBytes }
    const [copy, chunks] = [new BodyCopy(budget), sizes.map((size, at) => Buffer.alloc(size, at))]
    for (const chunk of chunks) copy.add(chunk)
    t.equal(copy.bytes?.equals(Buffer.concat(chunks)), fits || undefined)
    copy.drop()
    copy.drop()
    t.same(budget, { usedBytes })
  }
})

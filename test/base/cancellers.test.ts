import t from 'tap'
import { Cancellers } from '../../lib/base/cancellers.js'

t.test('an earlier borrower and its parent cannot abort a reused signal', async (t) => {
  const [cancellers, parent] = [new Cancellers(), new AbortController()]
  const first = cancellers.lend(parent.signal)
  first.release()
  const second = cancellers.lend(undefined)
  first.abort()
  parent.abort()
  t.equal(second.signal, first.signal)
  t.notOk(second.signal.aborted)
})

t.test('a signal takes its parent’s reason, and is not reused after an abort', async (t) => {
  const cancellers = new Cancellers()
  const lent = cancellers.lend(AbortSignal.abort('why'))
  lent.release()
  t.equal(lent.signal.reason, 'why')
  t.notOk(cancellers.lend(undefined).signal.aborted)
})

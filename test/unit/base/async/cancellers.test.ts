/** Tests `AbortControllerPool`, a pool of reusable abort signals. `lend(parent)` borrows a signal, and `release()` returns it. */
import t from 'tap'
import { AbortControllerPool } from '../../../../lib/base/async/cancellers.js'

t.test('an earlier borrower cannot abort a reused signal', async (t) => {
  const cancellers = new AbortControllerPool()
  const first = cancellers.lend(undefined)
  first.release()
  const second = cancellers.lend(undefined)
  first.abort()
  t.equal(second.signal, first.signal)
  t.notOk(second.signal.aborted)
})

t.test('a signal takes its parent’s reason, and is not reused after an abort', async (t) => {
  const cancellers = new AbortControllerPool()
  t.equal(cancellers.lend(AbortSignal.abort('why')).signal.reason, 'why')
  const lent = cancellers.lend(undefined)
  lent.abort()
  lent.release()
  t.notOk(cancellers.lend(undefined).signal.aborted)
})

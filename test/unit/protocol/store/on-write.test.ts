/**
 * Tests `store.onWrite`, which subscribes to writes to some of the store's tables. `openHarness` opens a store whose commands
 * commit at once.
 */
import t from 'tap'
import { openHarness, put } from './harness.js'

t.test('a listener is called for writes to its kinds of row and for a restore, until it unsubscribes', async (t) => {
  const { store, submit } = await openHarness()
  await submit(put('earlier'))
  const calls: string[] = []
  const stop = store.onWrite(['kv'], () => calls.push('kv'))
  store.onWrite(['network', 'config'], () => calls.push('other'))
  await submit(put('a'), put('b'))
  await submit({ op: 'kv.delete', key: 'absent' })
  await submit({ op: 'network.create', id: 'network00001', name: 'front', labels: {} })
  t.strictSame(calls.splice(0), ['kv', 'other'])
  await store.restore(store.snapshot(), { index: store.appliedIndex })
  await submit(put('c'))
  t.strictSame(calls.splice(0), ['kv', 'other', 'kv'])
  stop()
  await submit(put('d'))
  t.strictSame(calls, [])
})

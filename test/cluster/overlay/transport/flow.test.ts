/**
 * Tests credit-based flow control for RPC streams. The writer spends credit for the bytes that it sends, and the reader grants it
 * back as items are consumed.
 */
import t from 'tap'
import { StreamReader, StreamWriter, windowBytes } from '../../../../lib/overlay/transport/flow.js'
import { failure } from '../../../unit/overlay/transport/support.js'

t.test('the reader grants credit each time half of the window has been consumed', async (t) => {
  const granted: number[] = []
  const reader = new StreamReader((bytes) => granted.push(bytes))
  const quarter = windowBytes / 4
  for (let index = 0; index < 4; index++) t.ok(reader.push(index, quarter))
  await reader.take()
  t.strictSame(granted, [])
  await reader.take()
  t.strictSame(granted, [windowBytes / 2])
  await reader.take()
  await reader.take()
  t.strictSame(granted, [windowBytes / 2, windowBytes / 2])
})

t.test('an item sent without credit is refused', async (t) => {
  const reader = new StreamReader(() => undefined)
  t.ok(reader.push('large', windowBytes * 2), 'one item may go over')
  t.notOk(reader.push('more', 1))
})

t.test('a waiting reader gets the item, then the end', async (t) => {
  const reader = new StreamReader(() => undefined)
  const first = reader.take()
  reader.push('a', 1)
  t.strictSame(await first, { done: false, value: 'a' })
  const second = reader.take()
  reader.end()
  t.strictSame(await second, { done: true })
  t.strictSame(await reader.take(), { done: true })
})

t.test('end(error) delivers the buffered items before the error, while fail(error) discards them', async (t) => {
  const ended = new StreamReader(() => undefined)
  ended.push('a', 1)
  ended.end(new Error('late'))
  t.strictSame(await ended.take(), { done: false, value: 'a' })
  t.match(await failure(ended.take()), { message: 'late' })
  const failed = new StreamReader(() => undefined)
  failed.push('a', 1)
  failed.fail(new Error('now'))
  t.match(await failure(failed.take()), { message: 'now' })
})

t.test('a writer without credit waits until it is granted credit or released', async (t) => {
  const writer = new StreamWriter()
  await writer.ready()
  writer.spend(windowBytes)
  let ready = false
  const waiting = writer.ready().then(() => {
    ready = true
  })
  await Promise.resolve()
  t.notOk(ready)
  writer.grant(1)
  await waiting
  writer.spend(1)
  const released = writer.ready()
  writer.release()
  await released
})

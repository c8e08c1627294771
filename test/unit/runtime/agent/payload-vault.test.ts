/**
 * Tests `PayloadVault`, in which a node holds the values of secrets or configs (payloads) in memory. `take` stores what the
 * leader sends, and `gather` waits for all values that a task needs. An item without `data` means that the value is unavailable.
 */
import t from 'tap'
import { PayloadVault } from '../../../../lib/runtime/agent/payload-vault.js'

const neverAborted = new AbortController().signal
const refs = [
  { id: 'a', target: 'password' },
  { id: 'b', target: 'key.pem' },
]

t.test('a task gets copies of its secrets once the last of them is here', async (t) => {
  const vault = new PayloadVault('secret')
  let isThere = false
  const gathered = vault.gather('web.1.1', refs, neverAborted).then((found) => {
    isThere = true
    return found
  })
  vault.take([{ id: 'a', data: Uint8Array.of(1) }])
  await new Promise((resolve) => setImmediate(resolve))
  t.equal(isThere, false)
  const second = Uint8Array.of(2)
  vault.take([{ id: 'b', data: second }])
  const found = await gathered
  t.same(
    [...found],
    [
      ['password', Uint8Array.of(1)],
      ['key.pem', Uint8Array.of(2)],
    ],
  )
  found.get('key.pem')?.fill(9)
  t.same(second, Uint8Array.of(2), 'changing one copy does not affect the others')
  t.same((await vault.gather('other.1.1', [], neverAborted)).size, 0, 'a task without secrets waits for nothing')
})

t.test('a dropped value is zeroed and no longer available', async (t) => {
  const vault = new PayloadVault('secret')
  const data = [1, 2, 3].map((byte) => Uint8Array.of(byte, byte))
  vault.take(data.map((bytes, index) => ({ id: 'abc'.charAt(index), data: bytes })))
  vault.drop(['a', 'nobody'])
  vault.keepOnly(new Set(['c', 'd']))
  t.same(vault.ids, ['c'])
  t.same(data, [Uint8Array.of(0, 0), Uint8Array.of(0, 0), Uint8Array.of(3, 3)])
})

t.test('a value is complete with its last piece, and a drop or a new stream discards partial values', async (t) => {
  const vault = new PayloadVault('secret')
  const pieces = [1, 2, 3, 4].map((byte) => Uint8Array.of(byte))
  const [first, second, third, fourth] = pieces as [Uint8Array, Uint8Array, Uint8Array, Uint8Array]
  vault.take([{ id: 'a', data: first, hasMore: true }])
  t.same(vault.ids, [])
  // The stream from the leader was reopened.
  vault.beginAnew()
  vault.take([{ id: 'a', data: second, hasMore: true }])
  vault.take([
    { id: 'a', data: third },
    { id: 'b', data: fourth, hasMore: true },
  ])
  const found = await vault.gather('web.1.1', [{ id: 'a', target: 'password' }], neverAborted)
  t.same(found.get('password'), Uint8Array.of(2, 3))
  vault.keepOnly(new Set(['a']))
  t.same(pieces, new Array(4).fill(Uint8Array.of(0)), 'all pieces are zeroed')
  vault.take([{ id: 'b', data: Uint8Array.of(5) }])
  t.same(
    (await vault.gather('web.1.1', [{ id: 'b', target: 'b' }], neverAborted)).get('b'),
    Uint8Array.of(5),
    'the dropped piece is not part of the new value',
  )
})

t.test('an unavailable secret rejects the task, and a stopped task stops waiting', async (t) => {
  const vault = new PayloadVault('secret')
  const stop = new AbortController()
  const waiting = vault.gather('web.1.1', refs, stop.signal)
  stop.abort()
  await t.rejects(waiting, { code: 'ERR_SKEIN_ABORTED' })
  vault.take([{ id: 'a' }, { id: 'b', data: Uint8Array.of(2) }])
  await t.rejects(vault.gather('web.1.1', refs, neverAborted), { code: 'ERR_SKEIN_TASK_REJECTED', message: /password/ })
})

/**
 * Tests how the keyring that encrypts UDP datagrams between peers is stored and rotated. It has a previous, a primary and a next
 * key, whose secrets are stored encrypted with the cluster's data key. `authority.world(nowMs)` returns a context with that data
 * key and the time.
 */
import t from 'tap'
import { TestAuthority } from '../../../../lib/lab/testing/test-authority.js'
import { rotationPeriodMs } from '../../../../lib/model/nodes/keyring.js'
import { openKeyring, withNextKeyring } from '../../../../lib/protocol/security/index.js'

const authority = await TestAuthority.make()

t.test('without the data key, the record reveals only the ids of datagram keys', async (t) => {
  const context = authority.world(1_000)
  const { keyring } = withNextKeyring(authority.access, context, 0)
  if (keyring === undefined) throw new Error('no keys')
  const ring = openKeyring(keyring, context)
  t.equal(ring.rotatedAtMs, 1_000)
  t.same([ring.previous, ring.primary.id, ring.next.id], [undefined, 0, 1])
  t.equal(ring.primary.secret.length, 32)
  t.notSame(ring.primary.secret, ring.next.secret)
  const bytes = JSON.stringify(keyring, (_key, value: unknown) =>
    value instanceof Uint8Array ? Buffer.from(value).toString('hex') : value,
  )
  for (const { secret } of [ring.primary, ring.next]) t.notOk(bytes.includes(Buffer.from(secret).toString('hex')))
  const other = await TestAuthority.make()
  t.throws(
    () => openKeyring(keyring, other.world()),
    { code: 'ERR_SKEIN_CORRUPT' },
    'another data key cannot decrypt the keyring',
  )
  const swapped = { ...keyring, primary: { ...keyring.primary, secret: keyring.next.secret } }
  t.throws(
    () => openKeyring(swapped, context),
    { code: 'ERR_SKEIN_CORRUPT' },
    'an encrypted secret is valid only for its own key id',
  )
})

t.test('a rotation makes the next key the primary, and the primary the previous', async (t) => {
  const context = authority.world(1_000)
  const first = withNextKeyring(authority.access, context, 0)
  const later = authority.world(1_000 + rotationPeriodMs)
  const second = withNextKeyring(first, later, 0)
  if (first.keyring === undefined || second.keyring === undefined) throw new Error('no keys')
  const [before, after] = [openKeyring(first.keyring, context), openKeyring(second.keyring, later)]
  t.same(after.previous, before.primary)
  t.same(after.primary, before.next)
  t.equal(after.next.id, 2)
  t.equal(after.rotatedAtMs, 1_000 + rotationPeriodMs)
  t.same({ ...second, keyring: undefined }, { ...first, keyring: undefined }, 'and touches nothing else')
})

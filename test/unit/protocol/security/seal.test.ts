/**
 * Tests decryption into a buffer that the caller supplies as the last argument of `unseal`. To seal means to encrypt and
 * authenticate.
 */
import { randomBytes } from 'node:crypto'
import t from 'tap'
import { makeSealKey, seal, unseal } from '../../../../lib/protocol/security/seal.js'

t.test('a value is unsealed into the buffer that holds its sealed form', async (t) => {
  const key = makeSealKey()
  for (const size of [0, 1, 256 * 1024, 600_001]) {
    const plain = randomBytes(size)
    const buffer = Buffer.from(seal(key, 'object', plain))
    t.ok(plain.equals(unseal(key, 'object', buffer, buffer)), `${size} bytes`)
  }
})

t.test('a buffer that is too small, or a changed byte, gives no value', async (t) => {
  const key = makeSealKey()
  const sealed = Buffer.from(seal(key, 'object', randomBytes(512 * 1024)))
  t.throws(() => unseal(key, 'object', sealed, Buffer.alloc(256 * 1024)), { code: 'ERR_SKEIN_CORRUPT' })
  sealed.writeUInt8(sealed.readUInt8(100) ^ 1, 100)
  t.throws(() => unseal(key, 'object', sealed, sealed), { code: 'ERR_SKEIN_CORRUPT' })
})

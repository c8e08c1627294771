/** Tests the encryption (sealing) of secret values with the cluster's data key. `openSecret` decrypts them. */
import t from 'tap'
import { makeSealKey, openSecret, sealSecret } from '../../../../lib/protocol/security/index.js'

const context = { cluster: 'cluster00001', dataKey: makeSealKey() }
const data = Buffer.from('a plaintext that is known to this test')

t.test('a sealed secret opens again and shows nothing of its value', async (t) => {
  const sealed = sealSecret('secret000001', data, context)
  t.notOk(Buffer.from(sealed).includes(data.subarray(0, 8)))
  t.same(Buffer.from(openSecret({ id: 'secret000001', sealed }, context)), data)
  t.notSame(sealSecret('secret000001', data, context), sealed, 'never twice the same')
})

t.test('a secret fails to open with the wrong id, cluster or key, or with a flipped bit', async (t) => {
  const sealed = sealSecret('secret000001', data, context)
  const rejected = { code: 'ERR_SKEIN_CORRUPT' }
  t.throws(() => openSecret({ id: 'secret000002', sealed }, context), rejected)
  t.throws(() => openSecret({ id: 'secret000001', sealed }, { ...context, cluster: 'cluster00002' }), rejected)
  t.throws(() => openSecret({ id: 'secret000001', sealed }, { ...context, dataKey: makeSealKey() }), rejected)
  const corrupted = Uint8Array.from(sealed, (byte, index) => (index === 20 ? byte ^ 1 : byte))
  t.throws(() => openSecret({ id: 'secret000001', sealed: corrupted }, context), rejected)
  t.throws(() => openSecret({ id: 'secret000001', sealed: new Uint8Array() }, context), rejected)
})

/**
 * Tests the validation of the envelope around a control API call, which carries its parameters, its request id, its timeout and
 * whether it was forwarded.
 */
import t from 'tap'
import { readParameters } from '../../../../lib/peer/rpc/read-parameters.js'
import { callEnvelopeSchema } from '../../../../lib/protocol/contract/envelope.js'

const readEnvelope = (value: unknown) => readParameters(callEnvelopeSchema, value)

t.test('a malformed envelope is refused', async (t) => {
  const good = { params: {}, requestId: 'r', deadlineMs: 1, forwarded: false }
  t.same(readEnvelope(good), good)
  const faults = [{ requestId: '' }, { requestId: 'r'.repeat(129) }, { deadlineMs: 0 }, { deadlineMs: 4e6 }, { forwarded: 1 }]
  for (const fault of [...faults, { deadlineMs: Number.NaN }, { newer: 1 }])
    t.throws(() => readEnvelope({ ...good, ...fault }), { code: 'ERR_SKEIN_BAD_MESSAGE' })
  t.throws(() => readEnvelope({ by: 'me', requestId: 'r', deadlineMs: 1, forwarded: false }), { code: 'ERR_SKEIN_BAD_MESSAGE' })
})

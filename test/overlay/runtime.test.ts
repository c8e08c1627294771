import t from 'tap'
import { checkRuntime } from '../../lib/overlay/transport/runtime.js'

t.test('a runtime whose TLS cannot bind links is refused by name', async (t) => {
  t.doesNotThrow(() => checkRuntime())
  t.throws(() => checkRuntime({}, { deno: '2.9.6' }), { code: 'ERR_SKEIN_PRECONDITION', message: /on Deno 2\.9\.6: .* use Node/ })
  t.doesNotThrow(() => checkRuntime({ exportKeyingMaterial() {} }, { deno: '9.0.0' }))
})

/**
 * Tests the detection of JavaScript runtimes that cannot connect peers: those without TLS channel binding
 * (`exportKeyingMaterial`), and old versions of Bun.
 */
import t from 'tap'
import { cannotDial, checkRuntime } from '../../../lib/overlay/transport/runtime.js'

t.test('a runtime without TLS channel binding is refused with an error that names it', async (t) => {
  t.doesNotThrow(() => checkRuntime())
  t.throws(() => checkRuntime({}, { deno: '2.9.6' }), { code: 'ERR_SKEIN_PRECONDITION', message: /on Deno 2\.9\.6: .* use Node/ })
  t.doesNotThrow(() => checkRuntime({ exportKeyingMaterial() {} }, { deno: '9.0.0' }))
})

t.test('a Bun version that cannot open connections is reported', async (t) => {
  for (const bun of ['1.3.11', '1.4.3']) t.match(cannotDial({ bun }), `Bun ${bun} cannot open a connection`)
  for (const bun of [undefined, '1.4.5', '1.10.0', '2.0.0']) t.equal(cannotDial({ bun }), undefined)
})

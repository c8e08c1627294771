/**
 * Tests that the TLS contexts for connections between peers do not load Node's bundled root certificates, by counting calls to
 * the native `addRootCerts`.
 */
import { createSecureContext } from 'node:tls'
import tap from 'tap'

interface Native {
  addRootCerts(): void
}

// Start counting before the import, because the module creates a context when it loads.
tap.test('no TLS context for links loads the roots bundled with Node', async (t) => {
  const native = Object.getPrototypeOf(createSecureContext({ ca: [] }).context) as Native
  const { addRootCerts } = native
  let reads = 0
  native.addRootCerts = function (this: Native) {
    reads++
    addRootCerts.call(this)
  }
  t.teardown(() => {
    native.addRootCerts = addRootCerts
  })
  const { Credentials, strangersContext } = await import('../../../../lib/protocol/security/credentials.js')
  const { TestAuthority } = await import('../../../../lib/lab/testing/test-authority.js')
  const { parseKeyString } = await import('../../../../lib/protocol/security/index.js')
  const authority = await TestAuthority.make('cccccccccccc')
  const state = parseKeyString(authority.keyString('worker', 'member000001'))
  t.ok(strangersContext)
  t.ok(new Credentials(state, () => Date.now()).context())
  t.ok(
    new Credentials({ ...state, own: undefined }, () => Date.now()).context(),
    'the context of a peer that has no certificate yet',
  )
  t.equal(reads, 0)

  createSecureContext()
  t.equal(reads, 1, 'the counter works: a context without a CA list does load the roots')
})

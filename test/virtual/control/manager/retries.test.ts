/** Tests that removals and rotations can be retried safely with the same `requestId`, which is a call's idempotency key. */
import t from 'tap'
import { startPeer } from '../../support.js'

t.test('a retry with the same request id gets the same response, even after its target is gone', async (t) => {
  const peer = await startPeer(t, { name: 'm' })
  await peer.services.create({ name: 'web', task: { command: ['sleep', '1000'] }, mode: { replicas: 0 } })
  await peer.secrets.create({ name: 'key', data: 'x' })
  await peer.configs.create({ name: 'conf', data: 'x' })
  await peer.networks.create({ name: 'net' })
  const removals: Readonly<Record<string, (requestId: string) => Promise<unknown>>> = {
    service: (requestId) => peer.services.remove('web', { requestId }),
    secret: (requestId) => peer.secrets.remove('key', { requestId }),
    config: (requestId) => peer.configs.remove('conf', { requestId }),
    network: (requestId) => peer.networks.remove('net', { requestId }),
  }
  for (const [what, remove] of Object.entries(removals)) {
    await remove(`remove ${what}`)
    await t.resolves(remove(`remove ${what}`), what)
    await t.rejects(remove(`remove ${what} again`), { code: 'ERR_SKEIN_NOT_FOUND' }, 'a new request id is not a retry')
  }
  const rotate = (): Promise<string> => peer.tokens.rotate('worker', { requestId: 'rotate' })
  t.equal(await rotate(), await rotate(), 'one rotation')
  const root = (): Promise<unknown> => peer.ca.rotate({ requestId: 'root' })
  await root()
  await t.resolves(root())
})

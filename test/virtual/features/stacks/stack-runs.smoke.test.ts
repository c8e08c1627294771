/**
 * Tests how the leader executes stack operations: a retry with the same `requestId` takes effect only once, and a deploy with
 * large specs is submitted in batches. The peer runs in virtual time.
 */
import { once } from 'node:events'
import t from 'tap'
import { inlineDriver } from '../../../../lib/index.js'
import { startPeer } from '../../support.js'

const functions = {
  async serve({ signal }: { readonly signal: AbortSignal }) {
    if (!signal.aborted) await once(signal, 'abort')
  },
}
const drivers = () => [inlineDriver({ functions })]
const update = { monitor: '100ms' }
const service = (more = {}, deploy = {}) => ({
  'x-skein-driver': 'inline',
  command: 'serve',
  deploy: { update_config: update, restart_policy: { condition: 'none' }, ...deploy },
  ...more,
})
const stackOf = (services: object, name = 'shop') => ({ name, text: JSON.stringify({ services }, null, 1) })

t.test('retries of a rollback and of a removal apply once', async (t) => {
  const { stacks } = await startPeer(t, { drivers: drivers() })
  const o = { requestId: 'one' }
  for (const name of ['shop', 'blog']) {
    const deploy = (V: string) => stacks.deploy(stackOf({ web: service({ environment: { V } }) }, name))
    for (const version of ['1', '2']) await deploy(version)
    for (const title of ['the call', 'its retry'])
      t.match(await stacks.rollback(name, o), { release: 3, rollbackTo: 1, converged: true }, title)
    t.strictSame((await stacks.remove(name, o)).removed, [`${name}_web`])
    t.strictSame((await stacks.remove(name, o)).removed, [])
    await deploy('3')
    t.strictSame((await stacks.remove(name, o)).removed, [], 'a late retry spares the new stack')
  }
})

t.test('a release with large specs is staged in batches', async (t) => {
  const { stacks } = await startPeer(t, { drivers: drivers() })
  const large = service({ environment: { PAD: 'x'.repeat(100_000) } }, { replicas: 0 })
  const services = Object.fromEntries(Array.from({ length: 7 }, (_, at) => [`s${at}`, large]))
  t.equal((await stacks.deploy(stackOf(services))).created.length, 7)
})

/**
 * A controller is a background loop on the leader. Tests that one which keeps failing raises an alert ("problem") with the id
 * `keeper/NAME`. The errors are injected by patching prototypes, and `pass(ms)` advances virtual time.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { NodeEngines } from '../../../../lib/control/manager/engines/engines.js'
import { JoinServer } from '../../../../lib/control/manager/joining/join-server.js'
import { Store } from '../../../../lib/protocol/store/store.js'
import { eventually, pass, startCluster } from '../../support.js'

t.test('a controller that keeps throwing is listed until it succeeds, and the others work on', async (t) => {
  // The controller for root CA rotation calls this method.
  const { stepRotation } = JoinServer.prototype
  const restore = () => void Object.assign(JoinServer.prototype, { stepRotation })
  t.teardown(restore)
  JoinServer.prototype.stepRotation = () => {
    throw new TypeError('broken')
  }
  const { client } = await startCluster(t, { managers: 1 })
  const listed = async () => (await client.problems()).items.filter(({ id }) => id.startsWith('keeper/'))
  await client.kv.put('brief', 'x', { ttlMs: 1_000 })
  t.same(await listed(), [])
  await pass(65_000)
  t.match(await listed(), { length: 1, 0: { id: 'keeper/root rotation', kind: 'host', detail: 'on m1: broken' } })
  // Another controller has expired the key meanwhile.
  t.notOk(await client.kv.get('brief', { stale: true }))
  restore()
  await pass(30_000)
  await eventually('the problem ends', async () => (await listed()).length === 0)
})

// Each row is: a title, the error with which every call from the leader to a node's Docker engine fails, and the expected alerts.
for (const [title, error, expected] of [
  ['a lasting bug in the work on volumes or disks is listed', new TypeError('broken'), ['keeper/disks', 'keeper/slot volumes']],
  [
    'an unresponsive engine raises no controller alert',
    new SkeinError('ERR_SKEIN_PRECONDITION', 'silent', { what: 'engine' }),
    [],
  ],
] as const)
  t.test(title, async (t) => {
    const { nodes, call } = NodeEngines.prototype
    t.teardown(() => void Object.assign(NodeEngines.prototype, { nodes, call }))
    // No node of a virtual cluster has a Docker engine, so pretend that all of them have one.
    const { view } = Store.prototype
    t.teardown(() => void Object.assign(Store.prototype, { view }))
    Store.prototype.view = function () {
      NodeEngines.prototype.nodes = () => [...view.call(this).nodes()]
      return view.call(this)
    }
    NodeEngines.prototype.call = () => Promise.reject(error)
    const { client } = await startCluster(t, { managers: 1 })
    await pass(90_000)
    const ids = (await client.problems()).items.map(({ id }) => id)
    t.same(ids.filter((id) => id.startsWith('keeper/')).sort(), expected)
  })

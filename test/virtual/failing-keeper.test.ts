import t from 'tap'
import { JoinServer } from '../../lib/control/manager/joining/join-server.js'
import { eventually, pass, startCluster } from './support.js'

t.test('a keeper that keeps throwing is listed until it succeeds, and the others work on', async (t) => {
  const { stepRotation } = JoinServer.prototype
  const mend = () => void Object.assign(JoinServer.prototype, { stepRotation })
  t.teardown(mend)
  JoinServer.prototype.stepRotation = () => {
    throw new TypeError('broken')
  }
  const { client } = await startCluster(t, { managers: 1 })
  const listed = async () => (await client.problems()).items.filter(({ id }) => id.startsWith('keeper/'))
  await client.kv.put('brief', 'x', { ttlMs: 1_000 })
  t.same(await listed(), [])
  await pass(65_000)
  t.match(await listed(), { length: 1, 0: { id: 'keeper/root rotation', kind: 'host', detail: 'on m1: broken' } })
  t.notOk(await client.kv.get('brief'))
  mend()
  await pass(30_000)
  await eventually('the problem ends', async () => (await listed()).length === 0)
})

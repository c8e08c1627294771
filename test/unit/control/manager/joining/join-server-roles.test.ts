/**
 * Tests how promotion and demotion take effect when a node renews its certificate. `node.desire` requests a role, and
 * `node.become` records that a manager has left Raft. Only managers get `dataKey`, which encrypts the cluster state.
 * `server.trust('member')` is the security data that is sent to all nodes, in which `called` lists those that should be managers.
 */
import { randomBytes } from 'node:crypto'
import t from 'tap'
import { seededRandom } from '../../../../../lib/base/random.js'
import { JoinServer } from '../../../../../lib/control/manager/joining/join-server.js'
import { TestAuthority } from '../../../../../lib/lab/testing/test-authority.js'
import { defaultClusterSettings } from '../../../../../lib/model/cluster.js'
import { makeKeyPair, provePossession, readCertificate } from '../../../../../lib/protocol/security/index.js'
import { openHarness } from '../../../protocol/store/harness.js'

const authority = await TestAuthority.make()
const [manager, worker] = ['node00000001', 'node00000002']

/** A join server whose cluster has one manager and one worker. `unit` reads the role from a certificate. */
async function setUp() {
  const harness = await openHarness()
  const { cluster, access, dataKey } = authority
  const blank = { availability: 'active', labels: {}, address: 'a:1' } as const
  await harness.submit({ op: 'cluster.found', id: cluster, access, settings: defaultClusterSettings })
  await harness.submit({ op: 'node.create', id: manager, name: 'm1', role: 'manager', raftId: 1, ...blank })
  await harness.submit({ op: 'node.create', id: worker, name: 'w1', role: 'worker', raftId: undefined, ...blank })
  const server = new JoinServer({
    store: harness.store,
    random: seededRandom(1),
    dataKey,
    wallMs: () => Date.now(),
    managers: () => [],
    confirm: async () => undefined,
    raftIdTaken: () => false,
  })
  const renew = async (node: string) => {
    const keys = await makeKeyPair()
    const binding = randomBytes(32)
    const { publicKey } = keys
    const proof = provePossession(keys, { purpose: 'renew', id: node, publicKey, binding })
    return await server.renew({ node, role: 'worker', key: 'held' }, { publicKey, proof }, binding)
  }
  return { server, harness, renew, unit: (certificate: Uint8Array) => readCertificate(certificate).subject.unit }
}

t.test('a promoted worker is notified and becomes a manager with its next certificate', async (t) => {
  const { server, harness, renew, unit } = await setUp()
  const before = await renew(worker)
  t.match([before.role, before.raftId, before.dataKey, unit(before.certificate)], ['worker', undefined, undefined, 'worker'])
  await harness.submit({ op: 'node.desire', id: worker, role: 'manager' })
  t.same(server.trust('member').called, [manager, worker])
  const response = await renew(worker)
  t.match([response.role, unit(response.certificate)], ['manager', 'manager'])
  t.same(response.dataKey, authority.dataKey)
  t.equal(harness.store.view().node(worker)?.raftId, response.raftId)
  t.same(server.trust('member').called, [manager, worker], 'the node is still listed, because its answer may be lost')
})

t.test('a promoted outbound-only node stays a worker until it has an address', async (t) => {
  const { harness, renew } = await setUp()
  await harness.submit({ op: 'node.desire', id: worker, role: 'manager' })
  await harness.submit({ op: 'node.status', id: worker, state: 'ready', message: '', address: '' })
  t.match(await renew(worker), { role: 'worker', raftId: undefined })
  await harness.submit({ op: 'node.status', id: worker, state: 'ready', message: '', address: 'a:2' })
  t.match(await renew(worker), { role: 'manager' })
})

t.test('a retried renewal returns the same Raft id', async (t) => {
  const { harness, renew } = await setUp()
  await harness.submit({ op: 'node.desire', id: worker, role: 'manager' })
  const [first, second] = [await renew(worker), await renew(worker)]
  t.type(first.raftId, 'number')
  t.equal(second.raftId, first.raftId)
})

t.test('a demoted node gets a worker certificate and no data key, and a new Raft id if promoted again', async (t) => {
  const { server, harness, renew, unit } = await setUp()
  await harness.submit({ op: 'node.desire', id: worker, role: 'manager' })
  const { raftId = 0 } = await renew(worker)
  await harness.submit({ op: 'node.desire', id: worker, role: 'worker' })
  t.match(await renew(worker), { role: 'manager', raftId }, 'the manager has not left Raft yet')
  await harness.submit({ op: 'node.become', id: worker, role: 'worker', raftId })
  t.match(server.trust('member'), { demoted: [worker], called: [manager] })
  const demoted = await renew(worker)
  t.match([demoted.role, demoted.raftId, demoted.dataKey, unit(demoted.certificate)], ['worker', undefined, undefined, 'worker'])
  await harness.submit({ op: 'node.desire', id: worker, role: 'manager' })
  const again = await renew(worker)
  t.equal(again.role, 'manager')
  t.not(again.raftId, raftId)
  t.same(server.trust('member').demoted, [])
})

/**
 * Tests uploads of blobs (files stored under their digest) when a manager dies or unused blobs are garbage-collected. The leader
 * keeps trying to connect to a dead manager, and an upload must not wait for that. The peers run in virtual time, which
 * `pass(ms)` advances. `faults.set(anyPeer, 'refused')` makes a node appear dead.
 */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import t from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { anyPeer } from '../../../lib/overlay/transport/index.js'
import { leaderOf, TestNode } from '../../cluster/test-nodes.js'
import { network } from '../network.js'
import { clock, connect, eventually, freshDir, pass, startCluster, startPeer } from '../support.js'

const bytes = randomBytes(1_000_000)

t.test('an upload succeeds although the manager that receives it dies', async (t) => {
  // A leader without a directory passes an upload on to a node with one.
  const leader = await startPeer(t, { name: 'm1' })
  const join = await leader.invite('manager')
  const receiver = new TestNode('m2', freshDir(t), { network, options: { join, logger: silentLogger } })
  await receiver.start()
  t.teardown(() => receiver.stop())
  await startPeer(t, { name: 'm3', join })
  await eventually('three vote', async () => leader.status().quorum.voters === 3)
  const onProgress = (doneBytes: number): void => void (doneBytes > 0 && receiver.faults.set(anyPeer, 'refused'))
  const client = await connect(join)
  t.teardown(() => client.stop())
  const { digest } = await client.blobs.put(bytes, { onProgress })
  t.same(await leader.blobs.missing([digest]), [])
})

for (const at of [1, 2])
  t.test(`the second copy goes to a living manager when m${at + 1} has just died`, async (t) => {
    const cluster = await startCluster(t)
    const [{ peer }, victim] = [await leaderOf(cluster), cluster.managers[at] as TestNode]
    victim.faults.set(anyPeer, 'refused')
    const late = new AbortController()
    t.teardown(clock.after(30_000, () => late.abort()))
    await t.resolveMatch(peer.blobs.put(bytes, { signal: late.signal }), { sentBytes: bytes.length })
  })

const stackOf = (name: string) => ({
  name,
  text: 'services: { app: { image: app, scale: 0, volumes: ["./conf:/conf:ro"] } }',
  files: { conf: 'given' },
})

t.test('a deploy uploads files again if they were garbage-collected after its plan found them', async (t) => {
  const { stacks } = await startPeer(t, {})
  await stacks.deploy(stackOf('old'))
  await stacks.remove('old')
  // `confirm` runs between the plan and the deploy, and waits long enough for the unused files to be collected.
  await t.resolves(stacks.deploy(stackOf('new'), { confirm: () => pass(30_000).then(() => true) }))
})

t.test('files that need no upload are kept for the write that follows', async (t) => {
  const [{ services }, files] = [await startPeer(t, {}), freshDir(t)]
  writeFileSync(`${files}/run`, 'given')
  const spec = { name: 'app', mode: { replicas: 0 }, task: { files, command: ['./run'] } }
  await services.create(spec)
  await services.remove('app')
  const sent = await services.sendFiles(spec, { onProgress: () => t.fail('the files are sent again') })
  await pass(30_000)
  await t.resolves(services.create(sent))
})

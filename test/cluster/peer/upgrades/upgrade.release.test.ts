/**
 * Tests a rolling upgrade from the last release under continuous writes, and crashes in a cluster that mixes both releases.
 * `ReleaseYard` runs peers as processes of that release, or of this build (`this`), on the same directories.
 */
import t from 'tap'
import { releaseLevel } from '../../../../lib/base/version.js'
import { connect } from '../../../../lib/index.js'
import { eventually } from '../../../support/cluster.js'
import { lacksRelease, lastRelease } from '../../../support/earlier-releases.js'
import { type ReleasePeer, ReleaseYard, startWriter } from '../../releases.js'

const withoutRelease = lacksRelease(lastRelease)

for (const order of ['leader first', 'leader last'] as const) {
  t.test(
    `three managers and two workers of the last release are exchanged one by one, ${order}`,
    { skip: withoutRelease, timeout: 400_000 },
    async (t) => {
      const yard = new ReleaseYard(lastRelease)
      t.teardown(() => yard.close())
      const peers = new Map<string, ReleasePeer>()
      const begin = async (...args: Parameters<ReleaseYard['start']>): Promise<ReleasePeer> => {
        const peer = await yard.start(...args)
        peers.set(peer.name, peer)
        return peer
      }
      const { invite } = (await begin(lastRelease, 'm1', '--invite')).ready
      if (invite === undefined) throw new Error('no join strings')
      for (const name of ['m2', 'm3']) await begin(lastRelease, name, '--join', invite.manager)
      for (const name of ['w1', 'w2']) await begin(lastRelease, name, '--join', invite.worker)
      const client = await connect(invite.manager)
      t.teardown(() => client.stop())
      await client.services.create({
        name: 'web',
        mode: { replicas: 4 },
        task: { command: ['sleep', '1000'] },
        placement: { constraints: ['node.role==worker'] },
      })
      for await (const _ of client.services.converge('web'));
      const load = await startWriter(invite.manager)
      const { leaderName } = await client.clusterStatus()
      const managers = ['m1', 'm2', 'm3'].sort((a, b) => Number(b === leaderName) - Number(a === leaderName))
      if (order === 'leader last') managers.reverse()
      const before = (await client.tasks.list()).items.map(({ id }) => id).sort()
      for (const name of managers) {
        await peers.get(name)?.end('SIGTERM')
        await begin('this', name)
      }
      t.strictSame((await client.tasks.list()).items.map(({ id }) => id).sort(), before, 'no task was replaced')
      for (const name of ['w1', 'w2']) {
        await peers.get(name)?.end('SIGTERM')
        await begin('this', name)
      }
      for await (const _ of client.services.converge('web'));
      await eventually('enough writes are acknowledged', async () => load.acknowledged.length > 100)
      await load.stop()
      t.strictSame(await load.missing(), [], 'every acknowledged write is there')
      t.ok(load.acknowledged.length > 100)
      t.comment(`${load.acknowledged.length} writes, longest time without one ${Math.round(load.longestGapMs())} ms`)
      const { items: nodes } = await client.nodes.list()
      // Every node, and so the cluster, now has this build's feature level (the set of features that it supports).
      t.strictSame(new Set(nodes.map(({ description }) => description?.software?.level)), new Set([releaseLevel]))
      t.equal((await client.clusterStatus()).level, releaseLevel)
    },
  )
}

t.test(
  'a mixed cluster loses no write when managers of either release are killed',
  { skip: withoutRelease, timeout: 400_000 },
  async (t) => {
    const yard = new ReleaseYard(lastRelease)
    t.teardown(() => yard.close())
    const old = await yard.start(lastRelease, 'm1', '--invite')
    const join = old.ready.invite?.manager ?? ''
    const peers = new Map<string, ReleasePeer>([['m1', old]])
    for (const [name, release] of [
      ['m2', lastRelease],
      ['m3', 'this'],
      ['m4', 'this'],
      ['m5', 'this'],
    ] as const)
      peers.set(name, await yard.start(release, name, '--join', join))
    const client = await connect(join)
    t.teardown(() => client.stop())
    await eventually('five voters', async () => (await client.clusterStatus()).quorum.voters === 5)
    const load = await startWriter(join)
    for (const name of ['m1', 'm3', 'm2', 'm4']) {
      const peer = peers.get(name)
      await peer?.end('SIGKILL')
      peers.set(name, await yard.start(peer?.release ?? 'this', name))
    }
    await eventually('enough writes are acknowledged', async () => load.acknowledged.length > 20)
    await load.stop()
    t.strictSame(await load.missing(), [], 'every acknowledged write is there')
    t.ok(load.acknowledged.length > 20)
  },
)

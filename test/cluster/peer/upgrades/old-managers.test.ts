/**
 * Tests that managers of release 0.1.0 are rejected once an upgrade has raised the cluster's feature level, which numbers the
 * features that all managers support. It rises when the last manager is upgraded, unless the node label `holdLabel` pins it,
 * which keeps a downgrade possible. `ReleaseYard` runs peers as processes of that release, or of this build (`this`), on the same
 * directories.
 */
import { once } from 'node:events'
import { cpSync } from 'node:fs'
import t from 'tap'
import { firstReleaseOf, releaseLevel } from '../../../../lib/base/version.js'
import { connect } from '../../../../lib/index.js'
import { holdLabel } from '../../../../lib/model/level.js'
import { lacksRelease } from '../../../support/earlier-releases.js'
import { ReleaseYard } from '../../releases.js'
import { eventually } from '../../support.js'

const withoutRelease = lacksRelease('0.1.0')

t.test(
  'a 0.1.0 manager is rejected with the remedy once the feature level has risen',
  { skip: withoutRelease, timeout: 200_000 },
  async (t) => {
    const yard = new ReleaseYard('0.1.0')
    t.teardown(() => yard.close())
    const m1 = await yard.start('0.1.0', 'm1', '--invite')
    const join = ['--join', m1.ready.invite?.manager ?? '']
    const m2 = await yard.start('0.1.0', 'm2', ...join)
    const m3 = await yard.start('0.1.0', 'm3', ...join)
    const client = await connect(m1.ready.invite?.manager ?? '')
    t.teardown(() => client.stop())
    await eventually('three voters', async () => (await client.clusterStatus()).quorum.voters === 3)
    await m3.end('SIGTERM')
    cpSync(yard.peerDir('m3'), yard.peerDir('old-copy'), { recursive: true })
    const upgraded = await yard.start('this', 'm3')
    await m2.end('SIGKILL')
    await yard.start('this', 'm2')
    t.equal((await client.clusterStatus()).level ?? 1, 1, 'one manager is old: nothing new is used')
    await m1.end('SIGTERM')
    const last = await yard.start('this', 'm1')
    while ((await client.clusterStatus()).level !== releaseLevel) await client.nodes.list()

    await last.end('SIGTERM')
    const own = yard.spawn('0.1.0', 'm1')
    await once(own.child, 'exit')
    t.match(
      own.stderr(),
      `start it with skein ${firstReleaseOf(releaseLevel)} or newer`,
      'the old release refuses an upgraded directory',
    )
    await yard.start('this', 'm1')

    const newcomer = yard.spawn('0.1.0', 'm4', ...join)
    await once(newcomer.child, 'exit')
    t.match(
      newcomer.stderr(),
      /start it with the release that the other managers run/,
      'a manager of the old release cannot join',
    )

    await upgraded.end('SIGTERM')
    const copy = yard.spawn('0.1.0', 'old-copy')
    while (!/start it with the release that the other managers run/.test(copy.stderr())) await once(copy.child.stderr, 'data')
    t.pass('the other managers refuse an old copy of the directory')
  },
)

t.test(
  'a manager can be downgraded to 0.1.0 while the feature level is pinned',
  { skip: withoutRelease, timeout: 200_000 },
  async (t) => {
    const yard = new ReleaseYard('0.1.0')
    t.teardown(() => yard.close())
    const old = await yard.start('0.1.0', 'm1', '--invite')
    const client = await connect(old.ready.invite?.manager ?? '')
    t.teardown(() => client.stop())
    await client.kv.put('written by', 'the first')
    const { items } = await client.nodes.list()
    await client.nodes.label(items[0]?.id ?? '', { [holdLabel]: '1' })
    await old.end('SIGTERM')
    const upgraded = await yard.start('this', 'm1')
    await client.kv.put('and by', 'the next')
    t.equal((await client.clusterStatus()).level, 1)
    await upgraded.end('SIGTERM')
    await yard.start('0.1.0', 'm1')
    const keys: string[] = []
    for await (const { key } of client.kv.list('')) keys.push(key)
    t.same(keys, ['and by', 'written by'])
  },
)

/**
 * Tests the minimum feature level with real processes of earlier releases: the last release works beside this build (`this`), and
 * the one before it is refused.
 */
import { once } from 'node:events'
import t, { type Test } from 'tap'
import { firstReleaseOf, minimumLevel, releaseLevel, releaseVersion } from '../../../../lib/base/version.js'
import { connect, makeFoundingToken } from '../../../../lib/index.js'
import { holdLabel } from '../../../../lib/model/level.js'
import { eventually } from '../../../support/cluster.js'
import { type EarlierRelease, lacksRelease, lastRelease } from '../../../support/earlier-releases.js'
import { freePorts } from '../../../support/ports.js'
import { ReleaseYard } from '../../releases.js'

const tooOld = firstReleaseOf(minimumLevel - 1) as EarlierRelease
const timeout = 120_000
const withLast = { skip: lacksRelease(lastRelease), timeout }
const withTooOld = { skip: lacksRelease(tooOld), timeout }
t.setTimeout(4 * timeout)

function yardOf(t: Test, release: EarlierRelease): ReleaseYard {
  const yard = new ReleaseYard(release)
  t.teardown(() => yard.close())
  return yard
}

t.test('the minimum is the level of the last release', async (t) => {
  t.equal(firstReleaseOf(minimumLevel), lastRelease)
})

t.test(`a peer or client of ${tooOld} is refused in both directions, with both versions`, withTooOld, async (t) => {
  const yard = yardOf(t, tooOld)
  const [ofOld, ofNew] = await Promise.all(
    ([tooOld, 'this'] as const).map(
      async (release) => (await yard.start(release, `m-${release}`, '--invite', '--no-docker')).ready.invite?.worker ?? '',
    ),
  )
  const advice = new RegExp(
    `runs skein ${tooOld} .* this is skein ${releaseVersion}.*every node and client to ${lastRelease} first`,
  )
  // The old release words its own error.
  const ranges = `wire versions ${minimumLevel} to ${releaseLevel}, this peer 1 to ${minimumLevel - 1}; upgrade the older one`
  await t.rejects(connect(ofOld as string), { code: 'ERR_SKEIN_WIRE_VERSION', message: advice })
  await t.rejects((await yard.library(tooOld)).connect(ofNew as string), { code: 'ERR_SKEIN_WIRE_VERSION', message: ranges })
  for (const [release, join, message] of [
    ['this', ofOld, advice],
    [tooOld, ofNew, ranges],
  ] as const) {
    const { child, stderr } = yard.spawn(release, `w-${release}`, '--join', join as string, '--no-docker')
    t.same(await once(child, 'close'), [78, null], 'a supervisor does not restart it')
    t.match(stderr(), message)
  }
})

t.test('a cluster that the last release holds below the minimum refuses clients and workers', withLast, async (t) => {
  const yard = yardOf(t, lastRelease)
  // Several founders of that release start at level 1.
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const held = ['--label', `${holdLabel}=${minimumLevel - 1}`, '--no-docker', '--invite']
  const flags = ['--join', `skein://${makeFoundingToken()}@${addresses.join(',')}`, '--expect', '3', ...held]
  const [first] = await Promise.all(
    addresses.map((listen, at) => yard.start(lastRelease, `m${at}`, '--listen', listen, ...flags)),
  )
  const { manager = '', worker = '' } = first?.ready.invite ?? {}
  await using old = await (await yard.library(lastRelease)).connect(manager)
  await eventually('the level is held', async () => (await old.clusterStatus()).level === minimumLevel - 1)
  const message = new RegExp(`at feature level ${minimumLevel - 1}, .* run skein level release`)
  await t.rejects(connect(manager), { code: 'ERR_SKEIN_WIRE_VERSION', message })
  await t.rejects(yard.start('this', 'w1', '--join', worker, '--no-docker'), message)

  await old.level.release()
  await eventually('the level rises', async () => (await old.clusterStatus()).level === minimumLevel)
  await using client = await connect(manager)
  await yard.start('this', 'w1', '--no-docker')
  await eventually('w1 is ready', async () => (await client.nodes.get('w1')).state === 'ready')
})

t.test('both releases bootstrap a cluster together, and a hold allows the way back', withLast, async (t) => {
  const yard = yardOf(t, lastRelease)
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const flags = ['--join', `skein://${makeFoundingToken()}@${addresses.join(',')}`, '--expect', '3', '--no-docker', '--invite']
  const [old, second] = await Promise.all(
    ([lastRelease, 'this', 'this'] as const).map((release, at) =>
      yard.start(release, `m${at + 1}`, '--listen', addresses[at] as string, ...flags),
    ),
  )
  await using client = await connect(second?.ready.invite?.manager ?? '', { discover: true })
  const level = async () => (await client.clusterStatus()).level
  const versions = async () => (await client.nodes.list()).items.map(({ description }) => description?.software?.version)
  await eventually('all have registered', async () => !(await versions()).includes(undefined) && (await level()) === minimumLevel)
  await client.kv.put('key', 'value')

  await client.level.hold()
  await old?.end('SIGTERM')
  const upgraded = await yard.start('this', 'm1', '--no-docker')
  await eventually('m1 has registered', async () => (await versions()).every((version) => version === releaseVersion))
  await upgraded.end('SIGTERM')
  const downgraded = await yard.start(lastRelease, 'm1', '--no-docker')
  t.equal(await level(), minimumLevel)

  await downgraded.end('SIGTERM')
  await yard.start('this', 'm1', '--no-docker')
  await client.level.release()
  await eventually('the level rises', async () => (await level()) === releaseLevel)
  t.equal(await client.kv.getText('key'), 'value')
  const newcomer = yard.spawn(lastRelease, 'm4', '--join', await client.invite('manager'), '--no-docker')
  await once(newcomer.child, 'close')
  t.match(newcomer.stderr(), /start it with the release that the other managers run/, 'an old manager cannot join any more')
})

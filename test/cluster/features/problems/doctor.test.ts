/**
 * Tests `skein doctor`, which checks a cluster's health and whether a node can safely be stopped. Each finding is `fine`, `watch`
 * (a warning) or `stop` (unsafe). `ReleaseYard` runs peers of an older release, or of this build (`this`).
 */
import { spawnSync } from 'node:child_process'
import t from 'tap'
import { systemClock } from '../../../../lib/base/system.js'
import { connect } from '../../../../lib/index.js'
import type { Finding } from '../../../../lib/protocol/contract/insight/doctor.js'
import { lacksRelease } from '../../../support/earlier-releases.js'
import { fakeDeps, run } from '../../../unit/frontends/cli/fake-deps.js'
import { ReleaseYard } from '../../releases.js'
import { eventually, freshDir, startPeer } from '../../support.js'

const withoutRelease = lacksRelease('0.1.0')

t.test('skein doctor reports that stopping a second manager is unsafe while one is down', { timeout: 180_000 }, async (t) => {
  const m1 = await startPeer(t, { name: 'm1', dir: freshDir(t) })
  const join = await m1.invite('manager')
  const dirs = [freshDir(t), freshDir(t)] as const
  const m2 = await startPeer(t, { name: 'm2', dir: dirs[0], join })
  const m3 = await startPeer(t, { name: 'm3', dir: dirs[1], join })

  const runDoctor = async (...args: readonly string[]) => {
    const deps = fakeDeps({ env: { SKEIN_CONNECT: join }, connect, clock: systemClock })
    const code = await run(deps, 'doctor --format json', ...args)
    const { safe, findings } = JSON.parse(deps.out()) as { safe: boolean; findings: Finding[] }
    t.equal(code, safe ? 0 : 1)
    return { safe, ...Object.fromEntries(findings.map((finding) => [finding.check, finding])) } as { safe: boolean } & Record<
      Finding['check'],
      Finding
    >
  }
  const healthy = await eventually('all three vote and report their health', async () => {
    const found = await runDoctor()
    return found.quorum.state === 'fine' && found.nodes.state === 'fine' ? found : undefined
  })
  t.match(healthy.quorum.text, /^3 of 3/)
  t.match(healthy.certificates, { state: 'fine', text: /^the first expires in (89|90) days$/ })
  t.match(healthy.log.text, /\d+ m?s/, 'managers write a log')
  t.equal((await m1.nodes.get('m2')).load?.nodeVersion, process.versions.node)
  t.match(healthy.disks.text, /B free/)
  t.not(healthy.clocks.state, 'stop', 'one machine, one clock')

  await m3.stop()
  // Gossip and Raft detect the stopped manager at different times.
  const degraded = await eventually('the others notice', async () => {
    const found = await runDoctor()
    return /down/.test(found.nodes.text) && found.quorum.text.startsWith('2 of 3') ? found : undefined
  })
  t.equal(degraded.safe, false)
  t.match(degraded.quorum, { text: '2 of 3 managers respond, and 2 are needed', remedy: 'bring back m3' })
  t.equal((await runDoctor('m2')).quorum.state, 'stop')
  t.equal((await runDoctor('m3')).quorum.state, 'fine', 'stopping the manager that is already down is safe')

  await m2.stop()
  await eventually('the last one has no leader', async () => (await m1.clusterStatus()).quorum.reachable === 1)
  const alone = await runDoctor('m3')
  t.match(alone.quorum, { state: 'stop', text: '1 of 3 managers respond, and 2 are needed' }, 'without a leader it answers too')

  await Promise.all(dirs.map((dir) => startPeer(t, { dir })))
  await eventually('the next one may stop', async () => (await runDoctor()).quorum.state === 'fine')
})

t.test(
  'skein doctor lists nodes of release 0.1.0, which report little health data',
  { timeout: 180_000, skip: withoutRelease },
  async (t) => {
    const yard = new ReleaseYard('0.1.0')
    t.teardown(() => yard.close())
    const runDoctor = (): Record<string, Finding> => {
      const args = [yard.cli('this'), 'doctor', '--dir', yard.peerDir('m1'), '--format', 'json']
      const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
      t.equal(stderr, '')
      const { findings } = JSON.parse(stdout) as { findings: Finding[] }
      return Object.fromEntries(findings.map((finding) => [finding.check, finding]))
    }
    const first = await yard.start('0.1.0', 'm1', '--invite')
    await yard.start('0.1.0', 'w1', '--join', first.ready.invite?.worker ?? '')
    const old = await eventually('both nodes report their load', async () => {
      const found = runDoctor()
      return found.nodes?.text.startsWith('m1, w1 are on a release') ? found : undefined
    })
    t.match(old, { releases: { state: 'fine', text: 'all run 0.1.0, level 1' }, disks: { state: 'watch', remedy: 'see nodes' } })

    await first.end('SIGTERM')
    await yard.start('this', 'm1')
    const mixed = await eventually('the new node reports its health', async () => {
      const found = runDoctor()
      return found.nodes?.text === 'w1 is on a release that does not report on certificate, clock, log and disk' &&
        found.disks?.text !== 'not known of any node'
        ? found
        : undefined
    })
    t.match(mixed.releases, { state: 'watch', text: /^0.1.0 on w1, \d.*on m1$/ })
    t.match(mixed.certificates, { state: 'watch', unknown: true, text: 'not known of w1' })
  },
)

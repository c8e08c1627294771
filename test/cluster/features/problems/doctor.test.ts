/**
 * Tests `skein doctor`, which checks a cluster's health and whether a node can safely be stopped. Each finding is `fine`, `watch`
 * (a warning) or `stop` (unsafe).
 */

import t from 'tap'
import { systemClock } from '../../../../lib/base/system.js'
import { connect } from '../../../../lib/index.js'
import type { Finding } from '../../../../lib/protocol/contract/insight/doctor.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'

t.test('skein doctor reports that stopping a second manager is unsafe while one is down', { timeout: 180_000 }, async (t) => {
  const m1 = await startPeer(t, { name: 'm1', dir: freshDir(t), managers: 3 })
  const join = await m1.invite('manager')
  const dirs = [freshDir(t), freshDir(t)] as const
  const m2 = await startPeer(t, { name: 'm2', dir: dirs[0], join, managers: 3 })
  const m3 = await startPeer(t, { name: 'm3', dir: dirs[1], join, managers: 3 })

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

  await Promise.all(dirs.map((dir) => startPeer(t, { dir, managers: 3 })))
  await eventually('the next one may stop', async () => (await runDoctor()).quorum.state === 'fine')
})

import { spawnSync } from 'node:child_process'
import t from 'tap'
import { startPeer } from '../cluster/support.js'

const skip = spawnSync('promtool', ['--version']).status !== 0 && 'needs promtool'

t.test('promtool has no complaint about the metrics of a leader, a follower or a worker', { skip }, async (t) => {
  const monitoring = { listen: '127.0.0.1:0' }
  const first = await startPeer(t, { monitoring })
  const second = await startPeer(t, { monitoring, join: await first.invite('manager') })
  const worker = await startPeer(t, { monitoring, join: await first.invite('worker') })
  await first.services.create({ name: 'web', task: { command: ['true'] }, placement: { constraints: ['node.labels.a == b'] } })
  const scrapes = [first, second, worker].map(async (peer) => (await fetch(`http://${peer.monitoring?.address}/metrics`)).text())
  for (const input of await Promise.all(scrapes)) {
    const { status, stdout, stderr } = spawnSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' })
    t.strictSame([status, stdout + stderr], [0, ''])
  }
})

/**
 * Tests the debug output of SWIM, the protocol by which peers probe each other to detect failures. The peers run in virtual time,
 * and `split` cuts one worker off from the others.
 */
import { format } from 'node:util'
import createDebug from 'debug'
import t from 'tap'
import { split } from '../../cluster/test-nodes.js'
import { eventually, pass, startCluster } from '../support.js'

t.test('DEBUG=skein:swim shows probes, a suspicion and a death', async (t) => {
  const lines: string[] = []
  const [{ log }, enabled] = [createDebug, createDebug.disable()]
  createDebug.log = (...parts: unknown[]) => void lines.push(format(...parts))
  t.teardown(() => {
    createDebug.log = log
    createDebug.enable(enabled)
  })
  const { managers, workers } = await startCluster(t, { managers: 1, workers: 2 })
  const [m1, w1] = [managers[0]?.peer.id, workers[0]?.peer.id]
  await pass(5_000)
  t.strictSame(lines, [], 'nothing is printed unless asked for')

  createDebug.enable('skein:swim')
  const shows = (pattern: string) =>
    t.resolves(
      eventually(pattern, async () => lines.some((line) => new RegExp(pattern).test(line))),
      pattern,
    )
  // A ping goes over UDP (datagram) or the peers' connection (link).
  await shows(`${m1}: ping \\d+ to ${w1} \\((datagram|link)\\)`)
  await shows(`${m1}: ack \\d+ from ${w1}`)
  split(workers.slice(0, 1), [...managers, ...workers.slice(1)])
  // Without an ack, a peer asks another to ping on its behalf. It then suspects the target, and finally declares it dead.
  await shows(`ping-req \\d+ for ${w1} to `)
  await shows(`${m1}: ${w1} is suspect.* \\(incarnation \\d+\\): \\w+ .*no response`)
  await shows(`${m1}: ${w1} is dead`)
})

/**
 * Tests how `skein demo` merges the peers' failure-detector reports into one state for each peer, and one event line for each
 * change.
 */
import t from 'tap'
import { LivenessReports } from '../../../../../lib/frontends/cli/demo/liveness-reports.js'

t.test('each change of a member is announced once, however many peers report it', async (t) => {
  const reports = new LivenessReports()
  // Each row has the reporting peer, its view of w1, the expected event line, and the merged state, which is the worst current
  // view.
  for (const [observer, state, line, combined] of [
    ['m1', 'alive', undefined, 'alive'],
    ['m1', 'suspect', 'gossip: m1 suspects w1', 'suspect'],
    ['m2', 'suspect', undefined, 'suspect'],
    ['m2', 'dead', 'gossip: m2 declares w1 dead', 'dead'],
    ['m3', 'suspect', undefined, 'dead'],
    ['m2', 'alive', undefined, 'suspect'],
    ['m3', 'alive', undefined, 'suspect'],
    ['m1', 'alive', 'gossip: w1 is alive again', 'alive'],
  ] as const)
    t.strictSame([reports.record(observer, 'w1', state), reports.of('w1')], [line, combined], `${observer}: ${state}`)
})

t.test('the reports of a peer that has exited no longer count', async (t) => {
  const reports = new LivenessReports()
  reports.record('m1', 'w1', 'dead')
  reports.record('m2', 'w1', 'alive')
  reports.forget('m1')
  t.equal(reports.of('w1'), 'alive')
})

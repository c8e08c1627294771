/**
 * Tests how the leader resolves an image tag to a digest by asking the nodes' engines to query the registry. Each row has a
 * title, the response time of each engine in turn, and the expected number of queries.
 */
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { pause } from '../../../../lib/base/pause.js'
import { NodeEngines } from '../../../../lib/control/manager/engines/engines.js'
import { findImagePin } from '../../../../lib/features/images/pin-image.js'
import { VirtualClock } from '../../control/orchestrator/virtual-clock.js'
import { clusterOfThree } from '../../scheduler/data-cluster.js'

const digest = `sha256:${'a'.repeat(64)}`
const image = 'registry.test/web:1'

for (const [title, delaysMs, expectedRequests] of [
  ['one engine is asked if it responds', [100], 1],
  ['the next engine is asked if a node becomes unresponsive', [600_000, 100], 2],
  ['a slow registry keeps its whole time', [18_000, 18_000, 18_000], 3],
] as const)
  t.test(title, async (t) => {
    const [{ cluster }, clock] = [clusterOfThree(), new VirtualClock()]
    const view = () => cluster.tables
    let requests = 0
    const engines = new NodeEngines(view, clock, async (_node, { method }) => {
      if (method === 'findImage') return {}
      await pause(clock, delaysMs[requests++] ?? 0)
      return { type: 'found', digest }
    })
    const deps = { store: { view } as never, engines, clock, logger: silentLogger, openSecret: () => new Uint8Array() }
    const found = findImagePin(deps, { name: 'web', task: { image } }, { namespace: 'default', deadlineMs: 60_000 })
    await clock.advance(30_000)
    t.strictSame([(await found).spec.task.image, requests], [`${image}@${digest}`, expectedRequests])
  })

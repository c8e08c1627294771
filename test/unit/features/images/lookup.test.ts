/**
 * Tests how the leader resolves an image tag to a digest by asking the nodes' engines to query the registry. Each row has a
 * title, the response time of each engine in turn, and the expected number of queries.
 */
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { pause } from '../../../../lib/base/pause.js'
import { NodeEngines } from '../../../../lib/control/manager/engines/engines.js'
import { findImagePin } from '../../../../lib/features/images/pin-image.js'
import { plainTask } from '../../../../lib/lab/testing/plain-task.js'
import { specFor } from '../../../../lib/runtime/agent/stored-image.js'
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

t.test("a registry's refusal is reported if the engine cannot tell whether it has pulled the image", async (t) => {
  const warningOf = async (found: object) => {
    const [{ cluster }, clock] = [clusterOfThree(), new VirtualClock()]
    const view = () => cluster.tables
    const engines = new NodeEngines(view, clock, async (_node, { method }) =>
      method === 'findImage' ? found : { type: 'denied', why: 'unauthorized' },
    )
    const deps = { store: { view } as never, engines, clock, logger: silentLogger, openSecret: () => new Uint8Array() }
    return (await findImagePin(deps, { name: 'web', task: { image } }, { namespace: 'default', deadlineMs: 60_000 })).warning
  }
  t.match(await warningOf({ id: digest, digest }), /skein registry login/, "containerd's store")
  t.equal(await warningOf({ id: digest }), undefined, 'a build in the classic store')
})

t.test('a driver that declares no abilities keeps an image name that no registry would accept', async (t) => {
  const [{ cluster }, clock] = [clusterOfThree(), new VirtualClock()]
  const view = () => cluster.tables
  const engines = new NodeEngines(view, clock, async () => null)
  const deps = { store: { view } as never, engines, clock, logger: silentLogger, openSecret: () => new Uint8Array() }
  const spec = { name: 'vm', task: { driver: 'qemu', image: 'Ubuntu-24.04.qcow2' } }
  t.same(await findImagePin(deps, spec, { namespace: 'default', deadlineMs: 60_000 }), { spec })
})

t.test('a driver without a store gets a stored image under its digest', async (t) => {
  const spec = { ...plainTask, image, localImage: { name: image, ids: {}, stored: digest } }
  const name = `${image}@${digest}`
  t.match(specFor({}, spec), { image: name, localImage: { name, stored: digest } })
  t.equal(specFor({ store: {} as never }, spec), spec)
  t.equal(specFor({}, { ...spec, image: 'other' }).image, 'other', 'the pin is of an earlier image')
})

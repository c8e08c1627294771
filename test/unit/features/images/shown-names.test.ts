/**
 * Tests services whose image has both a digest in its name and a `localImage`, as after a deploy of a built image by its shown
 * name.
 */
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { NodeEngines } from '../../../../lib/control/manager/engines/engines.js'
import { findImagePin } from '../../../../lib/features/images/pin-image.js'
import { pendingImagesOf } from '../../../../lib/features/stacks/prepared-images.js'
import { digestOf } from '../../../../lib/model/data/slot-volume.js'
import { carriedLabel, carriedTemplateOf } from '../../../../lib/model/stacks/carried-volumes.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import { VirtualClock } from '../../control/orchestrator/virtual-clock.js'
import { clusterOfThree } from '../../scheduler/data-cluster.js'

const digest = `sha256:${'a'.repeat(64)}`
const tag = 'registry.test/web:1'
const image = `${tag}@${digest}`
const ids = { n1: digest }

t.test('the records of such an image are those that 0.9.0 writes and reads', async (t) => {
  const { cluster } = clusterOfThree()
  const [task, recorded] = [{ image, localImage: { name: image, ids } }, `${image}@${digest}`]
  const [name, pin] = ['shop_web', { image: `${tag}@sha256:${'b'.repeat(64)}` }]
  cluster.apply({ op: 'service.create', id: 'web', spec: { name, labels: { [stackLabel]: 'shop' }, task } })
  cluster.apply({ op: 'keptService.prepare', stack: 'shop', images: [{ name, pin }] })
  t.equal(cluster.tables.keptService({ stack: 'shop', name })?.preparedOver, recorded, 'managers do not diverge')
  t.strictSame(pendingImagesOf(cluster.tables, { stack: 'shop' }), [{ service: name, pin }])
  const labels = { [carriedLabel]: `template@${digestOf(recorded, 16)}` }
  t.equal(carriedTemplateOf({ labels, task }), 'template', 'anonymous volumes survive an update')
})

// With containerd's image store, an image's id is the digest that a registry gives it after a push.
for (const [title, name, answer, localImage] of [
  ['an id that no registry has is pinned to the engines', 'new', 'missing', { name: image, ids }],
  ['an id that was pushed comes from the registry', 'new', 'found', undefined],
  ['a service that has it from the registry stays unchanged, whatever the registry says', 'pulled', 'missing', undefined],
] as const)
  t.test(title, async (t) => {
    const [{ cluster }, clock] = [clusterOfThree(), new VirtualClock()]
    const view = () => cluster.tables
    cluster.apply({
      op: 'service.create',
      id: 'a',
      spec: { name: 'local', task: { image: tag, localImage: { name: tag, ids } } },
    })
    cluster.apply({ op: 'service.create', id: 'b', spec: { name: 'pulled', task: { image } } })
    const engines = new NodeEngines(view, clock, async (_node, { method }) =>
      method === 'findImage' ? {} : answer === 'found' ? { type: answer, digest } : { type: answer, why: 'manifest unknown' },
    )
    const deps = { store: { view } as never, engines, clock, logger: silentLogger, openSecret: () => new Uint8Array() }
    const found = findImagePin(deps, { name, task: { image } }, { namespace: 'default', deadlineMs: 60_000 })
    await clock.advance(30_000)
    t.strictSame((await found).spec.task.localImage, localImage)
  })

/**
 * Tests services whose image has both a digest in its name and a `localImage`, as after a deploy of a built image by its shown
 * name.
 */
import t from 'tap'
import { pendingImagesOf } from '../../../../lib/features/stacks/prepared-images.js'
import { digestOf } from '../../../../lib/model/data/slot-volume.js'
import { carriedLabel, carriedTemplateOf } from '../../../../lib/model/stacks/carried-volumes.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import { clusterOfThree } from '../../scheduler/data-cluster.js'

const digest = `sha256:${'a'.repeat(64)}`
const tag = 'registry.test/web:1'
const image = `${tag}@${digest}`
const ids = { n1: digest }

t.test('the records of such an image are those that 0.9.0 writes and reads', async (t) => {
  const { cluster } = clusterOfThree(9)
  const [task, recorded] = [{ image, localImage: { name: image, ids } }, `${image}@${digest}`]
  const [name, pin] = ['shop_web', { image: `${tag}@sha256:${'b'.repeat(64)}` }]
  cluster.apply({ op: 'service.create', id: 'web', spec: { name, labels: { [stackLabel]: 'shop' }, task } })
  cluster.apply({ op: 'keptService.prepare', stack: 'shop', images: [{ name, pin }] })
  t.equal(cluster.tables.keptService({ stack: 'shop', name })?.preparedOver, recorded, 'managers do not diverge')
  t.strictSame(pendingImagesOf(cluster.tables, { stack: 'shop' }), [{ service: name, pin }])
  const labels = { [carriedLabel]: `template@${digestOf(recorded, 16)}` }
  t.equal(carriedTemplateOf({ labels, task }), 'template', 'anonymous volumes survive an update')
})

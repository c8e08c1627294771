import { once } from 'node:events'
import { createQueue, type Job } from '../../../../lib/features/queues/index.js'
import { SimCluster } from '../coordination/sim-cluster.js'

/**
 * Opens a simulated cluster in virtual time. Returns three handles on the queue `q`: `ofA` and `ofB` in the processes `a` and
 * `b`, and `queue` in a third. `keyOf` reads a value from the key-value store.
 */
export async function open() {
  const cluster = await SimCluster.open()
  const [a, b] = [cluster.start('a'), cluster.start('b')]
  const [queue, ofA, ofB] = [createQueue(cluster.start('z').app, 'q'), createQueue(a.app, 'q'), createQueue(b.app, 'q')]
  const jobOf = async (id: string) => (await cluster.settle(queue.get(id)))!
  const keyOf = (key: string) => Buffer.from(cluster.harness.store.view().key(key)?.value ?? []).toString()
  return { cluster, a, b, queue, ofA, ofB, jobOf, keyOf }
}

export const untilAborted = ({ signal }: Job) => once(signal, 'abort')

// Checks one manager and its clients for memory leaks, in virtual time. Each call of `churn` is one part of the `bench:soak`
// workload, without routes. It uses thousands of keys, locks, jobs and configs, and hundreds of clients, stacks and namespaces,
// all under new names and only briefly. What stays in memory is either a bounded history, such as the event log, or a leak.
//
// `pass` advances the virtual clock, and `retainedBytes` measures the heap and buffers after garbage collection.
import t from 'tap'
import { churnOf } from '../../../../bench/soak/churn.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { retainedBytes } from '../../../support/retained-bytes.js'
import { connect, freshDir, pass, startPeer } from '../../support.js'

/** Outlasts the longest history in memory, that of the usage graphs. */
const restMs = 65 * 60_000
/**
 * The first two parts fill the histories that are bounded by count, and the third resizes their hash tables. V8 keeps compiling
 * rarely used functions after that, and their code counts as heap.
 */
const parts = 6
const timeout = 1_500_000
t.setTimeout(timeout)

const stackFile = `
services:
  web:
    command: [sleep]
    secrets: [token]
    deploy: { replicas: 2, update_config: { monitor: 200ms } }
secrets:
  token: { file: token }
`

t.test('the heap stops growing once the histories are full', { timeout }, async (t) => {
  const manager = await startPeer(t, { dir: freshDir(t), listen: '127.0.0.1:0' })
  const invitation = await manager.invite('manager')
  await using cluster = await connect(invitation)
  const churn = await churnOf(cluster, {
    createQueue,
    connect: () => connect(invitation),
    deploy: (name) => cluster.stacks.deploy({ name, files: { token: name }, text: stackFile }),
  })
  let heapMb = (await retainedBytes()) / 1e6
  const growthsMb: number[] = []
  for (let part = 1; part <= parts; part++) {
    await churn(part)
    await pass(restMs)
    const growthMb = (await retainedBytes()) / 1e6 - heapMb
    heapMb += growthMb
    growthsMb.push(growthMb)
    t.comment(`part ${part}: the heap has grown by ${growthMb.toFixed(2)} MB to ${heapMb.toFixed(1)} MB`)
  }
  // A single part can grow or shrink by 2 MB, but a leak adds to every part.
  const meanMb = growthsMb.slice(-3).reduce((sum, each) => sum + each) / 3
  t.ok(meanMb < 1, 'the last three parts add less than 1 MB each, on average')
})

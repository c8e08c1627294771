/** Visitors with open streams, which keep a stopping task draining. */
import { deferred } from '../../../lib/base/async/deferred.js'
import { isRolling } from '../world/operator.js'
import { names } from '../world/shapes.js'
import type { World } from '../world/world.js'
import { type Operation, underWay } from './operation.js'
import { roll } from './rollouts.js'

/** Ample for three replicas, and half of the default drain time. */
const rollbackMs = 15_000

export const streams = {
  'open-streams': { verbs: [], shape: 'start-first', play: withStreams },
  'rollback-under-streams': {
    verbs: ['rollouts.rollback'],
    shape: 'start-first',
    needs: ['history'],
    async play(world, meanwhile) {
      const { operator, cluster, time, judge } = world
      const { ended } = await withStreams(world, async () => {
        const given = await roll(world, 'rollback', () => cluster.services.rollback(names.service))
        const sinceMs = time.nowMs
        const [isOver] = await Promise.all([
          world.within(rollbackMs, async () => !isRolling(await operator.read())),
          underWay(world, given).then(meanwhile),
        ])
        if (given.isAccepted && !isOver)
          judge.finds({
            promise: 'settling',
            kind: 'late-rollout',
            sinceMs,
            hosts: world.hostsOf(undefined, sinceMs),
            text: 'the rollback waits for open streams',
          })
        return given
      })
      await ended
    },
  },
} satisfies Record<string, Operation>

/** Each running task has a stream until `work` ends. */
async function withStreams<T>(world: World, work: () => Promise<T>): Promise<T> {
  const closed = deferred()
  world.tell('visitors open streams')
  for (const container of world.running()) container.stream = closed.promise
  const result = await work()
  world.tell('the streams close')
  closed.resolve()
  return result
}

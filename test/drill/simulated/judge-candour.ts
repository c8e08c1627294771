/** Candour: when a server has been away for over 10 s, the list of problems names the node, the volume or the quorum that is the cause. */

import { pause } from '../../../lib/base/pause.js'
import type { Cluster } from '../../../lib/protocol/contract/cluster.js'
import { type Server, servers } from './programs.js'
import type { World } from './world.js'

const patienceMs = 10_000
/** After a repair the cause is gone, and skein gets this long to start a container. */
const reactionMs = 5_000
const causes = /\bh[123]\b|node|volume|directory|quorum|leader|No manager|registry|waits for shop_/

/** Never resolves. */
export async function watchCandour(world: World, cluster: Cluster): Promise<never> {
  const { time, judge } = world
  const isAway = (role: Server): boolean =>
    time.nowMs - (judge.service.gaps.get(role) ?? time.nowMs) > patienceMs - reactionMs &&
    !world.containers().some(({ program, state }) => program.role === role && state === 'starting')
  const unexplainedSince = new Map<Server, number>()
  for (; ; await pause(time.clock, unexplainedSince.size > 0 ? 500 : reactionMs)) {
    for (const role of servers) {
      const reasons = isAway(role) ? await reasonsFor(cluster, role) : undefined
      const sinceMs = unexplainedSince.get(role) ?? time.nowMs
      if (reasons === undefined || causes.test(reasons) || !isAway(role)) unexplainedSince.delete(role)
      else if (time.nowMs - sinceMs < reactionMs) unexplainedSince.set(role, sinceMs)
      else judge.breaks('candour', `${role} has been away for over 10 s, and the list says only: ${reasons}`)
    }
  }
}

/** What the list of problems says about the cluster and about one server. */
async function reasonsFor(cluster: Cluster, role: string): Promise<string> {
  const { items } = await cluster.problems()
  return items
    .filter(
      ({ kind, title, detail }) => ['unreachable', 'quorum', 'node'].includes(kind) || (title + detail).includes(`shop_${role}`),
    )
    .map(({ title, detail }) => `${title}: ${detail}`)
    .join('; ')
}

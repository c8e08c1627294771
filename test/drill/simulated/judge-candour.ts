/** Candour: when a server has been away for over 10 s, skein names the node, the volume or the quorum that is the cause. */

import { isOneOf } from '../../../lib/base/errors.js'
import { pause } from '../../../lib/base/pause.js'
import type { Cluster } from '../../../lib/contract/cluster.js'
import type { Task } from '../../../lib/contract/tasks.js'
import { type Server, servers } from './programs.js'
import type { World } from './world.js'

const patienceMs = 10_000
/** After a repair the cause is gone, and skein gets this long to start a container. */
const reactionMs = 5_000
const causes = /\bh[123]\b|node|volume|directory|quorum|registry|waits for shop_/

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
      else judge.breaks('candour', `${role} has been away for over 10 s, and skein says only: ${reasons}`)
    }
  }
}

/** What `node ls`, `service ls` and `service ps` show about a server. */
async function reasonsFor(cluster: Cluster, role: string): Promise<string> {
  try {
    const [nodes, services, tasks] = await Promise.all([cluster.nodes.list(), cluster.services.list(), cluster.tasks.list()])
    const isIts = (name: string): boolean => name.startsWith(`shop_${role}`)
    // A slot that waits for its next attempt has only the last rejection to show.
    const isCurrent = ({ desired, observed }: Task): boolean =>
      desired === 'ready' || desired === 'running' || observed === 'rejected'
    return [
      ...(nodes.stale ? ['no quorum'] : []),
      ...nodes.items.flatMap(({ name, state }) => (state === 'ready' ? [] : `${name} is ${state}`)),
      ...services.items.flatMap(({ name, why }) => (isIts(name) ? (why ?? []) : [])),
      ...tasks.items.flatMap((task) => (isIts(task.serviceName) && isCurrent(task) ? task.why : [])),
    ].join('; ')
  } catch (error) {
    if (isOneOf(error, ['ERR_SKEIN_UNREACHABLE', 'ERR_SKEIN_NO_QUORUM', 'ERR_SKEIN_LINK_LOST', 'ERR_SKEIN_TIMEOUT']))
      return 'no quorum'
    throw error
  }
}

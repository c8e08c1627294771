/**
 * Waits until every node's proxy serves the routes that the leader has sent it, by comparing digests of the routes. It sends no
 * request to a task, and does not wait for certificates.
 */

import { pause, settlesWithin } from '../../base/pause.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import { isRetired } from '../../control/manager/problem-outcome.js'
import { listProblems, type NodeProxyResponse } from '../../control/manager/proxies.js'
import { engineDriverOf } from '../../model/nodes/driver-status.js'
import type { Node } from '../../model/nodes/node.js'
import { hasNodeReason } from '../../model/nodes/node-status.js'
import { routesDigest } from '../../model/traffic/routes-digest.js'

export type ConfirmDeps = Pick<ControlDeps, 'clock' | 'catalogEntry'> & {
  readonly proxies: Pick<ControlDeps['proxies'], 'call'>
  node(id: string): Node | undefined
}

/** The first delay covers the time for which the leader batches route changes. Each further delay doubles. */
const retry = { firstMs: 25, maxMs: 400 }

/** Resolves with the problems of the nodes that have not confirmed in time. Empty if there are none. */
export async function confirmRoutes(
  deps: ConfirmDeps,
  nodes: readonly Node[],
  { services, withinMs }: { readonly services: readonly string[]; readonly withinMs: number },
): Promise<string> {
  const open = new Map<string, NodeProxyResponse>(nodes.map((node) => [node.id, { node, problem: 'it did not respond in time' }]))
  const over = new AbortController()
  const confirm = async (id: string): Promise<void> => {
    for (let pauseMs = retry.firstMs; !over.signal.aborted; pauseMs = Math.min(2 * pauseMs, retry.maxMs)) {
      const node = deps.node(id)
      if (node === undefined || !canConfirm(node)) break
      // Another deploy may change the routes meanwhile, and no proxy would ever confirm the old ones.
      const wanted = services.map((service) => ({ id: service, digest: routesDigest(deps.catalogEntry(service)) }))
      const response = await deps.proxies.call(node, { type: 'routes', services: wanted })
      if (response.problem === undefined) break
      open.set(id, response)
      await pause(deps.clock, pauseMs, over.signal)
    }
    open.delete(id)
  }
  try {
    const confirmed = Promise.all([...open.keys()].map(confirm))
    if (await settlesWithin(confirmed, deps.clock, withinMs)) await confirmed
    return listProblems([...open.values()])
  } finally {
    over.abort()
  }
}

/** True if the node's peer has exited, and its containers may keep its proxy running. */
export function mayServeWithoutPeer(node: Node): boolean {
  if (node.state !== 'down' || node.shutdownAtMs !== undefined || isRetired(node) || engineDriverOf(node) === undefined)
    return false
  return hasNodeReason(node, 'stopped-keeping-tasks', 'died', 'died-earlier', 'left')
}

/** A node that is down, or has never registered, cannot be asked. */
function canConfirm(node: Node): boolean {
  return node.state !== 'down' && node.description !== undefined
}

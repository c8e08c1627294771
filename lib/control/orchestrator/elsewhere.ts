/** When a node rejects a task, every other suitable node is tried before the restart policy may give up on that replica. */

import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import type { Task } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'
import { couldRun, countsAgainstNode, volumeOwnersFor } from '../../scheduler/index.js'
import { ViewCache } from './view-cache.js'

/**
 * Decides when to try a rejected task on another node. Returns `later` if `last` went to a node already known to reject it,
 * because the untried nodes had no capacity. Returns undefined if every suitable node has been tried.
 */
export function nextNode(view: StoreView, service: Service, spec: ResolvedServiceSpec, last: Task): 'now' | 'later' | undefined {
  if (last.observed !== 'rejected' || last.node === undefined || last.pinnedNode !== undefined) return undefined
  // A task whose volume is on one node cannot go elsewhere.
  if (volumeOwnersFor(view, last).length > 0) return undefined
  const tried = triedNodes(view, service.id, last.specVersion)
  const firstMs = tried.get(last.node)
  for (const node of view.nodes()) {
    // An empty image id means that the node lacks the local image.
    if (tried.has(node.id) || !couldRun(view, node, spec) || spec.task.localImage?.ids[node.name] === '') continue
    return firstMs !== undefined && firstMs < last.createdAtMs ? 'later' : 'now'
  }
  return undefined
}

const cache = new ViewCache<ReadonlyMap<string, number>>()

/** The nodes that rejected this version or on which it failed early, each with the time of its first failure. */
function triedNodes(view: StoreView, service: string, specVersion: number): ReadonlyMap<string, number> {
  return cache.get(view, `${service} ${specVersion}`, () => {
    const nodes = new Map<string, number>()
    for (const task of view.taskCounts(service).failures) {
      if (task.specVersion !== specVersion || task.node === undefined || !countsAgainstNode(task)) continue
      nodes.set(task.node, Math.min(task.observedAtMs, nodes.get(task.node) ?? Number.POSITIVE_INFINITY))
    }
    return nodes
  })
}

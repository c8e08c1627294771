/** The step of `skein why URL` that tests the tunnels from the nodes that receive a request to the nodes that run its tasks. */

import { listSome } from '../../base/text/list-some.js'
import type { NodeProxies, NodeProxyResponse } from '../../control/manager/proxies.js'
import { dialRemedy } from '../../model/nodes/dials.js'
import type { Node } from '../../model/nodes/node.js'
import { isLagging, type LoadSignals, overloadRemedy } from '../../model/nodes/overload.js'
import type { TaskPort } from '../../model/traffic/port.js'
import type { PathStep } from '../../protocol/contract/routes.js'

export interface TunnelDeps {
  readonly proxies: Pick<NodeProxies, 'call'>
  /** True if an attempt to connect to the node has failed. */
  isUndiallable(node: string): boolean
  load(node: string): LoadSignals | undefined
}

/** The most nodes tested on each side. Every pair costs a tunnel, so nodes that accept no connections are tested first. */
const nodesMax = 4

/** Empty if every connection passes. @param tasks Those that accept a connection from their own node. */
export async function tunnelSteps(
  { proxies, isUndiallable, load }: TunnelDeps,
  entries: readonly Node[],
  tasks: readonly { readonly task: string; readonly node: Node }[],
  port: TaskPort,
): Promise<readonly PathStep[]> {
  const isClosed = ({ id, address }: Node): boolean => address === '' || isUndiallable(id)
  const some = (nodes: readonly Node[]) => nodes.toSorted((a, b) => Number(isClosed(b)) - Number(isClosed(a))).slice(0, nodesMax)
  const taskOn = new Map(tasks.map(({ node, task }) => [node, task]))
  const sendProbe = async (from: Node, to: Node): Promise<NodeProxyResponse> => {
    if (from.id === to.id) return { node: from }
    return await proxies.call(from, { type: 'tunnel', task: taskOn.get(to) ?? '', port })
  }
  const probes = await Promise.all(
    some(entries).flatMap((from) => some([...taskOn.keys()]).map(async (to) => ({ ...(await sendProbe(from, to)), to }))),
  )
  const failed = probes.filter(({ problem, isUnknown }) => problem !== undefined && !isUnknown)
  const named = failed.length > 0 ? failed : probes.filter(({ isUnknown }) => isUnknown)
  if (named.length === 0) return []
  const message = `${listSome(named.map(({ node, to }) => `from ${node.name} to ${to.name}`))}: ${named[0]?.problem}`
  if (failed.length === 0) return [{ step: 'tunnel', state: 'warning', unknown: true, text: `not checked ${message}` }]
  const ends = failed.flatMap(({ node, to }) => [node, to]).map(({ id, name }) => ({ name, load: load(id) }))
  const blocked = failed.filter(({ node, to }) => !isLagging(load(node.id)) && !isLagging(load(to.id)))
  const listening = [...new Set(blocked.map(({ to }) => to))].filter(({ address }) => address !== '')
  const portHint = listening.length > 0 ? dialRemedy(listening) : 'of two nodes, one must be able to dial the other'
  const hint = [overloadRemedy(ends), blocked.length > 0 && portHint].filter(Boolean).join('; ')
  const state = failed.length === entries.length * taskOn.size ? 'broken' : 'warning'
  return [{ step: 'tunnel', state, text: `no connection passes ${message}; ${hint}` }]
}

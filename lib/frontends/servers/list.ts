/** `server ls`: the servers of a context, beside the nodes of its cluster. */
import { messageOf } from '../../base/errors.js'
import type { Node } from '../../protocol/contract/nodes.js'
import { connectTo, guessNode, openServers, type ServerContext } from './fleet.js'
import type { Server } from './inspect.js'
import { installedNode, skeinIn } from './node-source.js'
import type { SshOptions } from './ssh.js'

/** One server. What could not be found out is undefined, and `why` says so. */
export interface ListedServer {
  /** Undefined for a node that the context has no target for. */
  readonly target: string | undefined
  /** The node's name. */
  readonly name: string | undefined
  /** The node's role. */
  readonly role: string | undefined
  /** The node's state, as the cluster sees it. */
  readonly state: Node['state']
  /** Whether systemd runs the peer. */
  readonly unit: 'running' | 'starting' | 'stopped' | 'missing' | undefined
  /** The installed version, or else the one that the node has reported. */
  readonly version: string | undefined
  /** The version of the Node.js that skein has installed for the peer and its proxy. */
  readonly nodeVersion: string | undefined
  /** Where other servers dial it. */
  readonly address: string | undefined
  /** Empty if all is well. */
  readonly why: string
}

/** Asks each server and the cluster. It also answers while servers or the cluster are down. */
export async function listServers(o: SshOptions & { readonly context: ServerContext }): Promise<readonly ListedServer[]> {
  await using opened = await openServers(o.context.targets, o)
  const answering = opened.servers.map(({ facts }) => facts.target)
  let [nodes, trouble] = [[] as readonly Node[], '']
  try {
    if (answering.length === 0 && opened.failures.size > 0) throw new Error('no server answers')
    await using client = await connectTo({ ...o.context, targets: answering }, o)
    const { items, stale } = await client.nodes.list()
    ;[nodes, trouble] = [
      items.map((node) => (stale ? { ...node, state: 'unknown' } : node)),
      stale ? 'the cluster has no quorum' : '',
    ]
  } catch (error) {
    o.signal?.throwIfAborted()
    if (o.context.targets.length === 0) throw error
    trouble = messageOf(error)
  }
  const row = (
    target: string | undefined,
    node: Node | undefined,
    facts: Server['facts'] | undefined,
    why: string,
  ): ListedServer => ({
    target,
    name: node?.name ?? facts?.identity?.name,
    role: node?.role ?? facts?.identity?.role,
    state: node?.state ?? 'unknown',
    unit: facts && (facts.unit?.isActive ? 'running' : facts.unit?.isStarting ? 'starting' : facts.unit ? 'stopped' : 'missing'),
    version: facts?.current === undefined ? node?.description?.software?.version : skeinIn(facts.current),
    nodeVersion: facts && installedNode(facts)?.version,
    address: node?.address ?? facts?.identity?.address,
    why: why || trouble || (node === undefined ? 'it is no node of the cluster' : node.state === 'ready' ? '' : node.why),
  })
  const rows = o.context.targets.map((target) => {
    const facts = opened.servers.find((each) => each.facts.target === target)?.facts
    if (facts === undefined) return row(target, guessNode(target, nodes), undefined, messageOf(opened.failures.get(target)))
    const lost = facts.identity === undefined ? guessNode(target, nodes, facts.addresses) : undefined
    if (lost?.state === 'down') return row(target, lost, facts, 'its directory is empty; run skein server rm, and then add')
    return row(
      target,
      nodes.find(({ id }) => id === facts.identity?.node),
      facts,
      '',
    )
  })
  const others = nodes.filter((node) => !rows.some(({ name }) => name === node.name))
  return [...rows, ...others.map((node) => row(undefined, node, undefined, ''))]
}

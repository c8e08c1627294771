/**
 * `skein server ls`: lists a saved context's servers, combining what each reports over SSH with the cluster's record of its node.
 */

import { copyInput } from '../../base/copy.js'
import { messageOf } from '../../base/errors.js'
import type { Node } from '../../protocol/contract/nodes.js'
import { connectTo, openServers, type ServerContext } from './fleet.js'
import type { InspectedServer } from './inspect.js'
import { installedNode, skeinIn } from './node-source.js'
import { checkOptionNames } from './options/names.js'
import { recordsOf } from './records.js'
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

/** Queries each server and the cluster. It also works while servers or the cluster are down. */
export async function listServers(
  inputOptions: SshOptions & { readonly context: ServerContext },
): Promise<readonly ListedServer[]> {
  checkOptionNames('listServers', inputOptions)
  const o = copyInput(inputOptions)
  await using opened = await openServers(o.context.targets, o)
  const responsive = opened.servers.map(({ info }) => info.target)
  let [nodes, listError] = [[] as readonly Node[], '']
  try {
    if (responsive.length === 0 && opened.failures.size > 0) throw new Error('no server is responding')
    await using client = await connectTo({ ...o.context, targets: responsive }, o)
    const { items, stale } = await client.nodes.list()
    ;[nodes, listError] = [
      items.map((node) => (stale ? { ...node, state: 'unknown' } : node)),
      stale ? 'the cluster has no quorum' : '',
    ]
  } catch (error) {
    o.signal?.throwIfAborted()
    if (o.context.targets.length === 0) throw error
    listError = messageOf(error)
  }
  const exits = new Map(await Promise.all(opened.servers.map(async (each) => [each.info, await lastErrorOf(each)] as const)))
  const row = (
    target: string | undefined,
    node: Node | undefined,
    info: InspectedServer['info'] | undefined,
    reason: string,
  ): ListedServer => ({
    target,
    name: node?.name ?? info?.identity?.name,
    role: node?.role ?? info?.identity?.role,
    state: node?.state ?? 'unknown',
    unit: info && (info.unit?.isActive ? 'running' : info.unit?.isStarting ? 'starting' : info.unit ? 'stopped' : 'missing'),
    version: info?.current === undefined ? node?.description?.software?.version : skeinIn(info.current),
    nodeVersion: info && installedNode(info)?.version,
    address: node?.address ?? info?.identity?.address,
    why: reason || (info && exits.get(info)) || listError || statusDetail(node, info),
  })
  const rows = recordsOf(o.context, opened.servers, nodes).map(({ target, node, info }) =>
    row(target, node, info, info === undefined ? messageOf(opened.failures.get(target)) : ''),
  )
  const others = nodes.filter((node) => !rows.some(({ name }) => name === node.name))
  return [...rows, ...others.map((node) => row(undefined, node, undefined, ''))]
}

/** The last output of a peer that has failed and does not run. Empty for any other. */
async function lastErrorOf({ shell, info: { unit } }: InspectedServer): Promise<string> {
  if (unit === undefined || unit.isActive) return ''
  const script = `[ "$(systemctl show -P Result "$1")" != success ] || [ "$(systemctl show -P NRestarts "$1")" != 0 ] || exit 0
    journalctl -q -b -n 1 -o cat "_SYSTEMD_UNIT=$(systemctl show -P Id "$1")"`
  const line = (await shell.run(script, { args: [unit.name] }).catch(() => '')).trim()
  return line && `its peer has failed: ${line}`
}

function statusDetail(node: Node | undefined, info: InspectedServer['info'] | undefined): string {
  if (node === undefined) return 'it is not a node of the cluster'
  if (info && info.identity === undefined) return 'its directory is empty; run skein server rm SERVER, and then add'
  if (node.state === 'down' && info?.unit?.isActive)
    return `${node.why}; its peer runs, so check the firewalls: skein server add updates ufw`
  if (node.state !== 'ready') return node.why
  if (node.availability === 'active') return ''
  return `it is ${node.availability === 'drain' ? 'drained' : 'paused'}; skein node activate ${node.name} lets it take tasks`
}

/** `server rm`: takes servers out of their cluster, and uninstalls skein. */
import { messageOf } from '../../base/errors.js'
import { parseHostPort } from '../../base/host-port.js'
import { commandText } from '../../base/text/command-text.js'
import { allNamespaces } from '../../model/tenants/namespace.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { Client } from '../../protocol/contract/cluster.js'
import type { Volume } from '../../protocol/contract/data/volumes.js'
import type { Node } from '../../protocol/contract/nodes.js'
import { deleteRules } from './firewall.js'
import {
  type ChangeOptions,
  changeRole,
  connectTo,
  guessNode,
  openServers,
  refuse,
  type ServerChange,
  type ServerContext,
  until,
  withManagers,
} from './fleet.js'
import type { Server } from './inspect.js'
import { stop, uninstall } from './install.js'
import { parseTarget, serverError } from './ssh.js'

/** The options of `removeServers`. */
export interface RemoveOptions extends ChangeOptions {
  /** Targets, or names of nodes. */
  readonly targets: readonly string[]
  /** Without it, only a server whose peer does not run is uninstalled. */
  readonly context?: ServerContext | undefined
  /** Also deletes the peer's directory, its settings, and the cluster's volumes on the server. */
  readonly purge?: boolean | undefined
  /** Forgets a server that does not answer. Also allows bound data on a node that is down, or when no node is left. */
  readonly force?: boolean | undefined
}

/** A server that does not answer has no `server`, and one that is not in the cluster has no `node`. */
interface Leaver {
  readonly target: string
  readonly server: Server | undefined
  readonly node: Node | undefined
}

/**
 * Moves the servers' tasks away, removes their nodes, and uninstalls skein. Docker stays, and so does the data without `purge`.
 * @throws ERR_SKEIN_SERVER (reason `data` while data is bound to a server), ERR_SKEIN_UNREACHABLE
 */
export async function removeServers(o: RemoveOptions): Promise<ServerChange> {
  const { context, purge = false } = o
  if (o.targets.length === 0) throw invalidOption('targets', 'targets: expected at least one server', o.targets)
  await using known = await openServers(context?.targets ?? [], o)
  const named = (ref: string) =>
    known.servers.find(({ facts }) => facts.identity?.name === ref)?.facts.target ??
    context?.targets.find((target) => target === ref || parseTarget(target).host === ref) ??
    ref
  const refs = [...new Set(o.targets.map(named))]
  await using further = await openServers(
    refs.filter((ref) => !context?.targets.includes(ref)),
    o,
  )
  const servers = [...known.servers, ...further.servers]
  const isLeaving = ({ facts }: Server) =>
    servers.some((each) => refs.includes(each.facts.target) && each.facts.machine === facts.machine)
  const staying = known.servers.filter((server) => !isLeaving(server))
  const rest =
    context?.targets.filter(
      (target) => !refs.includes(target) && !known.servers.some((each) => each.facts.target === target && isLeaving(each)),
    ) ?? []
  // An interrupted removal of the last servers has left no cluster to ask.
  const isOver =
    context === undefined ||
    (context.targets.length > 0 &&
      rest.length === 0 &&
      !servers.some(({ facts }) => facts.unit?.isActive && facts.identity?.role === 'manager'))
  await using client = isOver
    ? undefined
    : await connectTo({ ...context, targets: (staying.length > 0 ? staying : known.servers).map(({ facts }) => facts.target) }, o)
  const nodes = (await client?.nodes.list())?.items ?? []
  const unclaimed = nodes.filter(({ id }) => !servers.some(({ facts }) => facts.identity?.node === id))
  const leavers = refs.map((target): Leaver => {
    const server = servers.find(({ facts }) => facts.target === target)
    const lost =
      server?.facts.identity === undefined
        ? guessNode(target, server ? unclaimed.filter(({ state }) => state === 'down') : unclaimed)
        : undefined
    return { target, server, node: lost ?? nodes.find(({ id }) => id === server?.facts.identity?.node) }
  })
  const left = nodes.filter((node) => !leavers.some((each) => each.node === node))
  const cluster = (await client?.clusterStatus())?.cluster
  const volumes = (await client?.namespace(allNamespaces).volumes.list())?.items ?? []
  const failureOf = (target: string) => known.failures.get(target) ?? further.failures.get(target)
  refuse(leavers.flatMap((leaver) => obstacles(leaver, { cluster, left, volumes, failure: failureOf(leaver.target) }, o)))
  const successors = successorsOf(leavers, left)
  const plan = {
    summary:
      left.length > 0
        ? `leave the cluster ${cluster}`
        : cluster === undefined
          ? 'uninstall skein'
          : `end the cluster ${cluster}, with all its services`,
    servers: [
      ...successors.map(({ name }) => ({ target: name, steps: ['become a manager'] })),
      ...leavers.map((leaver) => ({ target: leaver.target, steps: stepsOf(leaver, left, purge) })),
    ],
    notes:
      left.filter(({ role }) => role === 'manager').length + successors.length === 2
        ? ['two managers are left, and writes need both; add a server, or demote one']
        : [],
  }
  if ((await o.confirm?.(plan)) === false) return { plan, isApplied: false, warnings: [] }
  if (client !== undefined && left.length > 0) {
    for (const { id, name } of successors) await changeRole(client, name, id, 'promote', o)
    // Tasks must not move to a server that leaves next. A dead manager leaves first, because it counts against the quorum.
    for (const { node } of leavers) if (node?.availability === 'active') await client.nodes.pause(node.id)
    for (const leaver of leavers.toSorted((a, b) => Number(b.node?.state === 'down') - Number(a.node?.state === 'down')))
      await leave(client, leaver, o)
  }
  const connect = withManagers(context?.connect ?? '', client && left.length > 0 ? (await client.nodes.list()).items : [])
  for (const { target, server, node } of leavers) {
    const sources = [...(server?.facts.addresses ?? []), parseHostPort(node?.address ?? '')?.host ?? '']
    for (const { shell, facts } of staying) await deleteRules(shell, facts.ufw ?? [], sources)
    if (server !== undefined) {
      await stop(server)
      await deleteRules(server.shell, server.facts.ufw ?? [])
      await uninstall(server, { purge })
    }
    o.onProgress?.(`${target}: ${server === undefined ? 'is forgotten' : 'skein is uninstalled'}`)
  }
  if (context !== undefined) await o.onContext?.({ connect: left.length > 0 ? connect : '', targets: rest })
  const warnings = leavers.flatMap(({ target, server }) =>
    server ? [] : `${target} still has skein and its data; if it returns, run skein server rm again`,
  )
  return { plan, isApplied: true, warnings }
}

function obstacles(
  { target, server, node }: Leaver,
  {
    cluster,
    left,
    volumes,
    failure,
  }: { cluster: string | undefined; left: readonly Node[]; volumes: readonly Volume[]; failure: unknown },
  { force, context }: RemoveOptions,
): unknown[] {
  const { identity, unit } = server?.facts ?? {}
  const isKnown = node !== undefined || context?.targets.includes(target)
  if (server === undefined && !(force && isKnown))
    return [
      isKnown
        ? serverError(target, 'unreachable', `${messageOf(failure)}; if the server is gone for good, add --force`)
        : failure,
    ]
  if (
    identity?.cluster &&
    (cluster === undefined ? context === undefined && unit?.isActive : identity.cluster !== cluster && unit !== undefined)
  )
    return [
      serverError(target, 'other-cluster', `it is a node of the cluster ${identity.cluster}; use the context of that cluster`),
    ]
  if (force && (left.length === 0 || node?.state === 'down')) return []
  const to = left.find(({ state, availability }) => state === 'ready' && availability === 'active')?.name
  return volumes
    .filter((volume) => node !== undefined && volume.node === node.id && !volume.isUnchanged)
    .map(({ name, namespace }) => {
      const command = (...words: string[]) =>
        commandText(['skein', 'volume', ...words, ...(namespace ? ['--namespace', namespace] : [])])
      const move =
        to === undefined ? `delete it with ${command('rm', name)}, or add --force` : `move it first: ${command('move', name, to)}`
      return serverError(
        target,
        'data',
        `${name} has its data there; ${node?.state === 'down' ? `use ${command('restore', name)}, or add --force` : move}`,
      )
    })
}

/** The workers that replace leaving managers: up to three managers, or one in a cluster of fewer servers. */
function successorsOf(leavers: readonly Leaver[], left: readonly Node[]): readonly Node[] {
  const managers = left.filter(({ role }) => role === 'manager').length
  const workers = left.filter(({ role, state, address }) => role === 'worker' && state === 'ready' && address !== '')
  const wanted = managers + workers.length >= 3 ? 3 : 1
  return leavers.some(({ node }) => node?.role === 'manager') ? workers.slice(0, Math.max(0, wanted - managers)) : []
}

function stepsOf({ server, node }: Leaver, left: readonly Node[], purge: boolean): string[] {
  const data = `${server?.facts.dir}, the settings, and the cluster's volumes on this server`
  return [
    ...(node && left.length > 0 ? [`move its ${node.tasks} tasks away, and remove the ${node.role} ${node.name}`] : []),
    ...(server
      ? ['stop the peer, and uninstall skein with its ufw rules; Docker stays', `${purge ? 'DELETE' : 'keep'} ${data}`]
      : ['forget it; it does not answer']),
  ]
}

async function leave(client: Client, { target, server, node }: Leaver, o: RemoveOptions): Promise<void> {
  if (node === undefined) return
  if (node.state !== 'down') {
    const { drain } = await client.nodes.drain(node.id, { wait: true, signal: o.signal })
    for (const task of drain?.stopped ?? []) o.onProgress?.(`${target}: ${task} was stopped, because no other node takes it`)
    if (node.role === 'manager') await changeRole(client, target, node.id, 'demote', o)
  }
  if (server !== undefined) await stop(server)
  await until(target, 'its node is removed', o, async () => {
    if ((await client.nodes.list()).items.some(({ id }) => id === node.id)) await client.nodes.remove(node.id, { force: true })
    return true
  })
  o.onProgress?.(`${target}: has left the cluster`)
}

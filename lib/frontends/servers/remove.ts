/**
 * `skein server rm`, which runs on the user's machine. It checks that the cluster can spare the servers, drains and removes their
 * nodes, and uninstalls skein over SSH.
 *
 * The context is the cluster's saved credential and SSH targets (`user@host`). A record pairs a target with its cluster node, and
 * with the facts found on the server (`info`), which are undefined if it does not respond.
 */

import { parseHostPort } from '../../base/host-port.js'
import { runWithOptions } from '../../model/call-warnings.js'
import { allNamespaces, qualifiedName } from '../../model/tenants/namespace.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { Client } from '../../protocol/contract/cluster.js'
import type { Node } from '../../protocol/contract/nodes.js'
import { isConfirmed } from './confirm.js'
import { deleteRules } from './firewall.js'
import {
  type ChangeOptions,
  changeRole,
  claimServers,
  connectTo,
  openServers,
  reportProgress,
  retryUntil,
  type ServerChange,
  type ServerContext,
  throwIfAny,
  withManagers,
} from './fleet.js'
import type { InspectedServer, ServerInfo } from './inspect.js'
import { removeContainers, stopPeerUnit, uninstallSkein } from './install.js'
import { checkOptionNames } from './options/names.js'
import { findRecord, isSameServer, recordsOf, withTargets } from './records.js'
import { checkDrain, checkRemoval } from './remove-checks.js'
import { type LeavingServer, removalBlockers, removalPlan, type ServerRemoval, successorsOf, warningsOf } from './remove-plan.js'
import { serverError } from './ssh.js'
import { degradedServices } from './upgrade-plan.js'

/** The options of `removeServers`. */
export interface RemoveOptions extends ChangeOptions {
  /** Targets, or names of nodes. */
  readonly targets: readonly string[]
  /** Without it, only a server whose peer does not run is uninstalled. */
  readonly context?: ServerContext | undefined
  /** Also deletes the peer's directory, its settings, and the cluster's volumes on the server. */
  readonly purge?: boolean | undefined
  /**
   * Forgets a server that does not respond. Also allows bound data on a node that is down, or when no node is left, and stops
   * tasks that no other server can run. It never gives up the quorum.
   */
  readonly force?: boolean | undefined
}

/**
 * Moves the servers' tasks away, removes their nodes, and uninstalls skein. Docker stays, and so does the data without `purge`.
 * @throws ERR_SKEIN_SERVER (reasons `data`, `stranded`, `quorum` and others), ERR_SKEIN_PRECONDITION, ERR_SKEIN_UNREACHABLE
 */
export async function removeServers(o: RemoveOptions): Promise<ServerChange> {
  checkOptionNames('removeServers', o)
  return await runWithOptions(o, 'server', removeFromCluster)
}

async function removeFromCluster(o: RemoveOptions): Promise<ServerChange> {
  const { context, purge = false, force = false } = o
  if (o.targets.length === 0) throw invalidOption('targets', 'targets: expected at least one server', o.targets)
  const stored = context?.targets ?? []
  await using known = await openServers(stored, o)
  const lookedUp = await lookUpNodes(known.servers, o)
  const storedRecords = recordsOf({ ...context, targets: stored }, known.servers, lookedUp)
  const named = [...new Set(o.targets.map((ref) => findRecord(ref, storedRecords)?.target ?? ref))]
  const unstored = named.filter((target) => !stored.includes(target))
  await using further = await openServers(unstored, o)
  const servers = [...known.servers, ...further.servers]
  // Lock the servers against other `skein server` commands.
  await claimServers(servers)
  const serverOf = (target: string) => servers.find(({ info }) => info.target === target)
  const recordsFor = (targets: readonly string[], nodes: readonly Node[]) => recordsOf({ ...context, targets }, servers, nodes)
  const leaving = recordsFor(named, lookedUp)
  const rest = storedRecords.filter((each) => !leaving.some((other) => isSameServer(each, other))).map(({ target }) => target)
  const stayers = rest.flatMap((target) => serverOf(target) ?? [])
  // An interrupted removal of the last servers leaves no cluster to connect to. Still try, because there may be managers that the
  // context does not list.
  const mayBeDeleted = stored.length > 0 && rest.length === 0 && !hasQuorum(stored.map((target) => serverOf(target)?.info))
  const connecting = context && connectTo({ ...context, targets: stayers.length > 0 ? rest : stored }, o)
  await using connected = await (mayBeDeleted ? connecting?.catch(() => undefined) : connecting)
  const client = mayBeDeleted && !(await hasLeader(connected)) ? undefined : connected
  const nodes = (await client?.nodes.list())?.items ?? []
  const unclaimed = nodes.filter(({ id }) => !known.servers.some(({ info }) => info.identity?.node === id))
  const leavers = recordsFor(named, nodes)
    .filter((each, at, all) => all.findIndex((other) => isSameServer(each, other)) === at)
    .map((record): LeavingServer => {
      const { target } = record
      return { ...record, failure: known.failures.get(target) ?? further.failures.get(target), isKnown: stored.includes(target) }
    })
  const twin = unclaimed.find((node) => o.targets.includes(node.name) && !leavers.some((each) => each.node === node))
  if (twin !== undefined)
    throwIfAny([
      serverError(twin.name, 'ambiguous', 'a server and another node have this name; give user@host, or use skein node rm'),
    ])
  const staying = nodes.filter((node) => !leavers.some((each) => each.node === node))
  const removal = { leavers, staying, cluster: (await client?.clusterStatus())?.cluster, ...(await dataOf(client)), purge, force }
  throwIfAny(removalBlockers(removal))
  const { blockers, notes } = await checkRemoval(client, removal)
  throwIfAny(blockers)
  const plan = removalPlan(removal, notes)
  if (!(await isConfirmed(o, plan))) return { plan, isApplied: false, warnings: [] }
  if (client !== undefined && staying.length > 0) await leaveCluster(client, removal, serverOf, o)

  // An empty `connect` tells `onContext` that no cluster is left.
  const connect = client && context && staying.length > 0 ? withManagers(context.connect, (await client.nodes.list()).items) : ''
  for (const leaver of leavers) {
    await cleanUp(leaver, serverOf(leaver.target), stayers, purge)
    reportProgress(o, `${leaver.target}: ${leaver.info === undefined ? 'is forgotten' : 'skein is uninstalled'}`)
  }
  if (context !== undefined) await o.onContext?.(withTargets({ ...context, connect }, rest, servers))
  const unmatched = recordsFor(rest, nodes).filter(({ info, node }) => info === undefined && node === undefined)
  const leftOver = unmatched.map(
    ({ target }) => `${target} does not respond, and stays in the context; skein server rm ${target} --force forgets it`,
  )
  return { plan, isApplied: true, warnings: [...warningsOf(removal), ...leftOver] }
}

/** Only the cluster can name the node of a server that is dead or was emptied. Empty if there is no such server. */
async function lookUpNodes(servers: readonly InspectedServer[], o: RemoveOptions): Promise<readonly Node[]> {
  const targets = servers.flatMap(({ info }) => (info.identity ? info.target : []))
  if (o.context === undefined || targets.length === 0 || targets.length === o.context.targets.length) return []
  try {
    await using client = await connectTo({ ...o.context, targets }, o)
    return (await client.nodes.list()).items
  } catch {
    return [] // the caller connects next, and reports the error if it needs the cluster
  }
}

async function hasLeader(client: Client | undefined): Promise<boolean> {
  const listed = await client?.nodes.list({ deadlineMs: 5_000 }).catch(() => undefined)
  return listed?.stale === false
}

/** A server whose role is not known counts as a stopped manager. */
function hasQuorum(all: readonly (ServerInfo | undefined)[]): boolean {
  const managers = all.filter((info) => info?.identity?.role !== 'worker')
  return managers.filter((info) => info?.unit?.isActive).length * 2 > managers.length
}

async function dataOf(client: Client | undefined): Promise<Pick<ServerRemoval, 'volumes' | 'copies'>> {
  const { volumes } = client?.namespace(allNamespaces) ?? {}
  return { volumes: (await volumes?.list())?.items ?? [], copies: (await volumes?.copies())?.items ?? [] }
}

async function leaveCluster(
  client: Client,
  removal: ServerRemoval,
  serverOf: (target: string) => InspectedServer | undefined,
  o: RemoveOptions,
) {
  const active = removal.leavers.flatMap(({ node }) => (node?.availability === 'active' ? node.id : []))
  try {
    // Pause all leaving nodes, so that no task moves to one of them. Then check again, because a volume may have been placed
    // there while the user was reading the plan.
    for (const id of active) await client.nodes.pause(id)
    throwIfAny(removalBlockers({ ...removal, ...(await dataOf(client)) }))
    // With the nodes paused, the drain plans no longer place tasks on any of them.
    for (const leaver of removal.leavers) throwIfAny((await checkDrain(client, leaver, removal)).blockers)
    // All tasks move before any node is removed, so that a failure leaves every server in the cluster.
    for (const leaver of removal.leavers) await moveTasks(client, leaver, removal, o)
    // Promote workers to replace the leaving managers.
    for (const { id, name } of successorsOf(removal)) await changeRole(client, name, id, 'promote', o)
    // A dead manager leaves first, because it counts against the quorum.
    const isDown = ({ node }: LeavingServer) => Number(node?.state === 'down')
    for (const { target, node } of removal.leavers.toSorted((a, b) => isDown(b) - isDown(a)))
      if (node !== undefined) await leave(client, target, node, serverOf(target), o)
  } catch (error) {
    const restored = removal.leavers.map(async ({ node }) => {
      if (node !== undefined && node.availability !== 'drain')
        await client.nodes[node.availability === 'active' ? 'activate' : 'pause'](node.id, { deadlineMs: 5_000 })
    })
    await Promise.allSettled(restored)
    throw error
  }
}

/** Drains the node. A plan assumes that tasks start, so this also waits until they have. */
async function moveTasks(client: Client, leaver: LeavingServer, removal: ServerRemoval, o: RemoveOptions): Promise<void> {
  const { target, node } = leaver
  if (node === undefined || node.state === 'down') return
  // The tasks of the server before may have used up the capacity.
  const { blockers, services, hasData } = await checkDrain(client, leaver, removal)
  if (blockers.length > 0) throw blockers[0]
  const list = async () => (await client.namespace(allNamespaces).services.list()).items
  const before = await list()
  // Data in an image's own VOLUME must move with its task.
  const { drain } = await client.nodes.drain(node.id, {
    wait: true,
    signal: o.signal,
    force: removal.force,
    ...(hasData && { moveVolumes: true, onWarning: (text) => reportProgress(o, `${target}: ${text}`) }),
  })
  for (const task of drain?.stopped ?? []) reportProgress(o, `${target}: ${task} was stopped before a replacement ran`)
  for (const name of removal.force ? [] : services) {
    const own = before.filter((each) => qualifiedName(each, each.name) === name)
    await retryUntil(
      target,
      `service ${name} runs on the other servers`,
      o,
      async () => degradedServices(own, await list()).length === 0,
    )
  }
}

async function leave(
  client: Client,
  target: string,
  node: Node,
  server: InspectedServer | undefined,
  o: RemoveOptions,
): Promise<void> {
  if (node.state !== 'down') {
    // The previously removed server may have held the second replica of an image or of uploaded files.
    await retryUntil(target, 'each stored image and file has a second replica', o, async () => {
      const { findings } = await client.doctor({ node: node.id })
      return !findings.some(
        ({ check, reasons, unknown }) =>
          check === 'copies' && (unknown || reasons?.some(({ code }) => code === 'single-replica')),
      )
    })
    if (node.role === 'manager') await changeRole(client, target, node.id, 'demote', o)
  }
  if (server !== undefined) await stopPeerUnit(server)
  if (server?.info.docker === 'running' && server.info.identity === undefined) await removeContainers(server, node.id)
  await retryUntil(target, 'its node is removed', o, async () => {
    if ((await client.nodes.list()).items.some(({ id }) => id === node.id)) await client.nodes.remove(node.id, { force: true })
    return true
  })
  reportProgress(o, `${target}: has left the cluster`)
}

async function cleanUp(
  { info, node }: LeavingServer,
  server: InspectedServer | undefined,
  stayers: readonly InspectedServer[],
  purge: boolean,
) {
  const sources = [...(info?.addresses ?? []), parseHostPort(node?.address ?? '')?.host ?? '']
  for (const each of stayers) await deleteRules(each.shell, each.info.ufw ?? [], sources)
  if (server === undefined) return
  await stopPeerUnit(server)
  await deleteRules(server.shell, server.info.ufw ?? [])
  const { docker, identity } = server.info
  if (purge && docker === 'running' && identity !== undefined) await removeContainers(server, identity.node)
  await uninstallSkein(server, { purge })
}

/** `server rm`: takes servers out of their cluster, and uninstalls skein. */
import { parseHostPort } from '../../base/host-port.js'
import { allNamespaces } from '../../model/tenants/namespace.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { Client } from '../../protocol/contract/cluster.js'
import type { Node } from '../../protocol/contract/nodes.js'
import { deleteRules } from './firewall.js'
import {
  type ChangeOptions,
  changeRole,
  claim,
  connectTo,
  guessNode,
  hostsOf,
  openServers,
  refuse,
  type ServerChange,
  type ServerContext,
  until,
  withManagers,
} from './fleet.js'
import type { Facts, Server } from './inspect.js'
import { removeContainers, stop, uninstall } from './install.js'
import { type Leaver, obstaclesOf, type Removal, removalPlan, successorsOf, warningsOf } from './remove-plan.js'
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

/**
 * Moves the servers' tasks away, removes their nodes, and uninstalls skein. Docker stays, and so does the data without `purge`.
 * @throws ERR_SKEIN_SERVER (reason `data` while data is bound to a server), ERR_SKEIN_UNREACHABLE
 */
export async function removeServers(o: RemoveOptions): Promise<ServerChange> {
  const { context, purge = false, force = false } = o
  if (o.targets.length === 0) throw invalidOption('targets', 'targets: expected at least one server', o.targets)
  const stored = context?.targets ?? []
  await using known = await openServers(stored, o)
  const named = [...new Set(o.targets.map((ref) => targetOf(ref, known.servers, stored)))]
  const unstored = named.filter((target) => !stored.includes(target))
  await using further = await openServers(unstored, o)
  await claim([...known.servers, ...further.servers])
  const serverOf = (target: string) => [...known.servers, ...further.servers].find(({ facts }) => facts.target === target)
  const machineOf = (target: string) => serverOf(target)?.facts.machine ?? target
  const rest = stored.filter((target) => !named.map(machineOf).includes(machineOf(target)))
  const stayers = rest.flatMap((target) => serverOf(target) ?? [])
  // An interrupted removal of the last servers has left no cluster to ask. But the context may lack the other managers.
  const mayBeOver = stored.length > 0 && rest.length === 0 && !hasQuorum(stored.map((target) => serverOf(target)?.facts))
  const connecting = context && connectTo({ ...context, targets: stayers.length > 0 ? rest : stored }, o)
  await using connected = await (mayBeOver ? connecting?.catch(() => undefined) : connecting)
  const client = mayBeOver && !(await isLed(connected)) ? undefined : connected
  const nodes = (await client?.nodes.list())?.items ?? []
  const unclaimed = nodes.filter(({ id }) => !known.servers.some(({ facts }) => facts.identity?.node === id))
  const leavers = named.map((target): Leaver => {
    const [facts, failure] = [serverOf(target)?.facts, known.failures.get(target) ?? further.failures.get(target)]
    const node = facts?.identity ? nodes.find(({ id }) => id === facts.identity?.node) : lostNode(target, facts, unclaimed)
    return { target, facts, failure, node, isKnown: stored.includes(target) }
  })
  const twin = unclaimed.find((node) => o.targets.includes(node.name) && !leavers.some((each) => each.node === node))
  if (twin !== undefined)
    refuse([
      serverError(twin.name, 'ambiguous', 'a server and another node have this name; give user@host, or use skein node rm'),
    ])
  const staying = nodes.filter((node) => !leavers.some((each) => each.node === node))
  const removal = { leavers, staying, cluster: (await client?.clusterStatus())?.cluster, ...(await dataOf(client)), purge, force }
  refuse(obstaclesOf(removal))
  const plan = removalPlan(removal)
  if ((await o.confirm?.(plan)) === false) return { plan, isApplied: false, warnings: [] }
  if (client !== undefined && staying.length > 0) await leaveCluster(client, removal, serverOf, o)

  const connect = client && context && staying.length > 0 ? withManagers(context.connect, (await client.nodes.list()).items) : ''
  for (const leaver of leavers) {
    await cleanUp(leaver, serverOf(leaver.target), stayers, purge)
    o.onProgress?.(`${leaver.target}: ${leaver.facts === undefined ? 'is forgotten' : 'skein is uninstalled'}`)
  }
  if (context !== undefined) await o.onContext?.({ connect, targets: rest })
  return { plan, isApplied: true, warnings: warningsOf(removal) }
}

function targetOf(ref: string, servers: readonly Server[], stored: readonly string[]): string {
  const byName = servers.find(({ facts }) => facts.identity?.name === ref)?.facts.target
  const exact = stored.find((target) => target === ref || parseTarget(target).host === ref)
  const [short, ...more] = stored.filter((target) => hostsOf(target).includes(ref))
  return byName ?? exact ?? (more.length === 0 ? short : undefined) ?? ref
}

async function isLed(client: Client | undefined): Promise<boolean> {
  const listed = await client?.nodes.list({ deadlineMs: 5_000 }).catch(() => undefined)
  return listed?.stale === false
}

/** A server whose role is not known counts as a stopped manager. */
function hasQuorum(all: readonly (Facts | undefined)[]): boolean {
  const managers = all.filter((facts) => facts?.identity?.role !== 'worker')
  return managers.filter((facts) => facts?.unit?.isActive).length * 2 > managers.length
}

/** The node of a server that cannot name it. A server that answers was emptied, so its node is down. */
function lostNode(target: string, facts: Facts | undefined, unclaimed: readonly Node[]): Node | undefined {
  return guessNode(target, facts === undefined ? unclaimed : unclaimed.filter(({ state }) => state === 'down'), facts?.addresses)
}

async function dataOf(client: Client | undefined): Promise<Pick<Removal, 'volumes' | 'copies'>> {
  const { volumes } = client?.namespace(allNamespaces) ?? {}
  return { volumes: (await volumes?.list())?.items ?? [], copies: (await volumes?.copies())?.items ?? [] }
}

async function leaveCluster(
  client: Client,
  removal: Removal,
  serverOf: (target: string) => Server | undefined,
  o: RemoveOptions,
) {
  const active = removal.leavers.flatMap(({ node }) => (node?.availability === 'active' ? node.id : []))
  try {
    // No task may move to a server that leaves next. Data may have been bound while the plan was on the screen.
    for (const id of active) await client.nodes.pause(id)
    refuse(obstaclesOf({ ...removal, ...(await dataOf(client)) }))
    for (const { id, name } of successorsOf(removal)) await changeRole(client, name, id, 'promote', o)
    // A dead manager leaves first, because it counts against the quorum.
    const isDown = ({ node }: Leaver) => Number(node?.state === 'down')
    for (const { target, node } of removal.leavers.toSorted((a, b) => isDown(b) - isDown(a)))
      if (node !== undefined) await leave(client, target, node, serverOf(target), o)
  } catch (error) {
    await Promise.allSettled(active.map((id) => client.nodes.activate(id, { deadlineMs: 5_000 })))
    throw error
  }
}

async function leave(client: Client, target: string, node: Node, server: Server | undefined, o: RemoveOptions): Promise<void> {
  if (node.state !== 'down') {
    const { drain } = await client.nodes.drain(node.id, { wait: true, signal: o.signal })
    for (const task of drain?.stopped ?? []) o.onProgress?.(`${target}: ${task} was stopped, because no other node takes it`)
    // The server that has left before may have held the second copy of an image or of sent files.
    await until(target, 'each stored image and file has a second copy', o, async () => {
      const { findings } = await client.doctor({ node: node.id })
      return !findings.some(
        ({ check, reasons, unknown }) =>
          check === 'copies' && (unknown || reasons?.some(({ code }) => code === 'single-replica')),
      )
    })
    if (node.role === 'manager') await changeRole(client, target, node.id, 'demote', o)
  }
  if (server !== undefined) await stop(server)
  if (server?.facts.docker === 'running' && server.facts.identity === undefined) await removeContainers(server, node.id)
  await until(target, 'its node is removed', o, async () => {
    if ((await client.nodes.list()).items.some(({ id }) => id === node.id)) await client.nodes.remove(node.id, { force: true })
    return true
  })
  o.onProgress?.(`${target}: has left the cluster`)
}

async function cleanUp({ facts, node }: Leaver, server: Server | undefined, stayers: readonly Server[], purge: boolean) {
  const sources = [...(facts?.addresses ?? []), parseHostPort(node?.address ?? '')?.host ?? '']
  for (const each of stayers) await deleteRules(each.shell, each.facts.ufw ?? [], sources)
  if (server === undefined) return
  await stop(server)
  await deleteRules(server.shell, server.facts.ufw ?? [])
  await uninstall(server, { purge })
}

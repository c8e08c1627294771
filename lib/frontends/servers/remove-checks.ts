/**
 * The safety checks of `skein server rm`: whether the cluster keeps its quorum, stays connected and can still run its services
 * without the leaving servers. A successor is a worker that is promoted to replace a leaving manager. The checks change nothing.
 */

import { isSkeinError } from '../../base/errors.js'
import { linesOfFates } from '../../model/data/fate-lines.js'
import { describeFindingReason } from '../../model/reasons/finding.js'
import { meetsConstraints } from '../../model/spec/constraints.js'
import type { DrainedService } from '../../model/tasks/service-plan.js'
import { allNamespaces, qualifiedName } from '../../model/tenants/namespace.js'
import type { Client } from '../../protocol/contract/cluster.js'
import type { Node } from '../../protocol/contract/nodes.js'
import type { Status } from '../../protocol/contract/status.js'
import { type LeavingServer, type ServerRemoval, successorsOf } from './remove-plan.js'
import { serverError } from './ssh.js'
import { isVoter } from './upgrade-plan.js'

interface RemovalCheck {
  readonly blockers: readonly unknown[]
  readonly notes: readonly string[]
}

/** Removing all servers ends the cluster, so nothing is checked then. */
export async function checkRemoval(client: Client | undefined, removal: ServerRemoval): Promise<RemovalCheck> {
  if (client === undefined || removal.staying.length === 0) return { blockers: [], notes: [] }
  const drains = await Promise.all(removal.leavers.map((leaver) => checkDrain(client, leaver, removal)))
  const quorum = quorumBlockers(removal, (await client.clusterStatus()).quorum)
  const links = quorum.length > 0 ? [] : await Promise.all(removal.leavers.map((leaver) => checkLinks(client, leaver, removal)))
  return {
    blockers: [...quorum, ...links.flat(), ...drains.flatMap(({ blockers }) => blockers)],
    notes: [...drains.flatMap(({ notes }) => notes), ...(await checkIdleServices(client, removal))],
  }
}

/** A drain's plan has only the services with tasks. A sleeping, stopped or scheduled one would fail at its next start. */
async function checkIdleServices(client: Client, removal: ServerRemoval): Promise<readonly string[]> {
  const { leavers, staying } = removal
  const { items } = await client.namespace(allNamespaces).services.list()
  return items.flatMap((service) => {
    const { name, spec, asleep, stopped, running } = service
    if (running > 0 || !(asleep || stopped || spec.mode?.schedule)) return []
    const { constraints = [] } = spec.placement ?? {}
    const fits = (node: Node | undefined): boolean => node !== undefined && meetsConstraints(node, constraints)
    // A worker that replaces a leaving manager meets a constraint on that role.
    const promoted = (node: Node): Node => (successorsOf(removal).includes(node) ? { ...node, role: 'manager' } : node)
    if (staying.map(promoted).some(fits) || !leavers.some(({ node }) => fits(node))) return []
    return `service ${qualifiedName(service, name)} cannot start again: no remaining server meets ${constraints.join(', ')}; change its constraints, or label another server`
  })
}

/** Evaluates the cluster's own plan for the node's drain. `services` are the qualified names of those that have tasks there. */
export async function checkDrain(client: Client, { target, node }: LeavingServer, { leavers, force }: ServerRemoval) {
  const result = { blockers: [] as unknown[], notes: [] as string[], services: [] as string[], hasData: false }
  if (node === undefined || node.state === 'down') return result
  const plans = await client.nodes.planDrain(node.id).catch((error: unknown): readonly DrainedService[] => {
    if (!isSkeinError(error, 'ERR_SKEIN_PRECONDITION')) throw error
    result.blockers.push(error)
    return []
  })
  for (const plan of plans) {
    const name = qualifiedName(plan, plan.name)
    const { unplaced, steps } = plan
    result.services.push(name)
    // Data in an image's own VOLUME, such as a `database`, moves with the drain. `removalBlockers` covers named volumes.
    const { data = [], refusal } = plan
    const isLeft = refusal?.reason === 'data-left'
    const hasData = data.some(({ kind }) => kind === 'database') || (isLeft && refusal.isMovable)
    result.hasData ||= hasData
    result.notes.push(...linesOfFates(data.filter(({ fate, kind }) => fate !== 'waits' && !(hasData && kind === 'image'))))
    if (isLeft && !refusal.isMovable && !force)
      result.blockers.push(serverError(target, 'data', `${refusal.text}; copy them to a named volume, or add --force`))
    // Its task waits only until its volume has moved.
    if (hasData) continue
    if (unplaced !== undefined) {
      const message = `no other server can run ${unplaced.count === 1 ? 'a task' : `${unplaced.count} tasks`} of service ${name}: ${unplaced.why}`
      if (force) result.notes.push(`STRAND: ${message}`)
      else
        result.blockers.push(
          serverError(
            target,
            'stranded',
            `${message}. Change the service or add a server that fits it; --force stops the tasks anyway`,
          ),
        )
    } else if (!force && steps.some(({ to }) => to !== undefined && leavers.some((each) => each.node?.name === to)))
      result.notes.push(`service ${name} would move to a server that also leaves; it is checked again before any task moves`)
  }
  return result
}

/**
 * The rule by which the leader refuses a demotion, applied to the end state: a majority of the remaining voters must respond.
 * `doctor` evaluates a stop instead, after which the manager still counts as a voter.
 */
function quorumBlockers(removal: ServerRemoval, { voters, reachable }: Status['quorum']): unknown[] {
  const leaving = removal.leavers.filter(({ node }) => node !== undefined && isVoter(node))
  if (leaving[0] === undefined) return []
  const isUp = (node: Node | undefined) => node?.state === 'ready'
  const staying = removal.staying.filter(isVoter)
  // Raft notices an unreachable manager some seconds before its node is marked as down.
  const absentLeavers = leaving.filter(({ node, info }) => !isUp(node) || !info?.unit?.isActive)
  const away = staying.filter(({ state }) => state === 'down').map(({ name }) => name)
  const missing = Math.max(away.length, voters - reachable - absentLeavers.length)
  const standbys = removal.staying.filter((node) => node.raft === 'learner' && isUp(node))
  const left = staying.length + standbys.length + successorsOf(removal).length
  if (left - missing > left / 2) return []
  const hint =
    away.length > 0
      ? `bring back ${away.join(' and ')}, or remove ${away.length === 1 ? 'it' : 'them'} first with --force`
      : 'see skein doctor'
  const reason =
    left === 0
      ? 'no remaining server can become a manager'
      : `only ${Math.max(0, left - missing)} of the ${left} remaining managers would respond`
  return [serverError(leaving[0].target, 'quorum', `removing it would lose the quorum: ${reason}; ${hint}`)]
}

/** Remaining nodes that reach the others only through this manager. A successor changes the links, so the leader decides then. */
async function checkLinks(client: Client, { target, node }: LeavingServer, removal: ServerRemoval): Promise<unknown[]> {
  if (node === undefined || !isVoter(node) || node.state !== 'ready' || successorsOf(removal).length > 0) return []
  const stays = (name: string) => removal.staying.some((each) => each.name === name)
  const { findings } = await client.doctor({ node: node.id })
  return findings.flatMap(({ reasons = [], remedy }) =>
    reasons.flatMap((reason) => {
      const isSplit = reason.code === 'managers-partitioned' && reason.nodes.every(stays)
      const isCutOff = reason.code === 'single-manager-reachable' && reason.nodes.some(stays) && !removal.force
      return isSplit || isCutOff
        ? serverError(target, isSplit ? 'quorum' : 'stranded', `${describeFindingReason(reason)}; ${remedy}`)
        : []
    }),
  )
}

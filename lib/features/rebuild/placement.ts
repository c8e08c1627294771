/**
 * Decides on which node each volume is restored in a rebuild (disaster recovery from an off-site backup). Pure.
 *
 * A binding records where a volume or host directory is, and is "lost" until its data is restored. Its source is the volume's
 * name or path on the host. A slot is one replica of a service.
 */

import { SkeinError } from '../../base/errors.js'
import { formatMemory } from '../../base/text/size-text.js'
import { leftOverData } from '../../control/orchestrator/volumes/left-over.js'
import { absenceOf, unsuitabilityOf } from '../../control/orchestrator/volumes/targets.js'
import { isLost, oldNodeOf } from '../../model/data/rebuild.js'
import { isWithin, sourcesOverlap } from '../../model/data/transfer.js'
import { bindCommand, describeData, isPath, shellName, slotOfPath, sourceOf, unscopedData } from '../../model/data/volume.js'
import type { Node } from '../../model/nodes/node.js'
import { meetsConstraints } from '../../model/spec/constraints.js'
import { type StackNode, stackConstraintOf, stackMoveCommand } from '../../model/stacks/stack-node.js'
import { defaultNamespace, inNamespace } from '../../model/tenants/namespace.js'
import type { RebuildPlan, StackPlacement, VolumePlacement } from '../../protocol/contract/data/rebuild.js'
import { lostBindings } from '../../protocol/store/resources/cluster/rebuild.js'
import { bindingsOfStack } from '../../protocol/store/resources/stack/data.js'
import { stacksInRebuild } from '../../protocol/store/resources/stack/queries.js'
import { closureOf, occupantOf, slotsWithData } from '../../protocol/store/resources/transfer/queries.js'
import { dataOfTask, namespaceOfData, volumeOwnerOf } from '../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import { bindingsOfPath, tiedTo } from '../../scheduler/index.js'

/** One archive in the backup. It also covers the bindings whose paths are inside its directory. */
export interface BackupArchive {
  readonly binding: string
  /** In the old cluster. */
  readonly nodeName: string
  readonly sizeBytes: number
  /** True for uploaded files that no task had changed. Another slot's copy of them can be used instead. */
  readonly isUnchanged: boolean
}

/** What a node's Docker engine has reported. */
export interface RebuildHost {
  /** The sources of lost bindings under which the node has a volume, or a directory with content. */
  readonly found: readonly string[]
  /** The space for volumes. Undefined if it is not known. */
  readonly freeBytes?: number | undefined
}

/** Lost data that has to go to one node. */
interface Group {
  readonly names: readonly string[]
  readonly archives: readonly BackupArchive[]
  readonly oldNode: string
  /** The name of the node that has other data of the same tasks. */
  readonly tiedNode: string | undefined
  /** The stack in Compose mode whose tasks mount it, if that stack has no node yet. */
  readonly nodelessStack?: string
}

/** A candidate node, with the data that has been restored to it or is planned for it. */
interface Site {
  readonly node: Node
  readonly machine: RebuildHost | undefined
  readonly planned: Group[]
  readonly sources: string[]
  readonly oldNodes: Set<string>
}

const reasonsMax = 3

/** @param machines By node id. A node whose engine has not answered gets nothing. */
export function planRebuild(
  view: StoreView,
  archives: readonly BackupArchive[],
  machines: ReadonlyMap<string, RebuildHost>,
): RebuildPlan {
  const newSites = () =>
    [...view.nodes()].sort((a, b) => (a.name < b.name ? -1 : 1)).map((node) => siteOf(view, node, archives, machines))
  const [sites, lost] = [newSites(), groupsOf(view, archives)]
  const stacks = placeStacks(view, lost, newSites())
  const fitting = (group: Group) => sites.filter((site) => blockerOf(view, group, site) === undefined)
  const [mounted, leftOver] = [mountedData(view), leftOverData(view)]
  // What a removed slot or service has left must not take the path or the space of data that a task waits for.
  const groupRank = (group: Group) => (ownNamesOf(group).length === 0 ? 2 : group.names.some((name) => mounted.has(name)) ? 0 : 1)
  const rankOf = (group: Group) => (groupRank(group) === 1 ? Math.min(...group.names.map((name) => returnRank(view, name))) : 0)
  // Within a rank, data whose old node name still exists is placed first, then the data with the fewest possible nodes, then the
  // largest. Unchanged files come last.
  const groups = lost
    .map((group) => withItsStack(view, group, stacks))
    .map((group) => ({ group, rank: rankOf(group), choices: view.nodeByName(group.oldNode) ? 0 : fitting(group).length }))
    .sort(
      (a, b) =>
        groupRank(a.group) - groupRank(b.group) ||
        a.rank - b.rank ||
        a.choices - b.choices ||
        bytesOf([b.group]) - bytesOf([a.group]),
    )
  const volumes = groups.flatMap(({ group }) => {
    const existing = existingData(view, group, sites)
    const [site] = existing ? [] : fitting(group).sort(byPreference(view, group))
    const reasons = sites.slice(0, reasonsMax).map((each) => blockerOf(view, group, each))
    // Unchanged uploaded files that the node already gets for another slot need no import of their own.
    const shared = group.names.filter((name) => site?.sources.includes(sourceOf(name)))
    if (site !== undefined) reserve(site, group)
    const isLeftOver = existing === undefined && group.names.every((name) => leftOver.has(name))
    const prefix = isLeftOver ? 'its slot was removed, so no task waits for it; ' : ''
    const outcome = site
      ? { to: site.node.name }
      : {
          why: existing ?? `${prefix}no node can take it: ${[...new Set(reasons)].join('; ')}`,
          ...(isLeftOver && { isLeftOver }),
        }
    const lacking = group.names.filter(
      (name) => !group.archives.some(({ binding }) => isWithin(sourceOf(name), sourceOf(binding))),
    )
    return [
      ...group.archives.map(({ binding }) =>
        placementOf(view, binding, { ...outcome, ...(shared.includes(binding) && { isShared: true }) }),
      ),
      ...lacking.map((name) => placementOf(view, name, { why: missingDataMessage(name) })),
    ]
  })
  return { volumes, ...(stacks.length > 0 && { stacks }), unmet: unmetConstraints(view) }
}

/**
 * The lost data that these nodes had in the old cluster, and still have. Data that has come to them since the backup is not
 * listed, because it may be the half of a move.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if a node has not reported, because its data would be restored elsewhere
 */
export function survivingData(
  view: StoreView,
  nodeNames: readonly string[],
  machines: ReadonlyMap<string, RebuildHost>,
): readonly VolumePlacement[] {
  return nodeNames.flatMap((nodeName) => {
    const own = lostBindings(view).filter((each) => oldNodeOf(each) === nodeName)
    const { id = '' } = view.nodeByName(nodeName) ?? {}
    const machine = machines.get(id)
    if (machine === undefined && own.length > 0) {
      const message = `${nodeName} may have newer data than the backup, but its engine does not respond; fix that, and repeat the command`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'rebuild', reason: 'node-unavailable' })
    }
    // An occupant is an import that was interrupted.
    return own
      .filter(({ name }) => machine?.found.includes(sourceOf(name)) && occupantOf(view, id, sourceOf(name)) === undefined)
      .map(({ name }) => placementOf(view, name, { to: nodeName, isKept: true }))
  })
}

/**
 * Places the stacks in Compose mode. Each goes to the node with its old node's name, or else to one where all its services and
 * data fit.
 */
function placeStacks(view: StoreView, lost: readonly Group[], sites: readonly Site[]): readonly StackPlacement[] {
  const hasNode = ({ node }: StackNode): number => Number(view.nodeByName(node) !== undefined)
  const stacks = stacksInRebuild(view).toSorted((a, b) => hasNode(b) - hasNode(a))
  return stacks.map((stack) => {
    const stackGroup = stackGroupOf(view, stack, lost)
    const blockerAt = (site: Site): string | undefined =>
      (site.node.state === 'ready' ? undefined : `${site.node.name} is ${site.node.state}`) ??
      (stackGroup.names.length === 0 ? undefined : blockerOf(view, stackGroup, site)) ??
      unsuitabilityOf(view, [], site.node, stack)
    // A machine that was only renamed may still have the data.
    const hasData = ({ machine }: Site): number =>
      Number(stackGroup.names.some((name) => machine?.found.includes(sourceOf(name))))
    const fitting = sites.filter((site) => blockerAt(site) === undefined).sort(byPreference(view, stackGroup))
    const site = sites.find(({ node }) => node.name === stack.node) ?? fitting.sort((a, b) => hasData(b) - hasData(a))[0]
    if (site !== undefined) reserve(site, stackGroup)
    const reasons = [...new Set(sites.slice(0, reasonsMax).map(blockerAt))].join('; ')
    const why = `no node can take it: ${reasons}; fix that, or choose one with \`${stackMoveCommand(stack)}\``
    const files = [...(stack.inBackup ?? []), ...(stack.composeFiles ?? [])]
    const outcome = site === undefined ? { why } : { to: site.node.name }
    return { name: stack.stack, ...inNamespace(stack.namespace), from: stack.node, files, ...outcome }
  })
}

/** All lost data of a stack as one group. */
function stackGroupOf(view: StoreView, stack: StackNode, lost: readonly Group[]): Group {
  const own = bindingsOfStack(view, stack)
  const groups = lost.filter(({ names }) => names.some((name) => own.includes(name)))
  const [tiedNode] = own.flatMap((name) => view.node(volumeOwnerOf(view, name)?.node ?? '')?.name ?? [])
  return {
    names: groups.flatMap(({ names }) => names),
    archives: groups.flatMap(({ archives }) => archives),
    oldNode: stack.node,
    tiedNode,
  }
}

function withItsStack(view: StoreView, group: Group, stacks: readonly StackPlacement[]): Group {
  const stack = stacks.find(({ name, namespace }) =>
    bindingsOfStack(view, { stack: name, ...inNamespace(namespace) }).some((each) => group.names.includes(each)),
  )
  if (stack === undefined) return group
  return stack.to === undefined ? { ...group, nodelessStack: stack.name } : { ...group, tiedNode: group.tiedNode ?? stack.to }
}

function reserve(site: Site, group: Group): void {
  site.planned.push(group)
  site.sources.push(...group.names.map(sourceOf))
  site.oldNodes.add(group.oldNode)
}

/** The bindings of the slots that the services will fill. Parked slots, which have data but no task, are filled first. */
function mountedData(view: StoreView): ReadonlySet<string> {
  const slots = slotsWithData(view).filter(({ service, specVersion, slot }) => {
    const replicas = Math.max(1, view.spec(service, specVersion)?.mode.replicas ?? 0)
    const returning = view.service(service)?.parked?.slice(0, replicas) ?? []
    return returning.length < replicas || returning.some((each) => each.slot === slot)
  })
  return new Set(slots.flatMap((slot) => dataOfTask(view, slot).map(({ name }) => name)))
}

/** The order in which a removed service that is deployed again needs its data: the recorded slots, and then the lowest. */
function returnRank(view: StoreView, name: string): number {
  if (view.volume(name)?.leftBy !== undefined) return 0
  return isPath(name) ? slotOfPath(name) : 1
}

function siteOf(
  view: StoreView,
  node: Node,
  archives: readonly BackupArchive[],
  machines: ReadonlyMap<string, RebuildHost>,
): Site {
  const isHere = (name: string): boolean => volumeOwnerOf(view, name)?.node === node.id
  const sources = [...view.volumes()].flatMap(({ name }) => (isHere(name) ? sourceOf(name) : []))
  const oldNodes = new Set(archives.flatMap(({ binding, nodeName }) => (isHere(binding) ? nodeName : [])))
  return { node, machine: machines.get(node.id), planned: [], sources, oldNodes }
}

/** Groups the lost data. Everything that one slot mounts must go to the same node, including the paths that it only reads. */
function groupsOf(view: StoreView, archives: readonly BackupArchive[]): readonly Group[] {
  const sets = slotsWithData(view)
    .map((slot) => dataOfTask(view, slot).flatMap(({ name, binds }) => (binds ? name : bindingsOfPath(view, name).slice(0, 1))))
    .filter((set) => set.length > 1)
  const groups: Group[] = []
  for (const binding of lostBindings(view)) {
    if (groups.some(({ names }) => names.includes(binding.name))) continue
    const names = closureOf(view, [binding.name], binding.nodeName, sets)
    const [tiedNode] = [...tiedTo(names, sets)].flatMap((name) =>
      isLost(view.volume(name)) ? [] : (volumeOwnerOf(view, name)?.nodeName ?? []),
    )
    groups.push({
      names,
      archives: archives.filter((each) => names.includes(each.binding)),
      oldNode: oldNodeOf(binding),
      tiedNode,
    })
  }
  return groups
}

/** Returns a message if a host still has this data. It may be newer than the backup, so an operator must choose between them. */
function existingData(view: StoreView, { names }: Group, sites: readonly Site[]): string | undefined {
  for (const { node, machine, sources } of sites) {
    const isForeign = (source: string): boolean =>
      !sources.some((each) => sourcesOverlap(each, source)) && occupantOf(view, node.id, source) === undefined
    const name = names.find((each) => machine?.found.includes(sourceOf(each)) && isForeign(sourceOf(each)))
    if (name !== undefined)
      return `${node.name} already has a ${describeData(name)}, which may be newer than the backup; keep it with \`${bindCommand(name, node.name)}\`, and if you prefer the backup's, then run \`skein volume restore ${shellName(name)} --from URL --force\``
  }
  return undefined
}

function blockerOf(view: StoreView, group: Group, { node, machine, planned, sources }: Site): string | undefined {
  const { names, tiedNode = node.name } = group
  if (group.nodelessStack !== undefined) return `stack ${group.nodelessStack} has no node`
  if (tiedNode !== node.name) return `the tasks have other data on ${tiedNode}`
  const absence = absenceOf(node) ?? (machine === undefined ? `the engine of ${node.name} does not respond` : undefined)
  if (absence !== undefined) return absence
  const twin = ownNamesOf(group).find((name) => sources.some((source) => sourcesOverlap(source, sourceOf(name))))
  if (twin !== undefined)
    return `${node.name} has other data at that path (add a node, or give it up with \`skein volume rm --force ${shellName(twin)}\`)`
  // A directory may lie on any disk, and an interrupted import has taken an unknown part of its space. The import checks those.
  const isCounted = ({ binding }: BackupArchive) => !isPath(sourceOf(binding)) && !occupantOf(view, node.id, sourceOf(binding))
  const lackingBytes = bytesOf([...planned, group], isCounted) - (machine?.freeBytes ?? Number.POSITIVE_INFINITY)
  if (lackingBytes > 0) return `${node.name} needs ${formatMemory(lackingBytes)} more disk space`
  return unsuitabilityOf(view, [...planned.flatMap((each) => each.names), ...names], node)
}

/** The bindings that cannot share their location with another slot's. */
function ownNamesOf({ names, archives }: Group): readonly string[] {
  return names.filter((name) => !archives.some(({ binding, isUnchanged }) => isUnchanged && sourceOf(binding) === sourceOf(name)))
}

/**
 * Orders the nodes for a group: first one with a stored copy of its data, then the one with the old node's name, then one that
 * has other data of that old node, then the least used. What shared a node stays together, and what did not stays apart. That
 * keeps affinities and spreads as they were.
 */
function byPreference(view: StoreView, { names, oldNode }: Group) {
  const ranks = ({ node, oldNodes, planned }: Site): readonly number[] => [
    Number(
      ![...view.dataCopies()].some((each) => each.node === node.id && !each.isDropped && names.includes(each.names[0] ?? '')),
    ),
    Number(node.name !== oldNode),
    Number(!oldNodes.has(oldNode)),
    oldNodes.size,
    bytesOf(planned),
  ]
  return (a: Site, b: Site): number =>
    ranks(a)
      .map((rank, at) => rank - (ranks(b)[at] ?? 0))
      .find(Boolean) ?? 0
}

function bytesOf(groups: readonly Group[], isCounted: (archive: BackupArchive) => boolean = () => true): number {
  return groups.flatMap(({ archives }) => archives.filter(isCounted)).reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

function placementOf(view: StoreView, name: string, outcome: Omit<VolumePlacement, 'name' | 'from'>): VolumePlacement {
  const [namespace, binding] = [namespaceOfData(view, name), view.volume(name)]
  const displayName = namespace === defaultNamespace ? name : unscopedData(name)
  return { name: displayName, ...inNamespace(namespace), from: binding ? oldNodeOf(binding) : '', ...outcome }
}

function missingDataMessage(name: string): string {
  const other = `skein volume restore ${shellName(name)} --from URL --run RUN`
  return `the backup lacks it; take it from another with \`${other}\`, or start without it with \`${bindCommand(name)} --empty\``
}

function unmetConstraints(view: StoreView): RebuildPlan['unmet'] {
  const nodes = [...view.nodes()]
  return [...view.services()].flatMap(({ spec, namespace }) =>
    (spec.placement?.constraints ?? [])
      .filter((constraint) => constraint !== stackConstraintOf(spec))
      .filter((constraint) => !nodes.some((node) => meetsConstraints(node, [constraint])))
      .map((constraint) => ({ service: spec.name, ...inNamespace(namespace), constraint })),
  )
}

/**
 * On a routed network, each task has its own IP address, which other nodes reach over WireGuard. Each node owns blocks of the
 * network's subnet. The leader derives from the store each node's plan (its blocks and WireGuard peers), and each task's
 * addresses and host name.
 */

import { parseHostPort } from '../../base/host-port.js'
import type { Node } from '../../model/nodes/node.js'
import { type AddressBlock, blockRange, isActive } from '../../model/routed/allocate.js'
import { defaultHostname } from '../../model/routed/hostname.js'
import { mtuOf, mtuOption } from '../../model/routed/network.js'
import type { PlannedPeer, RoutedPlan } from '../../model/routed/plan.js'
import { type Task, taskId } from '../../model/tasks/task.js'
import { fillTemplates, withServiceValues } from '../../model/tasks/task-templates.js'
import type { CatalogTask } from '../../model/traffic/catalog.js'
import { formatSubnet, subnetOf } from '../../model/traffic/subnet.js'
import type { AssignedTask } from '../../protocol/contract/peers/session.js'
import { lastWithdrawal, takesRoutedPlan } from '../../protocol/store/resources/routed/queries.js'
import type { StoreView } from '../../protocol/store/view.js'

/**
 * The plan's `revision` is the log index at which a block was last withdrawn from a node, or the cluster was recovered from older
 * state. The node must confirm that its routes reflect it. `recorded` is the node's last stored report; it reports again until
 * that is up to date.
 *
 * Undefined if the node needs no WireGuard device and has nothing to confirm.
 */
export function routedPlanOf(view: StoreView, id: string): RoutedPlan | undefined {
  const [node, record] = [view.node(id), view.routedNode(id)]
  if (!view.hasRoutedNetworks && record === undefined) return undefined
  if (node === undefined || !takesRoutedPlan(node)) return undefined
  const all = view.routedBlocks()
  const own = all.filter((block) => block.node === id)
  const owned = own.filter(isActive)
  const onNetworksOf = (some: readonly AddressBlock[]): readonly AddressBlock[] => {
    const networks = new Set(some.map(({ network }) => network))
    return all.filter(({ network }) => networks.has(network))
  }
  return {
    revision: Math.max(lastWithdrawal(onNetworksOf(own)), record?.recoveredAt ?? 0, record?.report.confirmed ?? 0),
    networks: view.routedNetworks().map((network) => ({
      id: network.id,
      subnet: network.routedSubnet,
      mtu: mtuOf(network),
      blocks: owned.filter((block) => block.network === network.id).map(rangeOf),
    })),
    peers: peersOf(
      view,
      onNetworksOf(owned).filter((block) => block.node !== id && isActive(block)),
    ),
    probesSizes: true,
    ...(record && { recorded: record.report }),
  }
}

function peersOf(view: StoreView, blocks: readonly AddressBlock[]): readonly PlannedPeer[] {
  const byNode = new Map<string, string[]>()
  for (const block of blocks) byNode.set(block.node, [...(byNode.get(block.node) ?? []), rangeOf(block)])
  return [...byNode].flatMap(([id, ranges]) => {
    const [node, report] = [view.node(id), view.routedNode(id)?.report]
    if (node === undefined || report === undefined) return []
    const { publicKey, port } = report
    const host = parseHostPort(node.address)?.host
    return { node: id, publicKey, ...(host && { host }), port, blocks: ranges, isReady: node.state === 'ready' }
  })
}

function rangeOf({ subnet, index }: AddressBlock): string {
  return formatSubnet(blockRange(subnetOf(subnet), index))
}

/** Adds the task's addresses to the spec that its worker receives. */
export function withRoutedAddresses(view: StoreView, { addresses }: Task, spec: AssignedTask['spec']): AssignedTask['spec'] {
  if (addresses === undefined) return spec
  const networks = spec.networks.map((ref) => {
    const [address, { routedSubnet: subnet, routedMtu } = {}] = [addresses[ref.id], view.routedNetwork(ref.id)]
    if (address === undefined || subnet === undefined) return ref
    const engine = routedMtu && { ...ref.engine, driverOptions: { ...ref.engine?.driverOptions, [mtuOption]: String(routedMtu) } }
    return { ...ref, ...(engine && { engine }), routed: { subnet, address } }
  })
  return { ...spec, networks }
}

/**
 * A task's addresses and host name, for service discovery. The leader expands the name's templates as the task's node does, so
 * that every node can resolve it. `isHeld` marks a task that may not start yet.
 */
export function routedEntryOf(view: StoreView, task: Task, node: Node): Pick<CatalogTask, 'routed'> | undefined {
  const { addresses, service, slot } = task
  const spec = addresses && view.spec(service, task.specVersion)
  if (addresses === undefined || spec === undefined) return undefined
  const id = taskId(task)
  const hostname = fillTemplates(withServiceValues(spec).container?.hostname ?? defaultHostname(spec.name, id), {
    'Service.ID': service,
    'Service.Name': spec.name,
    'Node.ID': node.id,
    'Node.Hostname': node.description?.hostname ?? node.name,
    'Task.ID': id,
    'Task.Name': `${spec.name}.${slot}.${id}`,
    'Task.Slot': String(slot),
  })
  return { routed: { addresses, hostname: hostname.toLowerCase(), ...(task.desired === 'ready' && { isHeld: true }) } }
}

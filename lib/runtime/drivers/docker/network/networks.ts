/**
 * Keeps a Docker bridge network on this node for each cluster network, for as long as a task or a stopped container uses it. On a
 * routed network, the cluster assigns the subnet and each task's address, which other nodes can reach. Other networks get a
 * subnet from the node's pools, unless they specify one.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type Dockerode from 'dockerode'
import { messageOf } from '../../../../base/errors.js'
import { blockSizeOf } from '../../../../model/routed/allocate.js'
import { bridgeNameOption, mtuOf, mtuOption, routedBridgeOf } from '../../../../model/routed/network.js'
import { type Scoped, scopeOf } from '../../../../model/tenants/scope.js'
import { type NetworkRef, separatesContainers } from '../../../../model/traffic/network.js'
import { freeSubnet, parseSubnet, type Subnet, subnetOf, subnetsOverlap } from '../../../../model/traffic/subnet.js'
import { dnsAddressOf } from '../../container-names.js'
import type { ContainerRoutes, PreparedRoutes } from '../../container-routes.js'
import { aliasesOf, type NetworkAttachment, type NetworkUser } from '../create-body.js'
import { type Engine, ignoreStatuses, statusOf } from '../engine.js'
import type { EngineInfo } from '../engine-watch.js'
import { dockerLabels, namespaceLabels, ofNode } from '../labels.js'
import type { RetainedNetwork } from '../reuse/records.js'
import { addressPlan, subnetSize } from './subnets.js'
import { surveyNetworks, usedRanges } from './survey-networks.js'

type Listed = Dockerode.NetworkInspectInfo
type Bridge = Pick<NetworkAttachment, 'id' | 'name' | 'bridge'>

/** The engine keeps these names for itself, and allows no aliases on such networks. */
const reservedNames = ['default', 'bridge', 'host', 'none', 'container']
/** Another client of the engine may take a name or a subnet between the listing and the creation. */
const createTriesMax = 8
const addressPollMs = 250

export class BridgeNetworks {
  readonly #engine: Engine
  readonly #node: string
  readonly #pools: readonly Subnet[]
  readonly #routes: ContainerRoutes | undefined
  /** The networks of the containers that will start again, by their ids in the cluster. */
  readonly #retained: () => ReadonlyMap<string, RetainedNetwork>
  /** By task id. */
  readonly #prepared = new Map<string, PreparedRoutes>()
  /** The ids of the tasks on each cluster network. */
  readonly #users = new Map<string, Set<string>>()
  readonly #bridges = new Map<string, Bridge>()
  #queue: Promise<unknown> = Promise.resolve()

  constructor(
    engine: Engine,
    node: string,
    pools: readonly Subnet[],
    routes?: ContainerRoutes,
    retained = (): ReadonlyMap<string, RetainedNetwork> => new Map(),
  ) {
    this.#retained = retained
    this.#routes = routes
    this.#engine = engine
    this.#node = node
    this.#pools = pools
  }

  /** Protects the task's networks from removal until `leave`. */
  #hold(task: NetworkUser): void {
    for (const { id } of networksOf(task)) this.#users.set(id, (this.#users.get(id) ?? new Set<string>()).add(task.id))
  }

  survey(info: EngineInfo, signal: AbortSignal): ReturnType<typeof surveyNetworks> {
    return this.#serially(() => surveyNetworks(this.#engine, this.#node, info, signal))
  }

  /** Call before `join` for a new container. Rejects if one of its routed networks does not work on this node. */
  async prepareRoutes(task: NetworkUser, signal: AbortSignal): Promise<void> {
    if (this.#routes !== undefined && networksOf(task).some(({ routed }) => routed))
      this.#prepared.set(task.id, await this.#routes.prepare(networksOf(task), signal))
  }

  /**
   * Waits until no running container has one of the task's routed addresses, then connects its routes. A predecessor may
   * hang in its stop, and a container may outlive its task if the engine was unreachable.
   */
  async beforeStart(task: NetworkUser, signal: AbortSignal): Promise<void> {
    for (const { routed } of networksOf(task))
      while (routed && (await this.#hasAddress(routed.address, signal))) await sleep(addressPollMs, undefined, { signal })
    await this.#prepared.get(task.id)?.connect(signal)
  }

  async #hasAddress(address: string, signal: AbortSignal): Promise<boolean> {
    const query = { filters: ofNode(this.#node) }
    const running = await this.#engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query, signal })
    return running.some(({ NetworkSettings }) =>
      Object.values(NetworkSettings.Networks).some((each) => each.IPAddress === address),
    )
  }

  /** Creates the task's networks where they are missing. Call `leave` afterwards, also after a failure. */
  async join(task: NetworkUser): Promise<readonly NetworkAttachment[]> {
    this.#hold(task)
    const attachments: NetworkAttachment[] = []
    for (const network of networksOf(task)) {
      const bridge = await this.#serially(() => this.#ensure(withRoutedSettings(this.#node, network), task.spec)).catch(
        (cause: unknown) => {
          throw new Error(`network ${network.name}: ${messageOf(cause)}`, { cause })
        },
      )
      const aliases = reservedNames.includes(bridge.name) ? [] : aliasesOf(task, network.name)
      attachments.push({ ...bridge, aliases, ...(network.routed && { address: network.routed.address }) })
    }
    if (attachments.length < 2 || attachments[0]?.address === undefined) return attachments
    // The engine numbers interfaces at random, and clustered software often announces the address of eth0.
    return attachments.map((each, at) => ({ ...each, interfaceName: `eth${at}` }))
  }

  /** Ends the task's use of its networks. Returns whether one of them is now unused. */
  leave(task: NetworkUser): boolean {
    this.#prepared.delete(task.id)
    const count = this.#users.size
    for (const { id } of networksOf(task)) {
      const users = this.#users.get(id)
      if (users?.delete(task.id) && users.size === 0) this.#users.delete(id)
    }
    return this.#users.size < count
  }

  /** Removes this node's unused networks. Rejects if one has to stay, for example because a foreign container has joined it. */
  prune(): Promise<void> {
    return this.#serially(async () => {
      const failures: unknown[] = []
      for (const { Id, Labels } of await this.#engine.read<Listed[]>('/networks', { query: { filters: ofNode(this.#node) } })) {
        const network = Labels?.[dockerLabels.network] ?? ''
        if (this.#users.has(network) || this.#retained().has(network)) continue
        this.#bridges.delete(network)
        await this.#engine
          .call('DELETE', `/networks/${Id}`)
          .catch(ignoreStatuses(404))
          .catch((error: unknown) => failures.push(error))
      }
      if (failures.length > 0) throw failures[0]
    })
  }

  /** Makes the next task look its networks up again. `docker network prune` removes a network whose containers have not started. */
  forget(): void {
    this.#bridges.clear()
  }

  /** Changes run one at a time, so that a removal never overtakes a task that joins. */
  #serially<T>(change: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(change)
    this.#queue = result.catch(() => {}) // the caller gets the error
    return result
  }

  async #ensure(network: NetworkRef, owner: Scoped): Promise<Bridge> {
    const known = this.#bridges.get(network.id)
    if (known !== undefined) return known
    const listed = await this.#engine.read<Listed[]>('/networks')
    // `existing` names a Docker network that the operator has created. skein only joins it.
    const existing = network.engine?.existing
    if (existing !== undefined) {
      const found = listed.find(({ Name }) => Name === existing)
      if (found !== undefined) return { id: found.Id, name: found.Name }
      throw new Error(`the engine has no network ${existing}; run \`docker network create ${existing}\` on this node`)
    }
    const own = listed.find(
      ({ Labels }) => Labels?.[dockerLabels.node] === this.#node && Labels[dockerLabels.network] === network.id,
    )
    const bridge =
      own === undefined
        ? await this.#create(network, owner, await this.#withoutStale(network, listed))
        : ownBridge(network, owner, own, parseSubnet(own.IPAM?.Config?.[0]?.Subnet ?? ''))
    this.#bridges.set(network.id, bridge)
    return bridge
  }

  /** Removes the bridge that a former node of this host has left on a routed network's subnet. The engine refuses if it is in use. */
  async #withoutStale({ id, routed }: NetworkRef, listed: readonly Listed[]): Promise<readonly Listed[]> {
    const stale = routed && listed.find(({ Labels }) => Labels?.[dockerLabels.network] === id)
    if (stale !== undefined) await this.#engine.call('DELETE', `/networks/${stale.Id}`).catch(ignoreStatuses(404))
    return listed.filter((each) => each !== stale)
  }

  async #create(network: NetworkRef, owner: Scoped, listed: readonly Listed[]): Promise<Bridge> {
    const { id, routed, engine: settings = {} } = network
    const name = scopeOf(owner) + network.name
    const taken = [...(await usedRanges(listed)).map((range) => subnetOf(range.subnet)), ...(this.#routes?.subnets() ?? [])]
    const plainName = reservedNames.includes(name) ? `skein_${name}` : name
    const fixed = parseSubnet(settings.subnet ?? '')
    // After a prune, stopped containers need the name and the subnet that they were created with.
    const retained = this.#retained().get(id)
    const firstName = retained?.name ?? plainName
    const former = parseSubnet(retained?.subnet ?? '')
    const reserved = Array.from(this.#retained().values(), ({ subnet }) => subnetOf(subnet))
    for (let tries = 1; ; tries++) {
      // Older engines allow duplicate names in a race. Two peers also pick the same subnet then, and the loser takes a suffix.
      const isFree = tries === 1 && !listed.some(({ Name }) => Name === firstName)
      const Name = isFree ? firstName : `${plainName}-${this.#node.slice(0, 6)}${id.slice(0, 6)}`
      const isFormerFree = former !== undefined && !taken.some((each) => subnetsOverlap(each, former))
      const subnet = fixed ?? (isFormerFree ? former : freeSubnet(this.#pools, [...taken, ...reserved], name, subnetSize))
      if (subnet === undefined) throw new Error('no subnet is free; give the peer more addresses with --address-pool')
      const body = {
        Name,
        CheckDuplicate: true,
        Driver: 'bridge',
        Internal: settings.internal,
        Options: settings.driverOptions,
        IPAM: { Driver: 'default', Config: [addressPlan(subnet, routed && blockSizeOf(subnet))] },
        Labels: {
          [dockerLabels.node]: this.#node,
          [dockerLabels.network]: id,
          [dockerLabels.dns]: dnsAddressOf({ subnet }),
          ...namespaceLabels(owner),
        },
      }
      try {
        const { Id } = await this.#engine.call<{ Id: string }>('POST', '/networks/create', { body })
        return ownBridge(network, owner, { Id, Name }, subnet)
      } catch (error) {
        const isRace = statusOf(error) === 409 || (fixed === undefined && /overlap|already in use/i.test(messageOf(error)))
        if (!isRace || tries === createTriesMax) throw error
        taken.push(subnet)
      }
    }
  }
}

/**
 * Describes a bridge that this node has created, for its DNS server and proxy. `isWalled` turns on namespace isolation.
 * `separatesContainers` means that the engine drops packets between the bridge's containers.
 */
function ownBridge(
  { id, engine }: NetworkRef,
  owner: Scoped,
  { Id, Name }: Pick<Listed, 'Id' | 'Name'>,
  subnet: Subnet | undefined,
): Bridge {
  const device = engine?.driverOptions?.[bridgeNameOption] ?? `br-${Id.slice(0, 12)}`
  return {
    id: Id,
    name: Name,
    bridge: subnet && {
      network: id,
      device,
      subnet,
      ...(owner.namespace !== undefined && { isWalled: true }),
      ...(separatesContainers(engine) && { separatesContainers: true }),
    },
  }
}

function withRoutedSettings(node: string, network: NetworkRef): NetworkRef {
  const { id, engine, routed } = network
  if (routed === undefined) return network
  const driverOptions = {
    ...engine?.driverOptions,
    [mtuOption]: String(mtuOf({ engine })),
    [bridgeNameOption]: routedBridgeOf(node, id),
  }
  return { ...network, engine: { ...engine, subnet: routed.subnet, driverOptions } }
}

/** Routed networks come first, so that a name on several networks resolves to an address that works everywhere. */
function networksOf({ spec }: NetworkUser): readonly NetworkRef[] {
  if (spec.container?.networkMode !== undefined) return []
  return spec.networks.toSorted((a, b) => Number(b.routed !== undefined) - Number(a.routed !== undefined))
}

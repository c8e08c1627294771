/** Keeps a bridge network on the engine for each cluster network, for as long as a task of this node uses it. */

import { readFile } from 'node:fs/promises'
import { networkInterfaces } from 'node:os'
import type Dockerode from 'dockerode'
import { messageOf } from '../../../../base/errors.js'
import { type Scoped, scopeOf } from '../../../../model/tenants/scope.js'
import type { NetworkRef } from '../../../../model/traffic/network.js'
import { freeSubnet, parseSubnet, type Subnet } from '../../../../model/traffic/subnet.js'
import { type Attachment, aliasesOf, type NetworkUser } from '../create-body.js'
import { type Engine, ignoring, statusOf } from '../engine.js'
import { label, namespaceLabels, ofNode } from '../labels.js'
import { addressPlan, routedSubnets, subnetSize } from './subnets.js'

type Listed = Dockerode.NetworkInspectInfo
type Bridge = Pick<Attachment, 'id' | 'name' | 'bridge'>

/** The engine keeps these names for itself, and allows no aliases on such networks. */
const reservedNames = ['default', 'bridge', 'host', 'none', 'container']
/** Another client of the engine may take a name or a subnet between the listing and the creation. */
const createTriesMax = 8

export class Networks {
  readonly #engine: Engine
  readonly #node: string
  readonly #pools: readonly Subnet[]
  /** The ids of the tasks on each cluster network. */
  readonly #users = new Map<string, Set<string>>()
  readonly #bridges = new Map<string, Bridge>()
  #queue: Promise<unknown> = Promise.resolve()

  constructor(engine: Engine, node: string, pools: readonly Subnet[]) {
    this.#engine = engine
    this.#node = node
    this.#pools = pools
  }

  /** Protects the task's networks from removal until `leave`. */
  #hold(task: NetworkUser): void {
    for (const { id } of networksOf(task)) this.#users.set(id, (this.#users.get(id) ?? new Set<string>()).add(task.id))
  }

  /** Creates the task's networks where they are missing. Call `leave` afterwards, also after a failure. */
  async join(task: NetworkUser): Promise<readonly Attachment[]> {
    this.#hold(task)
    const attachments: Attachment[] = []
    for (const network of networksOf(task)) {
      const bridge = await this.#inTurn(() => this.#ensure(network, task.spec)).catch((cause: unknown) => {
        throw new Error(`network ${network.name}: ${messageOf(cause)}`, { cause })
      })
      attachments.push({ ...bridge, aliases: reservedNames.includes(bridge.name) ? [] : aliasesOf(task, network.name) })
    }
    return attachments
  }

  /** Ends the task's use of its networks. Returns whether one of them is now unused. */
  leave(task: NetworkUser): boolean {
    const count = this.#users.size
    for (const { id } of networksOf(task)) {
      const users = this.#users.get(id)
      if (users?.delete(task.id) && users.size === 0) this.#users.delete(id)
    }
    return this.#users.size < count
  }

  /** Removes this node's unused networks. Rejects if one has to stay, for example because a foreign container has joined it. */
  prune(): Promise<void> {
    return this.#inTurn(async () => {
      const failures: unknown[] = []
      for (const { Id, Labels } of await this.#engine.read<Listed[]>('/networks', { query: { filters: ofNode(this.#node) } })) {
        const network = Labels?.[label.network] ?? ''
        if (this.#users.has(network)) continue
        this.#bridges.delete(network)
        await this.#engine
          .call('DELETE', `/networks/${Id}`)
          .catch(ignoring(404))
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
  #inTurn<T>(change: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(change)
    this.#queue = result.catch(() => {}) // the caller gets the error
    return result
  }

  async #ensure(network: NetworkRef, owner: Scoped): Promise<Bridge> {
    const known = this.#bridges.get(network.id)
    if (known !== undefined) return known
    const listed = await this.#engine.read<Listed[]>('/networks')
    const existing = network.engine?.existing
    if (existing !== undefined) {
      const found = listed.find(({ Name }) => Name === existing)
      if (found !== undefined) return { id: found.Id, name: found.Name }
      throw new Error(`the engine has no network ${existing}; run \`docker network create ${existing}\` on this node`)
    }
    const own = listed.find(({ Labels }) => Labels?.[label.node] === this.#node && Labels[label.network] === network.id)
    const bridge =
      own === undefined
        ? await this.#create(network, owner, listed)
        : ownBridge(network, owner, own, parseSubnet(own.IPAM?.Config?.[0]?.Subnet ?? ''))
    this.#bridges.set(network.id, bridge)
    return bridge
  }

  async #create(network: NetworkRef, owner: Scoped, listed: readonly Listed[]): Promise<Bridge> {
    const { id, engine: settings = {} } = network
    const name = scopeOf(owner) + network.name
    const taken = await takenSubnets(listed)
    const plainName = reservedNames.includes(name) ? `skein_${name}` : name
    const fixed = parseSubnet(settings.subnet ?? '')
    for (let tries = 1; ; tries++) {
      // Older engines allow duplicate names in a race. Two peers also pick the same subnet then, and the loser takes a suffix.
      const isFree = tries === 1 && !listed.some(({ Name }) => Name === plainName)
      const Name = isFree ? plainName : `${plainName}-${this.#node.slice(0, 6)}${id.slice(0, 6)}`
      const subnet = fixed ?? freeSubnet(this.#pools, taken, name, subnetSize)
      if (subnet === undefined) throw new Error('no subnet is free; give the peer more addresses with --address-pool')
      const body = {
        Name,
        CheckDuplicate: true,
        Driver: 'bridge',
        Internal: settings.internal,
        Options: settings.driverOptions,
        IPAM: { Driver: 'default', Config: [addressPlan(subnet)] },
        Labels: { [label.node]: this.#node, [label.network]: id, ...namespaceLabels(owner) },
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

function ownBridge(
  { id, engine }: NetworkRef,
  owner: Scoped,
  { Id, Name }: Pick<Listed, 'Id' | 'Name'>,
  subnet: Subnet | undefined,
): Bridge {
  const device = engine?.driverOptions?.['com.docker.network.bridge.name'] ?? `br-${Id.slice(0, 12)}`
  // The engine reads this option with Go's ParseBool.
  const isSeparate = /^[0f]/i.test(engine?.driverOptions?.['com.docker.network.bridge.enable_icc'] ?? '')
  return {
    id: Id,
    name: Name,
    bridge: subnet && {
      network: id,
      device,
      subnet,
      ...(owner.namespace !== undefined && { isWalled: true }),
      ...(isSeparate && { separatesContainers: true }),
    },
  }
}

function networksOf({ spec }: NetworkUser): readonly NetworkRef[] {
  return spec.container?.networkMode === undefined ? spec.networks : []
}

/** A bridge on one of these subnets would cut the host off from addresses that it reaches today. */
async function takenSubnets(listed: readonly Listed[]): Promise<Subnet[]> {
  const ofEngine = listed.flatMap(({ IPAM }) => IPAM?.Config ?? []).map((config) => config.Subnet)
  const ofHost = Object.values(networkInterfaces()).flatMap((addresses = []) => addresses.map(({ cidr }) => cidr))
  const routes = await readFile('/proc/net/route', 'utf8').catch(() => '') // only Linux has the file
  return [...ofEngine, ...ofHost].flatMap((text) => parseSubnet(text ?? '') ?? []).concat(routedSubnets(routes))
}

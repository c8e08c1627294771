/**
 * Puts tasks that are only on the network `default` on the engine's default bridge. On any other network the engine sets up a
 * resolver and firewall rules inside each container, which slows every start. Here the node's DNS server answers directly.
 */
import { once } from 'node:events'
import { createServer } from 'node:net'
import type Dockerode from 'dockerode'
import { defaultNetwork } from '../../../../model/traffic/network.js'
import { parseSubnet, subnetsOverlap } from '../../../../model/traffic/subnet.js'
import type { NetworkBridge } from '../../container-names.js'
import type { Assigned } from '../../driver.js'
import type { NetworkAttachment } from '../create-body.js'
import { type Engine, ignoreStatuses } from '../engine.js'
import { dockerLabels } from '../labels.js'
import { subnetSize } from './subnets.js'

export const defaultBridgeName = 'bridge'
/** A bridge with another name belongs to the operator, and may be part of a LAN. */
const device = 'docker0'

export class DefaultBridge {
  readonly #engine: Engine
  readonly #node: string
  /** Only one peer of a host can serve names on the bridge. The kernel frees this abstract socket when the peer ends. */
  readonly #lock = createServer((socket) => socket.destroy()).unref()
  #claimed: Promise<NetworkBridge | undefined> | undefined

  constructor(engine: Engine, node: string) {
    this.#engine = engine
    this.#node = node
  }

  /** Undefined if the task needs a bridge of this node's own. */
  async attachmentOf({ spec: { networks, container } }: Assigned): Promise<NetworkAttachment | undefined> {
    if (networks.length !== 1 || networks[0]?.id !== defaultNetwork.id) return undefined
    if (container?.networkMode !== undefined || container?.dns !== undefined) return undefined
    this.#claimed ??= this.#claim()
    const bridge = await this.#claimed
    // The bridge gets a new id at each start of the engine, so its name serves as the id.
    return bridge && { id: defaultBridgeName, name: defaultBridgeName, aliases: [], bridge }
  }

  /** Makes the next task inspect the bridge again, because the engine may have restarted with other settings. */
  forget(): void {
    this.#claimed = undefined
  }

  close(): void {
    this.#lock.close()
  }

  async #claim(): Promise<NetworkBridge | undefined> {
    const found = await this.#engine
      .read<Dockerode.NetworkInspectInfo>(`/networks/${defaultBridgeName}`)
      .catch(ignoreStatuses(404))
    const bridge = found && usableBridge(found)
    if (bridge === undefined || (await this.#isUsedByOtherNode())) return undefined
    if (!this.#lock.listening) await once(this.#lock.listen(`\0skein-${device}`), 'listening').catch(() => {}) // the lock is taken
    return this.#lock.listening ? bridge : undefined
  }

  /** A stopped peer holds no lock, but its containers will need its DNS server on this bridge when it restarts. */
  async #isUsedByOtherNode(): Promise<boolean> {
    const filters = JSON.stringify({ network: [defaultBridgeName], label: [dockerLabels.node] })
    const listed = await this.#engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query: { filters } })
    return listed.length > 0 && listed.every(({ Labels }) => Labels[dockerLabels.node] !== this.#node)
  }
}

/**
 * Reserves the top of the bridge's subnet for the virtual addresses of services. The engine assigns the lowest free address, and
 * a Linux bridge has at most 1,024 ports, so containers never get that far. Undefined if the bridge's settings do not allow this.
 * Pure.
 */
export function usableBridge({
  IPAM,
  Options,
}: Pick<Dockerode.NetworkInspectInfo, 'IPAM' | 'Options'>): NetworkBridge | undefined {
  const option = (name: string): string | undefined => Options?.[`com.docker.network.bridge.${name}`]
  if (option('name') !== device || option('enable_icc') === 'false') return undefined
  const { Subnet = '', IPRange, Gateway } = IPAM?.Config?.[0] ?? {}
  const fullSubnet = parseSubnet(Subnet)
  if (fullSubnet === undefined || fullSubnet.size < 2 * subnetSize || IPRange) return undefined
  const subnet = { first: fullSubnet.first + fullSubnet.size - subnetSize, size: subnetSize }
  const gateway = parseSubnet(`${Gateway}/32`)
  return gateway && subnetsOverlap(gateway, subnet) ? undefined : { network: defaultNetwork.id, device, subnet, isShared: true }
}

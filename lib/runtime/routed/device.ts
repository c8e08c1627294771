/**
 * Creates and repairs a node's WireGuard device, with its routes and firewall rules, by running `ip`, `wg` and `iptables`. The
 * device carries the traffic of routed networks, on which containers reach each other directly across nodes. The plan is the
 * desired state that the leader has sent. Calls must not overlap.
 */

import { createPrivateKey, createPublicKey } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { access, constants, mkdir, writeFile } from 'node:fs/promises'
import { probeAddressOf, routedBridgePrefixOf } from '../../model/routed/network.js'
import type { RoutedPlan } from '../../model/routed/plan.js'
import { hasDevice, restoreRules, runNetTool, savedRules } from '../drivers/net-tools.js'
import { type CleanupProcess, removeDevice, startCleanupProcess } from './cleanup.js'
import type { RoutedDeps } from './deps.js'
import {
  firewallScript,
  type HostRouting,
  hasAllRules,
  hostNamesOf,
  joinedNetworks,
  routedChains,
  routingChanges,
} from './rules.js'
import { readDump, type WireGuardState } from './tunnels.js'

/** An interface, as `ip -json link` prints it. */
interface Link {
  readonly ifname: string
  readonly flags: readonly string[]
  readonly mtu: number
  readonly master?: string
  readonly ifalias?: string
}

const controlDir = '/var/run/wireguard'
/** Peers on one host often listen on adjacent ports. */
const portTriesMax = 16
/** The bytes before an X25519 key in PKCS #8. Source: RFC 8410 §7. */
const pkcs8Prefix = Buffer.from('302e020100300506032b656e04220420', 'hex')

export function publicKeyOf(privateKey: Uint8Array): string {
  const key = createPrivateKey({ key: Buffer.concat([pkcs8Prefix, privateKey]), format: 'der', type: 'pkcs8' })
  return createPublicKey(key).export({ format: 'der', type: 'spki' }).subarray(-32).toString('base64')
}

export class WireGuardDevice {
  readonly #deps: RoutedDeps
  readonly #name: string
  /**
   * A process that outlives the peer, and removes the device after the last container has exited. It stands down if the device's
   * alias is no longer its `owner`.
   */
  #cleanup: CleanupProcess | undefined
  /** The script that last installed the firewall rules. */
  #firewall = ''
  #hasProbeAddress = false

  constructor(deps: RoutedDeps) {
    this.#deps = deps
    this.#name = hostNamesOf(deps.node).device
  }

  get exists(): boolean {
    return hasDevice(this.#name)
  }

  /** Creates or repairs everything except WireGuard's peers. @throws {Error} with the cause and a hint */
  async ensure(plan: RoutedPlan): Promise<void> {
    if (process.platform !== 'linux') throw new Error('routed networks need Linux')
    if (this.#cleanup === undefined) await runNetTool('wg', ['--version'])
    this.#cleanup ??= startCleanupProcess(this.#deps.node)
    await this.#ensureFirewall(plan)
    const links = await readIp<Link>('link')
    let link = links.find(({ ifname }) => ifname === this.#name)
    if (link !== undefined && (await this.#needsNewControlSocket(link))) {
      await runNetTool('ip', ['link', 'delete', this.#name])
      link = undefined
    }
    if (link === undefined) await this.#create()
    const mtu = Math.max(...plan.networks.map((network) => network.mtu))
    const { owner } = this.#cleanup
    if (link?.ifalias !== owner || link.mtu !== mtu || !link.flags.includes('UP')) {
      this.#hasProbeAddress = false
      await this.#ensureKey()
      await runNetTool('ip', ['link', 'set', this.#name, 'mtu', String(mtu), 'alias', owner, 'up'])
    }
    await this.#ensureRouting(plan, links).catch(async () => {
      // The engine may have removed a bridge since it was listed.
      await this.#ensureRouting(plan, await readIp<Link>('link'))
    })
  }

  async read(): Promise<WireGuardState> {
    return readDump(await runNetTool('wg', ['show', this.#name, 'dump']))
  }

  async set(settings: readonly string[]): Promise<void> {
    if (settings.length > 0) await runNetTool('wg', ['set', this.#name, ...settings])
  }

  /** True if a container runs on one of the node's routed bridges. */
  async isUsed(): Promise<boolean> {
    return (await readIp<Link>('link')).some(({ master }) => master?.startsWith(routedBridgePrefixOf(this.#deps.node)))
  }

  /** Keeps the device for the containers that still run. A cleanup process removes it after the last has ended. */
  release(): void {
    this.#cleanup?.release()
  }

  async remove(): Promise<void> {
    if (this.#cleanup !== undefined || this.exists) await removeDevice(this.#deps.node)
    this.#cleanup?.cancel()
    this.#cleanup = undefined
  }

  async #create(): Promise<void> {
    if (await succeeds(runNetTool('ip', ['link', 'add', this.#name, 'type', 'wireguard']))) return
    if (!(await succeeds(runNetTool('wireguard-go', ['--version']))))
      throw new Error('the kernel lacks WireGuard; run modprobe wireguard, or install wireguard-go')
    // In a session of its own, it survives a signal to the peer's process group.
    await runNetTool('setsid', ['wireguard-go', this.#name]).catch((cause: unknown) => {
      throw new Error('wireguard-go did not start; give the peer access to /dev/net/tun and /run/wireguard', { cause })
    })
  }

  /**
   * True if nobody can configure a device of wireguard-go any more. It still carries traffic, so it stays unless a new one could
   * create its socket.
   */
  async #needsNewControlSocket({ flags }: Link): Promise<boolean> {
    // Unlike the kernel's WireGuard, a TUN device has this flag.
    if (!flags.includes('MULTICAST') || existsSync(`${controlDir}/${this.#name}.sock`)) return false
    const isWritable = await succeeds(mkdir(controlDir, { recursive: true }).then(() => access(controlDir, constants.W_OK)))
    return isWritable && !(await succeeds(this.read()))
  }

  /** A device that an earlier start has left keeps its port and its sessions. */
  async #ensureKey(): Promise<void> {
    const privateKey = await this.#deps.privateKey()
    const state = await this.read()
    if (state.publicKey === publicKeyOf(privateKey)) return
    const port = await freeUdpPort(this.#deps.preferredPort())
    // The key must not appear in a file or a command line. wg cannot open the socket that Node provides as input, so cat pipes it.
    const script = 'cat | wg set "$1" listen-port "$2" private-key /dev/stdin'
    await runNetTool('sh', ['-c', script, 'sh', this.#name, String(port)], Buffer.from(privateKey).toString('base64'))
  }

  async #ensureFirewall(plan: RoutedPlan): Promise<void> {
    const { node } = this.#deps
    const saved = await savedRules(routedChains(node))
    const script = firewallScript(node, plan, saved)
    if (script === this.#firewall && hasAllRules(node, script, saved)) return
    await restoreRules(script, saved)
    this.#firewall = script
  }

  async #ensureRouting(plan: RoutedPlan, links: readonly Link[]): Promise<void> {
    const { node } = this.#deps
    const devices = new Set(links.filter(({ flags }) => flags.includes('UP')).map(({ ifname }) => ifname))
    // A container asks for remote addresses by ARP, as if they were on its bridge. The host responds for those that it has a route to.
    for (const { bridge } of joinedNetworks(node, plan).filter((network) => devices.has(network.bridge))) {
      await writeFile(`/proc/sys/net/ipv4/conf/${bridge}/proxy_arp`, '1')
      await writeFile(`/proc/sys/net/ipv4/neigh/${bridge}/proxy_delay`, '0')
    }
    const rules = await readIp<HostRouting['rules'][number]>('-details rule')
    // A table does not exist before its first route.
    const routes = await readIp<HostRouting['routes'][number]>(`route show table ${hostNamesOf(node).table}`).catch(() => [])
    const lines = [...routingChanges(node, plan, { rules, routes, devices })]
    // This route lets the probe's socket bind. Unlike an address, no program would take it for one of the host.
    if (plan.probesSizes && !this.#hasProbeAddress) lines.push(`route replace local ${probeAddressOf(node)} dev ${this.#name}`)
    if (lines.length > 0) await runNetTool('ip', ['-force', '-batch', '-'], `${lines.join('\n')}\n`)
    this.#hasProbeAddress = plan.probesSizes === true
  }
}

async function readIp<Row>(command: string): Promise<readonly Row[]> {
  return JSON.parse(await runNetTool('ip', ['-json', ...command.split(' ')]))
}

async function freeUdpPort(preferred: number): Promise<number> {
  for (let port = preferred; port < preferred + portTriesMax && port <= 65_535; port++) {
    const socket = createSocket('udp4')
    const isFree = await succeeds(once(socket.bind({ port, exclusive: true }), 'listening'))
    await once(socket.close(), 'close')
    if (isFree) return port
  }
  throw new Error(`UDP port ${preferred} and the ports after it are in use; free one of them for WireGuard`)
}

function succeeds(work: Promise<unknown>): Promise<boolean> {
  return work.then(
    () => true,
    () => false,
  )
}

/**
 * A harness that runs the SWIM failure detector (`PeerMembership`) of several peers in virtual time, with in-memory connections
 * (links) and UDP datagrams.
 */
import { makeId } from '../../../lib/base/ids.js'
import { silentLogger } from '../../../lib/base/logger.js'
import { seededRandom } from '../../../lib/base/random.js'
import { ManualClock } from '../../../lib/lab/testing/manual-clock.js'
import { initialKeyring, type Keyring } from '../../../lib/model/nodes/keyring.js'
import { DatagramLane } from '../../../lib/overlay/datagram/index.js'
import type { TcpTriage } from '../../../lib/overlay/swim/index.js'
import { evidenceOf, LinkPool, MemoryNetwork, parseAddress } from '../../../lib/overlay/transport/index.js'
import { PeerMembership } from '../../../lib/peer/membership/peer-membership.js'
import { MemoryDatagrams } from '../overlay/datagram/memory-datagrams.js'
import { authority, cluster, makeHost, stranger } from '../overlay/transport/support.js'

export interface SimulatedMember {
  readonly name: string
  readonly node: string
  readonly role: 'manager' | 'worker'
  readonly pool: LinkPool
  /** The peer's encrypted datagram channel, if datagrams are on. */
  readonly lane: DatagramLane | undefined
  readonly membership: PeerMembership
  readonly warnings: string[]
  /** The datagram keys that this peer knows. */
  keyring: Keyring
}

export interface SimulatedMemberOptions {
  readonly role?: 'manager' | 'worker'
  readonly datagrams?: 'on' | 'off'
  /** The file in which the peer saves its member list. */
  readonly file?: string
  readonly node?: string
  /** Numbers the starts of the node. A restarted peer needs a higher one. */
  readonly epoch?: number
  /** The keys that encrypt datagrams. */
  readonly keyring?: Keyring
  /** The advertised address. Default: the real one. */
  readonly address?: string
  /** Default: a new host. */
  readonly name?: string
  /** `host:port` it listens on; default a port of its own. */
  readonly listen?: string
  /** The delay between opening links and starting membership. */
  readonly lateMs?: number
}

export const secret = (fill: number): Uint8Array => new Uint8Array(32).fill(fill)
export const firstRing = initialKeyring([secret(1), secret(2)], 0)

const stepMs = 10
const ids = seededRandom(43)

export class MembershipSim {
  readonly clock: ManualClock
  readonly switchboard: MemoryNetwork
  readonly datagrams: MemoryDatagrams
  /** The running peers. */
  readonly residents: SimulatedMember[] = []
  /** Hosts from and to which no datagram passes. */
  readonly filtered = new Set<string>()
  readonly #isSecondCluster: boolean

  /** @param beside another cluster, whose network and clock this one shares */
  constructor(t: { teardown(action: () => Promise<void>): void }, { beside }: { readonly beside?: MembershipSim } = {}) {
    this.clock = beside?.clock ?? new ManualClock()
    this.switchboard = beside?.switchboard ?? new MemoryNetwork(this.clock)
    this.datagrams = beside?.datagrams ?? new MemoryDatagrams()
    this.#isSecondCluster = beside !== undefined
    if (!this.#isSecondCluster)
      this.datagrams.delivery = (from, to, bytes) => {
        const [a, b] = [parseAddress(from).host, parseAddress(to).host]
        const isLost = this.filtered.has(a) || this.filtered.has(b) || this.switchboard.isCut(a, b)
        return isLost ? [] : [bytes]
      }
    t.teardown(() => this.#close())
  }

  /** Adds a peer. A worker links to the first peer, if there is one; managers link to each other. */
  async add(overrides: SimulatedMemberOptions = {}): Promise<SimulatedMember> {
    const number = this.residents.length
    const {
      role = number === 0 ? 'manager' : 'worker',
      datagrams = 'on',
      name = `${this.#isSecondCluster ? 'q' : 'p'}${number}`,
      epoch = 1,
    } = overrides
    const node = overrides.node ?? makeId(ids)
    // The second cluster has its own certificate authority.
    const issuer = this.#isSecondCluster ? stranger : authority
    const host = makeHost({ role, node, credentials: issuer.credentials(role, node) })
    const options = { clock: this.clock, random: seededRandom(1000 + number), transport: this.switchboard.host(name) }
    const pool = await LinkPool.listen(host, { ...options, listen: overrides.listen ?? `${name}:0` })
    if (overrides.lateMs !== undefined) await this.pass(overrides.lateMs)
    const warnings: string[] = []
    const logger = { ...silentLogger, warn: (_detail: object, message: string) => warnings.push(message) }
    const keyState: { keyring: Keyring } = { keyring: overrides.keyring ?? firstRing }
    const sealing = { node, cluster: this.#isSecondCluster ? 'otherother00' : cluster, epoch, keyring: () => keyState.keyring }
    const lane = datagrams === 'on' ? new DatagramLane(this.datagrams.bind(pool.address), sealing) : undefined
    const membership = await PeerMembership.open({
      ...options,
      node,
      epoch,
      address: overrides.address ?? pool.address,
      pool,
      datagrams: lane,
      triage: this.#triage(name, host.credentials),
      logger,
      file: overrides.file,
    })
    membership.start()
    const resident: SimulatedMember = Object.assign(keyState, { name, node, role, pool, lane, membership, warnings })
    const managers = this.residents.filter((other) => other.role === 'manager')
    for (const other of role === 'manager' ? managers : managers.slice(0, 1)) pool.keep(other.node, other.pool.address, 'session')
    this.residents.push(resident)
    return resident
  }

  /** Whether all these peers see each other as alive. */
  isOne(all: readonly SimulatedMember[] = this.residents): boolean {
    return all.every(({ membership }) => all.every(({ node }) => membership.member(node)?.state === 'alive'))
  }

  /** Adds `count` peers, and waits until all see each other as alive. */
  async form(count: number, overrides: SimulatedMemberOptions = {}): Promise<void> {
    for (let number = 0; number < count; number++) await this.add(overrides)
    await this.until(() => this.isOne(), 20_000)
  }

  /** Blocks all links and datagrams between this peer and the others. */
  cutOff({ name }: SimulatedMember): void {
    for (const other of this.residents) if (other.name !== name) this.switchboard.cut(name, other.name)
  }

  heal({ name }: SimulatedMember): void {
    for (const other of this.residents) if (other.name !== name) this.switchboard.heal(name, other.name)
  }

  /** Ends the peer's process without notice. */
  async crash(resident: SimulatedMember): Promise<void> {
    this.residents.splice(this.residents.indexOf(resident), 1)
    this.filtered.add(resident.name)
    this.switchboard.crash(resident.name)
    // Drop whatever the peer sends while it stops.
    await this.#advanceUntilDone(Promise.all([resident.pool.stop(), resident.lane?.close()]))
    await this.#advanceUntilDone(resident.membership.stop())
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += stepMs) await this.#step()
  }

  /** Milliseconds until the condition held. @throws when it did not within `withinMs` */
  async until(condition: () => boolean, withinMs: number): Promise<number> {
    for (let passed = 0; passed <= withinMs; passed += stepMs) {
      if (condition()) return passed
      await this.#step()
    }
    throw new Error(`not within ${withinMs} ms`)
  }

  async #step(): Promise<void> {
    this.clock.advance(stepMs)
    // Let pending handshakes and datagrams finish before time advances.
    for (let tick = 0; tick < 3; tick++) {
      this.datagrams.deliver()
      await new Promise((resolve) => setImmediate(resolve))
    }
  }

  async #advanceUntilDone(work: Promise<unknown>): Promise<void> {
    let isOver = false
    const over = work.finally(() => {
      isOver = true
    })
    while (!isOver) await this.#step()
    await over
  }

  async #close(): Promise<void> {
    await this.#advanceUntilDone(Promise.all(this.residents.map(({ membership }) => membership.stop())))
    await this.#advanceUntilDone(
      Promise.all(this.residents.flatMap(({ pool, lane }) => (lane === undefined ? [pool.stop()] : [pool.stop(), lane.close()]))),
    )
  }

  /** Simulates the TCP test connection that the failure detector opens to an unresponsive peer. */
  #triage(name: string, credentials: Parameters<ReturnType<MemoryNetwork['host']>['dial']>[1]): TcpTriage {
    return async (address, timeoutMs) => {
      const giveUp = new AbortController()
      const cancel = this.clock.after(timeoutMs, () => giveUp.abort())
      try {
        const connection = await this.switchboard.host(name).dial(address, credentials, giveUp.signal)
        connection.destroy()
        return 'accepting'
      } catch (error) {
        const saw = evidenceOf(error)
        // A dropped connection was accepted first, for example by a peer of another cluster.
        return saw === 'refused' || saw === 'silent' || saw === 'local' ? saw : 'accepting'
      } finally {
        cancel()
      }
    }
  }
}

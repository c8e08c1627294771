/**
 * Finds the managers after all of them have moved. It acts when a worker reaches no manager, or a manager sees no leader. It
 * dials the join string's addresses and the addresses that other managers report. These are only hints: certificates
 * authenticate the peers, and the join token is not used.
 */

import type { Clock } from '../../base/clock.js'
import type { SkeinError } from '../../base/errors.js'
import { isRejectionOf } from '../../control/client/connection/call-managers.js'
import { fetchManagerAddresses } from '../../control/client/connection/join-requests.js'
import type { SeedResolver } from '../../control/client/connection/seeds.js'
import type { Manager } from '../../control/manager/manager.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'

export interface ManagerRediscoveryDeps {
  readonly node: string
  /** This peer's own address. */
  address?(): string
  /** Resolves the addresses in the join string. Undefined without a join string. */
  readonly seeds: SeedResolver | undefined
  readonly pool: LinkPool
  readonly clock: Clock
  /** Undefined on a worker. */
  manager(): Pick<Manager, 'leaderNode'> | undefined
  /** The last known managers. */
  managers(): readonly ManagerAddress[]
  /** Replaces a worker's list of managers. */
  onManagers(managers: readonly ManagerAddress[]): void
  /** Called when the cluster refuses this node permanently. */
  onRejected(error: SkeinError): void
}

/** Long enough to reach a manager that has not moved. */
const firstCheckMs = 3_000
/** Workers are many, so they check rarely. A manager's start waits for its check, because it needs a link to the leader. */
const checkIntervalMs = { worker: 15_000, manager: 2_000 }
const dialMs = 3_000

export class ManagerRediscovery {
  readonly #deps: ManagerRediscoveryDeps
  #cancel: (() => void) | undefined
  /** Address → the node that last answered there. The manager list may know the same node by a host name. */
  readonly #nodeByAddress = new Map<string, string>()

  constructor(deps: ManagerRediscoveryDeps) {
    this.#deps = deps
  }

  start(): void {
    this.#schedule(firstCheckMs)
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = undefined
  }

  #schedule(delayMs: number): void {
    this.#cancel = this.#deps.clock.after(delayMs, () => {
      void this.#check().finally(() => {
        if (this.#cancel !== undefined) this.#schedule(checkIntervalMs[this.#deps.manager() === undefined ? 'worker' : 'manager'])
      })
    })
  }

  /** Never rejects. An address that does not respond is dialled again in the next round. */
  async #check(): Promise<void> {
    const { node: self, seeds, pool, manager, managers, onManagers, onRejected } = this.#deps
    if (!this.#isLost()) return
    // A lost worker is linked only to demoted managers. A lost manager may be linked to a follower of a leader that has moved.
    const linked = managers().flatMap(({ node }) => {
      const link = pool.link(node)
      return link === undefined ? [] : [link]
    })
    const named = await Promise.all([seeds?.list() ?? [], ...linked.map(fetchManagerAddresses)])
    for (const address of new Set(named.flat())) {
      if (this.#cancel === undefined || !this.#isLost()) return
      // Dialling a linked node would replace its link and break the calls on it.
      const there = this.#nodeByAddress.get(address) ?? managers().find((known) => known.address === address)?.node
      if (there !== undefined && pool.link(there) !== undefined) continue
      if (address === this.#deps.address?.()) continue
      try {
        const { identity } = await pool.dial(address, { deadlineMs: dialMs })
        this.#nodeByAddress.set(address, identity.node)
        // A manager needs only the link: once a leader is elected, it records the new addresses.
        if (identity.role !== 'manager' || manager() !== undefined) continue
        onManagers([...managers().filter(({ node }) => node !== identity.node), { node: identity.node, address }])
      } catch (error) {
        // Other errors mean that no peer of this cluster is there. Try the next address.
        if (isRejectionOf(self, error)) onRejected(error)
      }
    }
  }

  /** A worker is lost without a link to any manager. A manager is lost without a leader. */
  #isLost(): boolean {
    const { pool, manager, managers } = this.#deps
    const self = manager()
    if (self !== undefined) return self.leaderNode() === undefined
    return managers().every(({ node }) => pool.link(node)?.identity.role !== 'manager')
  }
}

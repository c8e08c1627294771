/**
 * A peer that reaches no manager it knows, or as a manager no leader, looks for them where its join string says, and where whoever was
 * demoted meanwhile says: all of them may have moved. The addresses are hints, and the string's token counts for nothing here: by its
 * certificate a member is who it is.
 */
import type { ManagerAddress } from '../../api/session.js'
import type { Clock } from '../../base/clock.js'
import type { SkeinError } from '../../base/errors.js'
import type { Manager } from '../../manager/index.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import { isRefusalOf } from '../client/ask-managers.js'
import { managersAsOf } from '../client/join-requests.js'
import type { Seeds } from '../client/seeds.js'

export interface SeedKeeperWorld {
  readonly node: string
  /** Undefined without a join string. */
  readonly seeds: Seeds | undefined
  readonly pool: LinkPool
  readonly clock: Clock
  /** Undefined on a worker. */
  manager(): Pick<Manager, 'leaderNode'> | undefined
  /** Managers as last heard of. */
  managers(): readonly ManagerAddress[]
  /** What a worker is to know of them from now on. */
  heard(managers: readonly ManagerAddress[]): void
  /** The cluster refuses this node for good. */
  refused(error: SkeinError): void
}

/** Long enough to reach a manager that is where it was. */
const firstLookMs = 3_000
const lookMs = 15_000
const dialMs = 3_000

export class SeedKeeper {
  readonly #world: SeedKeeperWorld
  #cancel: (() => void) | undefined
  /** Who answered at an address last: managers may be known by names, which lead to it. */
  readonly #met = new Map<string, string>()

  constructor(world: SeedKeeperWorld) {
    this.#world = world
  }

  start(): void {
    this.#schedule(firstLookMs)
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = undefined
  }

  #schedule(delayMs: number): void {
    this.#cancel = this.#world.clock.after(delayMs, () => {
      void this.#look().finally(() => {
        if (this.#cancel !== undefined) this.#schedule(lookMs)
      })
    })
  }

  /** Never rejects: who does not answer is dialled again next time. */
  async #look(): Promise<void> {
    const { node: self, seeds, pool, manager, managers, heard, refused } = this.#world
    if (!this.#isLost()) return
    const demoted = managers().flatMap(({ node }) => {
      const link = pool.link(node)
      return link === undefined || link.identity.role === 'manager' ? [] : [link]
    })
    const named = await Promise.all([seeds?.list() ?? [], ...demoted.map(managersAsOf)])
    for (const address of new Set(named.flat())) {
      if (this.#cancel === undefined || !this.#isLost()) return
      // Another link would take the place of the one there is, with all that goes on over it.
      const there = this.#met.get(address) ?? managers().find((known) => known.address === address)?.node
      if (there !== undefined && pool.link(there) !== undefined) continue
      try {
        const { identity } = await pool.dial(address, { deadlineMs: dialMs })
        this.#met.set(address, identity.node)
        // Raft needs the link and no more: the leader it helps to elect records where everybody is.
        if (identity.role !== 'manager' || manager() !== undefined) continue
        heard([...managers().filter(({ node }) => node !== identity.node), { node: identity.node, address }])
      } catch (error) {
        // Else nobody is there, or somebody else; the next address may answer.
        if (isRefusalOf(self, error)) refused(error)
      }
    }
  }

  /** One manager is enough for a worker; managers need so many of them that somebody can lead. */
  #isLost(): boolean {
    const { pool, manager, managers } = this.#world
    const self = manager()
    if (self !== undefined) return self.leaderNode() === undefined
    return managers().every(({ node }) => pool.link(node)?.identity.role !== 'manager')
  }
}

import { SkeinError } from '../../../base/errors.js'
import type { Random } from '../../../base/random.js'
import type { Link, LinkPool } from '../../../overlay/transport/index.js'
import { methodOf } from '../../../protocol/contract/authorize.js'
import { callEnvelope } from '../../../protocol/contract/envelope.js'
import type { ManagerAddress } from '../../../protocol/contract/peers/session.js'
import type { Status } from '../../../protocol/contract/status.js'

const dialMs = 2_000
/** A manager that does not report its status within this time is treated as having no leader. */
const answerMs = 2_000

/** An alternative manager. Its address is dialled if there is no link yet. */
export interface OtherManager {
  readonly address: string
  readonly link?: Link | undefined
}

/** The managers that a caller knows, and how to reach them. */
export interface ManagersInReach {
  /** Returns a link to any available manager. @throws {SkeinError} ERR_SKEIN_UNREACHABLE and the handshake's refusals */
  any(deadlineMs: number, signal: AbortSignal | undefined): Promise<Link>
  /** All known managers except, as far as can be determined, the peer of this link. */
  others(than: Link): readonly OtherManager[]
  /** Opens an additional link, which can be closed without affecting existing links. */
  dial(address: string): Promise<Link>
}

/** Chooses the manager for a caller's verbs. Switches only if the current manager knows no leader and another manager does. */
export class ManagerChoice {
  readonly #managers: ManagersInReach
  #chosen: Link | undefined
  #looking: Promise<boolean> | undefined
  /** Every link that was dialled and chosen, by address. Old links stay open because streams may still use them. */
  readonly #dialled = new Map<string, Link>()

  constructor(managers: ManagersInReach) {
    this.#managers = managers
  }

  /** @throws as `ManagersInReach.any` */
  async link(deadlineMs: number, signal: AbortSignal | undefined): Promise<Link> {
    return this.#chosen?.isUp === true ? this.#chosen : await this.#managers.any(deadlineMs, signal)
  }

  /** True if `link` now returns a better link than `than`. Concurrent callers share one search. Never rejects. */
  better(than: Link): Promise<boolean> {
    if (this.#chosen?.isUp === true && this.#chosen !== than) return Promise.resolve(true)
    this.#looking ??= this.#look(than).finally(() => {
      this.#looking = undefined
    })
    return this.#looking
  }

  /** Asks all other managers in parallel, so that unreachable managers cannot use up the time. */
  async #look(than: Link): Promise<boolean> {
    if (await knowsLeader(than)) return false
    let isFound = false
    const ask = async ({ address, link: linked = this.#dialled.get(address) }: OtherManager): Promise<Link> => {
      const isLinked = linked?.isUp === true
      const link = isLinked ? linked : await this.#managers.dial(address)
      const { node, role } = link.identity
      const isBetter = role === 'manager' && node !== than.identity.node && (await knowsLeader(link))
      if (isBetter && !isFound) {
        isFound = true
        if (!isLinked) this.#dialled.set(address, link)
        return link
      }
      if (!isLinked) link.close('another manager is asked')
      throw new SkeinError('ERR_SKEIN_NOT_LEADER', `${address} knows no leader, or another one was found`, { leader: undefined })
    }
    try {
      this.#chosen = await Promise.any(this.#managers.others(than).map(ask))
      return true
    } catch {
      // No manager is better, or this process has stopped its links.
      return false
    }
  }
}

/** True if this manager can get writes committed. A leader without a majority does not count, as it will soon step down. */
async function knowsLeader(link: Link): Promise<boolean> {
  const envelope = callEnvelope({}, { requestId: 'status', deadlineMs: answerMs }, 'direct')
  // The session channel overtakes ordinary calls. A large call that takes seconds to send must not make this probe fail.
  const o = { deadlineMs: answerMs, channel: 'session' } as const
  try {
    const { leader, node, quorum } = (await link.call(methodOf('status'), envelope, o)) as Status
    return typeof leader === 'string' && (leader !== node || quorum.reachable > quorum.voters / 2)
  } catch {
    return false
  }
}

export interface PeerManagers {
  /** This peer's node id, once it has one. */
  self(): string
  readonly random: Random
  /** @throws {SkeinError} ERR_SKEIN_STOPPED */
  pool(): Pick<LinkPool, 'link' | 'dial'>
  /** The last known managers. */
  managers(): readonly ManagerAddress[]
}

/** The managers that a peer can reach. Existing links are preferred to dialling. */
export function managersOf({ self, random, pool, managers }: PeerManagers): ManagersInReach {
  const others = (): readonly ManagerAddress[] => managers().filter(({ node }) => node !== self())
  return {
    async any(deadlineMs, signal) {
      for (const { node } of managers()) {
        const link = pool().link(node)
        if (link?.identity.role === 'manager') return link
      }
      const target = others()[Math.floor(random() * others().length)]
      if (target === undefined)
        throw new SkeinError('ERR_SKEIN_UNREACHABLE', 'no manager is known to this worker', { address: 'none' })
      return await pool().dial(target.address, { deadlineMs: Math.min(deadlineMs, dialMs), ...(signal && { signal }) })
    },
    others: (than) =>
      others()
        .filter(({ node }) => node !== than.identity.node)
        .map(({ node, address }) => ({ address, link: pool().link(node) })),
    dial: (address) => pool().dial(address, { deadlineMs: dialMs, purpose: 'bulk' }),
  }
}

import type { ControlEnvelope } from '../../api/link-caller.js'
import type { ManagerAddress } from '../../api/session.js'
import type { Status } from '../../api/types.js'
import { SkeinError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import type { Link, LinkPool } from '../../overlay/transport/index.js'

const dialMs = 2_000
/** A manager that says nothing of itself within this serves no better than one without a leader. */
const answerMs = 2_000

/** A manager that may be asked instead: over the link there is, else over one that is dialled. */
export interface OtherManager {
  readonly address: string
  readonly link?: Link | undefined
}

/** Which managers there are for a caller, and its ways to them. */
export interface ManagersInReach {
  /** A link to whichever is at hand. @throws {SkeinError} ERR_SKEIN_UNREACHABLE and the handshake's refusals */
  any(deadlineMs: number, signal: AbortSignal | undefined): Promise<Link>
  /** All but the one at the other end of this link, as far as that can be told. */
  others(than: Link): readonly OtherManager[]
  /** A new link, beside any there is: it may be closed again. */
  dial(address: string): Promise<Link>
}

/** The manager a caller's verbs go to: any, until that one turns out to know no leader while another one does. */
export class ManagerChoice {
  readonly #managers: ManagersInReach
  #chosen: Link | undefined
  #looking: Promise<boolean> | undefined
  /** Every link that was dialled and chosen, by address. Not closed with the next choice: streams may run over it. */
  readonly #dialled = new Map<string, Link>()

  constructor(managers: ManagersInReach) {
    this.#managers = managers
  }

  /** @throws as `ManagersInReach.any` */
  async link(deadlineMs: number, signal: AbortSignal | undefined): Promise<Link> {
    return this.#chosen?.isUp === true ? this.#chosen : await this.#managers.any(deadlineMs, signal)
  }

  /** True when `link` gives a better one than this from now on. Never rejects; callers that come together share one look. */
  better(than: Link): Promise<boolean> {
    if (this.#chosen?.isUp === true && this.#chosen !== than) return Promise.resolve(true)
    this.#looking ??= this.#look(than).finally(() => {
      this.#looking = undefined
    })
    return this.#looking
  }

  /** All at once: those that are cut off or down would use up the time of the one that is not. */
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
      // Nobody is better, or this process has no links any more.
      return false
    }
  }
}

/** Whether writes can get through from there. A leader that hears no majority is none for long. */
async function knowsLeader(link: Link): Promise<boolean> {
  const envelope: ControlEnvelope = { params: {}, requestId: 'status', deadlineMs: answerMs, forwarded: false }
  // Ahead of calls: one that takes seconds to go over the line is no sign of a manager without a leader.
  const o = { deadlineMs: answerMs, channel: 'session' } as const
  try {
    const { leader, node, quorum } = (await link.call('control.status', envelope, o)) as Status
    return typeof leader === 'string' && (leader !== node || quorum.reachable > quorum.voters / 2)
  } catch {
    return false
  }
}

export interface PeerManagers {
  /** Its own id, as soon as it has one. */
  self(): string
  readonly random: Random
  /** @throws {SkeinError} ERR_SKEIN_STOPPED */
  pool(): Pick<LinkPool, 'link' | 'dial'>
  /** As last heard of. */
  managers(): readonly ManagerAddress[]
}

/** What a peer reaches: managers it is linked to first, the others by their addresses. */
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

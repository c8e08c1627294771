import { SkeinError } from '../../../base/errors.js'
import type { Random } from '../../../base/random.js'
import type { Link, LinkPool } from '../../../overlay/transport/index.js'
import type { ManagerAddress } from '../../../protocol/contract/peers/session.js'
import type { LeaderShortcut } from './leader-shortcut.js'
import type { LinkSwitch } from './link-caller.js'
import { knowsLeader } from './manager-status.js'

const dialMs = 2_000
/** A client with a lease keeps this many further links, and replaces lost ones at every `everyRenewals`th renewal. */
const spares = { count: 2, everyRenewals: 10 }

/** An alternative manager. Its address is dialled if there is no link yet. */
export interface OtherManager {
  readonly address: string
  readonly link?: Link | undefined
}

/** The managers that a caller knows, and how to reach them. */
export interface ReachableManagers {
  /** Returns a link to any available manager. @throws {SkeinError} ERR_SKEIN_UNREACHABLE and the handshake's rejections */
  any(deadlineMs: number, signal: AbortSignal | undefined): Promise<Link>
  /** All known managers except, as far as can be determined, the peer of this link. */
  others(than: Link): readonly OtherManager[]
  /** Opens an additional link, which can be closed without affecting existing links. */
  dial(address: string): Promise<Link>
  /** The addresses at which a client may open spare links. A peer has its own links to the managers. */
  candidates?(than: Link): Promise<readonly string[]>
}

/**
 * Chooses which manager's link (connection) carries a caller's requests. It switches if the current manager knows no leader and
 * another manager does, or if `LeaderShortcut` finds a direct link to the leader faster. A switch for speed only ever goes to the
 * leader, so the choice cannot oscillate.
 */
export class ManagerSelector {
  readonly #managers: ReachableManagers
  readonly #shortcut: LeaderShortcut | undefined
  #chosen: Link | undefined
  /** The link of the latest renewal. */
  #renewing: Link | undefined
  #renewals = 0
  #searching: Promise<boolean> | undefined
  /** Every link that was dialled and chosen, by address. Old links stay open because streams may still use them. */
  readonly #dialled = new Map<string, Link>()
  /**
   * Detours: links to followers that were replaced only because the leader is faster. Each maps to its health check, if one is
   * running.
   */
  readonly #detours = new WeakMap<Link, Promise<boolean> | undefined>()
  readonly #observers = new Set<(move: LinkSwitch) => void>()

  constructor(managers: ReachableManagers, shortcut?: LeaderShortcut) {
    this.#managers = managers
    this.#shortcut = shortcut
  }

  /** The link of the latest switch, while it is up. */
  get chosen(): Link | undefined {
    return this.#chosen?.isUp === true ? this.#chosen : undefined
  }

  /** @throws as `ReachableManagers.any` */
  async link(deadlineMs: number, signal: AbortSignal | undefined): Promise<Link> {
    if (this.#renewing?.isUp === false && this.chosen === undefined) {
      this.#renewing = undefined
      this.#chosen = [...this.#dialled.values()].find(({ isUp }) => isUp)
      if (this.#chosen !== undefined) this.#detours.delete(this.#chosen)
    }
    return this.chosen ?? (await this.#managers.any(deadlineMs, signal))
  }

  /** True if `link` now returns a better link than `than`. Concurrent callers share one search. Never rejects. */
  better(than: Link): Promise<boolean> {
    if ((this.chosen ?? than) !== than) return this.#detours.has(than) ? this.#hasFailed(than) : Promise.resolve(true)
    this.#searching ??= this.#findBetter(than).finally(() => {
      this.#searching = undefined
    })
    return this.#searching
  }

  onMove(observer: (move: LinkSwitch) => void): () => void {
    this.#observers.add(observer)
    return () => this.#observers.delete(observer)
  }

  onResponse(link: Link, tookMs: number): void {
    if ((this.chosen ?? link) === link && this.#shortcut?.isDueAfter(tookMs))
      void this.#switchToLeaderIfFaster(link, this.#shortcut)
  }

  /**
   * When a manager dies, the others cannot complete the handshakes of all its clients before their leases run out. So a client
   * that holds a lease connects to them in advance.
   */
  onRenewal(link: Link): void {
    this.#renewing = link
    if (this.#renewals++ % spares.everyRenewals === 0) void this.#dialSpares(link)
  }

  async #dialSpares(current: Link): Promise<void> {
    const open = () => [current, ...this.#dialled.values()].filter(({ isUp }) => isUp)
    for (const address of (await this.#managers.candidates?.(current).catch(() => [])) ?? []) {
      if (new Set(open()).size > spares.count) return
      if (open().some(({ dialledAt }) => dialledAt === address)) continue
      const link = await this.#managers.dial(address).catch(() => undefined)
      if (link === undefined) continue
      const { role, node } = link.identity
      if (role === 'manager' && !open().some(({ identity }) => identity.node === node)) this.#remember(link)
      else link.close('not in use')
    }
  }

  async #switchToLeaderIfFaster(from: Link, shortcut: LeaderShortcut): Promise<void> {
    const direct = await shortcut.find(from, [...this.#dialled.values()])
    if (direct === undefined) return
    for (const link of [from, direct]) this.#remember(link)
    if ((this.chosen ?? from) !== from) return // a failure has decided meanwhile
    this.#detours.set(from, undefined)
    this.#choose(direct, { from, reason: 'speed' })
  }

  /**
   * Records a link for reuse. A load-balanced address may lead to several managers, so if the address already has a live link,
   * the new one is stored under its node id.
   */
  #remember(link: Link): void {
    if ([...this.#dialled.values()].includes(link)) return
    const { dialledAt = '', identity } = link
    this.#dialled.set(this.#dialled.get(dialledAt)?.isUp ? identity.node : dialledAt, link)
  }

  #choose(link: Link, move: LinkSwitch): void {
    this.#chosen = link
    this.#detours.delete(link)
    this.#announce(move)
  }

  #announce(move: LinkSwitch): void {
    for (const observer of [...this.#observers]) observer(move)
  }

  /**
   * Checks whether a detour's manager has failed. Unless it has, calls in flight finish there, because not every call can be sent
   * again.
   */
  #hasFailed(detour: Link): Promise<boolean> {
    const check = async (): Promise<boolean> => {
      const isHealthy = await knowsLeader(detour)
      if (!this.#detours.has(detour)) return false // it was chosen again
      this.#detours.set(detour, undefined)
      if (isHealthy || this.chosen === undefined) return false
      this.#announce({ from: detour, reason: 'failure' })
      return true
    }
    const checking = this.#detours.get(detour) ?? check()
    this.#detours.set(detour, checking)
    return checking
  }

  /** Asks all other managers in parallel, so that unreachable managers cannot use up the time. */
  async #findBetter(than: Link): Promise<boolean> {
    if (await knowsLeader(than)) return false
    let isFound = false
    const probeManager = async ({ address, link: linked = this.#dialled.get(address) }: OtherManager): Promise<Link> => {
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
      this.#choose(await Promise.any(this.#managers.others(than).map(probeManager)), { from: than, reason: 'failure' })
      return true
    } catch {
      // No manager is better, or this process has stopped its links.
      return false
    }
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
export function managersOf({ self, random, pool, managers }: PeerManagers): ReachableManagers {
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

/**
 * Admission control for links, the authenticated connections between peers. An operator is a client with administrative rights,
 * and a newcomer is a joining peer or client that has no certificate yet.
 */
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { type Identity, type LinkRole, mustRenew } from '../../protocol/security/index.js'
import { DuplicateIds, yieldsTo } from './duplicate-ids.js'
import type { Link } from './link.js'
import { LinkQuotas } from './link-quotas.js'
import { NodeIdConflicts } from './node-id-conflicts.js'

export interface AdmissionDeps {
  readonly clock: Clock
  readonly linksMax: number
  /** How many links are up. */
  count(): number
  /** The link to this node, if it is up. */
  link(node: string): Link | undefined
}

/**
 * Roles exempt from `linksMax`. Managers are few and essential. An operator must get in to evict a peer that took all places, and
 * may first need a newcomer link to get a certificate. Operators and newcomers have their own limits.
 */
const exemptRoles: ReadonlySet<LinkRole> = new Set(['manager', 'operator', 'newcomer'])

/** Decides whether an authenticated peer gets a link. There must be capacity, and no other process may hold its node id. */
export class LinkAdmission {
  /** Records the node ids that two processes have claimed. */
  readonly rivals = new NodeIdConflicts()
  readonly #deps: AdmissionDeps
  readonly #quotas: LinkQuotas
  readonly #duplicates = new DuplicateIds()

  constructor(deps: AdmissionDeps) {
    this.#deps = deps
    this.#quotas = new LinkQuotas(deps.linksMax)
  }

  /** Counts a link against the limits until it ends. */
  take(link: Link): void {
    this.#quotas.take(link)
  }

  /**
   * Returns the error with which to refuse the link, or undefined to admit it.
   * @param process The random id that the remote process chose at its start.
   */
  rejection(identity: Identity, process: string, remote: string): SkeinError | undefined {
    return (
      this.#rejectIfFull(identity) ??
      this.#quotas.rejection(identity) ??
      this.#rejectLesserRole(identity) ??
      this.#rejectDuplicateId(identity, process, remote)
    )
  }

  #rejectIfFull({ role }: Identity): SkeinError | undefined {
    const { linksMax, count } = this.#deps
    if (exemptRoles.has(role) || count() < linksMax) return undefined
    return new SkeinError('ERR_SKEIN_BUSY', `this peer holds ${linksMax} connections already`, { limit: 'links' })
  }

  /**
   * A worker certificate, whether from a demotion or stolen earlier, must not displace the same node's manager link. A link that
   * only renews a certificate displaces nothing.
   */
  #rejectLesserRole(identity: Identity): SkeinError | undefined {
    const { node, role } = identity
    if (role === 'manager' || mustRenew(identity) || this.#deps.link(node)?.identity.role !== 'manager') return undefined
    return new SkeinError('ERR_SKEIN_FORBIDDEN', `node ${node} is linked as manager and cannot be a ${role} too`, {
      role,
      verb: 'link',
    })
  }

  #rejectDuplicateId({ node, role }: Identity, process: string, remote: string): SkeinError | undefined {
    const before = this.#deps.link(node)
    // A link made with a key from before the promotion must not lock the manager out.
    if (role === 'manager' && before?.identity.role !== 'manager') return undefined
    // `instance` is the random id of the process at the other end of the existing link.
    if (before === undefined || before.instance === process) return undefined
    // If only the linked worker was started under a name other than its node's, it is probably a clone, and gives way.
    if (before.identity.role === 'worker' && role === 'worker' && yieldsTo(before.instance, process)) return undefined
    const nowMs = this.#deps.clock.now()
    this.rivals.claimed(node, remote, before, nowMs)
    // Probe the old link. The new process is refused until that probe has timed out.
    return this.#duplicates.check(node, process, before, nowMs)
  }
}

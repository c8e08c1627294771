/**
 * Runs the real RPC client (`LinkCaller`), with its retries and its choice of a manager, over the links of the simulated cluster.
 */

import { SkeinError } from '../../../../lib/base/errors.js'
import { makeId } from '../../../../lib/base/ids.js'
import { pick, type Random } from '../../../../lib/base/random.js'
import { releaseLevel } from '../../../../lib/base/version.js'
import { LinkCaller } from '../../../../lib/control/client/connection/link-caller.js'
import { ManagerSelector } from '../../../../lib/control/client/connection/manager-selector.js'
import { ControlServer } from '../../../../lib/control/manager/api/control-server.js'
import type { Link as RealLink } from '../../../../lib/overlay/transport/index.js'
import type { ControlCaller, StreamMethod, UnaryMethod } from '../../../../lib/protocol/contract/control.js'
import type { ControlEnvelope } from '../../../../lib/protocol/contract/envelope.js'
import type { CallOptions, Link } from './link.js'
import type { Peer } from './peer.js'
import type { PeerLinks } from './peer-links.js'

/**
 * A request as the client sends it. `deploy` identifies the deploy that makes the call, and may be sent as `deploy?`, which a
 * manager may ignore.
 */
type SentEnvelope = ControlEnvelope & { readonly 'deploy?'?: ControlEnvelope['deploy'] }

/**
 * `own` has this process's simulated links (connections) to the managers. Calls go to a random manager, and stay with it while
 * its link is up, unless `ManagerSelector` finds a better one among the `others`.
 */
export function callerOver(own: PeerLinks, random: Random, stopping: AbortSignal): ControlCaller {
  const known = new WeakMap<Link<Peer>, RealLink>()
  const links = (): readonly RealLink[] =>
    own.peers().map(([node, link]) => known.get(link) ?? (known.set(link, adapt(node, link)).get(link) as RealLink))
  let used: RealLink | undefined
  const any = async (): Promise<RealLink> => {
    if (!used?.isUp) used = pick(random, links())
    if (used === undefined) throw new SkeinError('ERR_SKEIN_UNREACHABLE', 'no manager answers', { address: 'none' })
    return used
  }
  const others = (than: RealLink) => links().flatMap((link) => (link === than ? [] : { address: link.identity.node, link }))
  const caller = new LinkCaller({ clock: own.clock, random, stopping, choice: new ManagerSelector({ any, others, dial: any }) })
  const ids = new Map<string, string>()
  const seeded = (id: string): string => ids.get(id) ?? (ids.set(id, makeId(random)).get(id) as string)
  return {
    // The ids of services derive from request ids, so those must come from the seed.
    call: (method, params, head) => caller.call(method, params, { ...head, requestId: seeded(head.requestId) }),
    stream: (method, params, signal) => caller.stream(method, params, signal),
  }
}

/**
 * The leader makes its own request ids for the steps of a release (the calls with `amend`), and the ids of services derive from
 * them. Replaces them with a count, so that a seed always gives the same run.
 */
export function numberStepRequests(control: ControlServer, prefix: string): void {
  const ids = new Map<string, string>()
  control.carryOut = ((method, params, head) => {
    if (head.amend && !ids.has(head.requestId)) ids.set(head.requestId, `${prefix}/${ids.size}`)
    const requestId = ids.get(head.requestId) ?? head.requestId
    return ControlServer.prototype.carryOut.call(control, method, params, { ...head, requestId })
  }) as ControlServer['carryOut']
}

/**
 * Wraps a simulated link as a real one. A simulated link carries a function, which runs on the peer at the other end and here
 * calls its control API directly.
 */
function adapt(node: string, link: Link<Peer>): RealLink {
  const withoutPrefix = (method: string): string => method.replace('control.', '')
  const adapted = {
    identity: { node, role: 'manager' },
    version: releaseLevel,
    get isUp() {
      return link.isUp
    },
    call: (
      method: string,
      { params, requestId, deadlineMs, namespace, 'deploy?': ignorable, deploy = ignorable }: SentEnvelope,
      o: CallOptions,
    ) =>
      link.call(
        ({ manager }) =>
          manager.control.call(withoutPrefix(method) as UnaryMethod, params as never, {
            requestId,
            deadlineMs,
            namespace,
            deploy,
          }),
        o,
      ),
    stream: (method: string, { params }: ControlEnvelope, { signal }: CallOptions) =>
      link.stream(
        ({ manager }, over) => manager.control.streamWhileLed(withoutPrefix(method) as StreamMethod, params as never, over),
        signal,
      ),
    close: () => undefined,
  }
  return adapted as unknown as RealLink
}

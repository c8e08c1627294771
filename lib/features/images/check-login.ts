/** Checks a login with its registry before the login is stored. */

import type { NodeEngines } from '../../control/manager/engines/engines.js'
import type { Credentials } from '../../model/data/image.js'
import { isInsecure } from './pin-image.js'

/** For each of the two attempts. */
const checkMs = 6_000
const shareOfDeadline = 0.4

/** Resolves with undefined if the registry accepts the login. Never rejects. */
export async function checkLogin(
  engines: NodeEngines,
  registry: string,
  credentials: Credentials,
  deadlineMs: number,
): Promise<{ readonly type: string; readonly why: string } | undefined> {
  const withinMs = Math.min(checkMs, deadlineMs * shareOfDeadline)
  const client = await import('./index.js')
  const rejection = await engines.within(withinMs, async (signal) =>
    client.checkLogin(registry, { credentials, signal, isInsecure: await isInsecure(engines, registry) }),
  )
  if (rejection?.type !== 'unreachable') return rejection
  // An engine may know the registry's authority, or a proxy. A worker gets the password only if the registry is there but not trusted.
  const node = engines.nodes().find(({ role }) => role === 'manager' || rejection.isUntrusted)
  if (node === undefined) return rejection
  // A node that cannot be asked adds nothing to the leader's own reason.
  const second = await engines.call(node.id, 'checkLogin', { registry, credentials }, withinMs).catch(() => rejection)
  return second?.type === 'unreachable' ? rejection : (second ?? undefined)
}

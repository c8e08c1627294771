/**
 * Verifies registry credentials on the leader before they are stored. If the leader cannot reach the registry itself, it asks a
 * node's Docker engine to try.
 */

import type { NodeEngines } from '../../control/manager/engines/engines.js'
import type { Credentials } from '../../model/data/image.js'
import { isInsecure } from './pin-image.js'

/** The timeout of each of the two attempts. */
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
  // An engine may have the registry's CA certificate, or a proxy. A worker receives the password only if the registry is
  // reachable but its certificate is not trusted.
  const node = engines.nodes().find(({ role }) => role === 'manager' || rejection.isUntrusted)
  if (node === undefined) return rejection
  // If the node cannot be asked, the leader's own error is reported.
  const second = await engines.call(node.id, 'checkLogin', { registry, credentials }, withinMs).catch(() => rejection)
  return second?.type === 'unreachable' ? rejection : (second ?? undefined)
}

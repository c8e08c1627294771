/**
 * Renews a node's certificate when it has expired, or when the cluster has since recorded a newer key for the node. The node
 * authenticates with a join token and its own key instead.
 */

import type { Clock } from '../../base/clock.js'
import { isSkeinError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import { clientPool } from '../../control/client/connection/client-pool.js'
import { joinCluster } from '../../control/client/connection/join-requests.js'
import type { Transport } from '../../overlay/transport/index.js'
import type { RenewResponse } from '../../protocol/contract/peers/join.js'
import { Credentials, type JoinToken, type KeyPair, trustOfToken } from '../../protocol/security/index.js'
import type { StoredIdentity } from '../directory/state-dir.js'

export interface ExpiredWorker {
  readonly self: Pick<StoredIdentity, 'node' | 'name' | 'address'>
  readonly keys: KeyPair
  readonly certificate: Uint8Array | undefined
  readonly token: JoinToken
  readonly addresses: readonly string[]
  readonly transport: Transport | undefined
  readonly clock: Clock
  readonly random: Random
  readonly signal: AbortSignal
  /** Called when a superseded key was accepted. A snapshot of the node's disk has that key too, so it must not stay in use. */
  replaceKey(): void
}

/** @throws {SkeinError} as `joinCluster`, and ERR_SKEIN_NOT_FOUND if the cluster has no record of the node */
export async function renewWithToken({
  self,
  keys,
  certificate,
  token,
  transport,
  replaceKey,
  ...callOptions
}: ExpiredWorker): Promise<RenewResponse> {
  const { clock, random } = callOptions
  const { role, root, secret } = token
  const { node: id, name, address } = self
  const credentials = new Credentials({ own: undefined, trust: trustOfToken(token) }, () => clock.wallMs())
  const pool = clientPool(credentials, { clock, random, transport })
  const request = { id, role, secret, name, address, availability: 'active', labels: {}, isReturning: true } as const
  const sendRequest = async (more: object): Promise<RenewResponse> => ({
    ...(await joinCluster({ ...callOptions, pool, keys, root, request: { ...request, ...more } })),
    was: 'newcomer',
  })
  try {
    return await sendRequest({})
  } catch (rejection) {
    if (!isSkeinError(rejection, 'ERR_SKEIN_ALREADY_EXISTS')) throw rejection
    // The key is not on record, so the certificate must prove that it was.
    const response = await sendRequest({ certificate })
    replaceKey()
    return response
  } finally {
    await pool.stop()
  }
}

/** True if asking again with the same token and key cannot help. */
export function isFinalRejection(error: unknown): boolean {
  const codes = ['ERR_SKEIN_REMOVED', 'ERR_SKEIN_NOT_FOUND', 'ERR_SKEIN_ALREADY_EXISTS', 'ERR_SKEIN_BAD_JOIN_SECRET'] as const
  return codes.some((code) => isSkeinError(error, code))
}

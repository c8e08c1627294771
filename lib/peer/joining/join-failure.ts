/** Explains why a new peer finds no cluster at the addresses of its join string. Pure. */
import { isLoopbackAddress } from '../../base/host-port.js'
import { expiryOf, type ParsedJoinString } from '../../protocol/security/index.js'

/** What to add to the failure of a join that no manager has responded to. Undefined if there is nothing to add. */
export function noClusterAdvice({ token, addresses }: ParsedJoinString, nowMs: number): string | undefined {
  if (token.seed === undefined)
    return addresses.every(isLoopbackAddress)
      ? 'This join string has only loopback addresses. If its cluster runs on another host, set listen there, for example to 0.0.0.0:7470, and invite again'
      : undefined
  const expiryMs = expiryOf(token.seed)
  if (nowMs < expiryMs) return undefined
  return `No cluster was found, and this bootstrap token expired at ${new Date(expiryMs).toISOString()}, so it can only join. If the cluster still runs, check the network and the join addresses. To create a new, empty cluster, get a new token: skein token new`
}

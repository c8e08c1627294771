/**
 * Decides whether a manager accepts a connection (link) from an authenticated peer. The role comes from the peer's certificate,
 * and is `returning` if a retired root CA signed it. A client has '' as its node id. Pure.
 */
import { SkeinError } from '../../../base/errors.js'
import { isNodeRejected } from '../../../model/cluster.js'
import { oldManagerRejection } from '../../../model/level.js'
import { type Identity, outdatedClient } from '../../../protocol/security/index.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { supersededAdvice } from './superseded-key.js'

/** Returns the reason to refuse the link, if there is one. */
export function admitLink(view: StoreView, { node, role, key }: Identity, version: number): SkeinError | undefined {
  if (role === 'manager') {
    const tooOld = oldManagerRejection(view.cluster, version)
    if (tooOld !== undefined) return tooOld
  }
  if (view.cluster?.forgottenNodes?.includes(node)) {
    const message = `node ${node} was away for over a day, and the cluster has forgotten it; start it with a join string, and it joins as a new node`
    return new SkeinError('ERR_SKEIN_REMOVED', message, { node, forgotten: true })
  }
  if (view.cluster !== undefined && isNodeRejected(view.cluster, node)) {
    const message = `node ${node} was removed from this cluster; join again with an empty directory`
    return new SkeinError('ERR_SKEIN_REMOVED', message, { node })
  }
  if (role === 'worker' && view.node(node)?.role === 'manager' && !isOnRecord(view, node, key)) {
    const message = `certificate (wrong-role): node ${node} is a manager, and this key is from before; start it again to show its own`
    return new SkeinError('ERR_SKEIN_BAD_CERTIFICATE', message, { reason: 'wrong-role' })
  }
  // A retired root's key may be compromised. Accept its certificates only for keys in the node's record.
  if (role !== 'returning' || isOnRecord(view, node, key)) return undefined
  if (node === '') return outdatedClient()
  const message = `certificate (retired-root): its root is retired; its key is not on record; ${supersededAdvice(view.node(node))}`
  return new SkeinError('ERR_SKEIN_BAD_CERTIFICATE', message, { reason: 'retired-root' })
}

/** True if this is the key of the node's latest certificate, or the key that requested that certificate. */
export function isOnRecord(view: StoreView, node: string, key: string): boolean {
  const { certificate } = view.node(node) ?? {}
  return certificate !== undefined && (certificate.key === key || certificate.before === key)
}

/**
 * Decides whether a node may return with a key that its record does not have. That happens when the node, or the only manager,
 * is restored from a VM snapshot. The key may as well come from a stolen copy, together with the join string of that time, so an
 * admin has to vouch for it by rotating the join token. Pure.
 */
import { SkeinError } from '../../../base/errors.js'
import type { ClusterRecord } from '../../../model/cluster.js'
import type { Node, NodeRole } from '../../../model/nodes/node.js'
import type { JoinRequest } from '../../../protocol/contract/peers/join.js'
import { certificateLifetimes, fingerprint, identifyPeer, readCertificate, trustOf } from '../../../protocol/security/index.js'

const freshForMs = 3_600_000

/** The caller has checked the token's secret, and the proof of the key. @throws {SkeinError} ERR_SKEIN_ALREADY_EXISTS */
export function checkSupersededKey(cluster: ClusterRecord, node: Node, request: JoinRequest, nowMs: number): void {
  if (isFresh(cluster, node, request.role, nowMs) && wasCertified(cluster, request)) return
  const message = `node id ${node.id} belongs to another key; ${supersededAdvice(node)}`
  throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'node', name: node.id })
}

export function supersededAdvice(node: Node | undefined): string {
  return `after restoring a VM snapshot, run \`skein token rotate ${roleOf(node)}\` and restart this peer with the new join string within an hour (on an installed server: \`systemctl stop skein\`, then \`skein server install --join-stdin\`); otherwise join again with an empty directory`
}

function roleOf(node: Node | undefined): NodeRole {
  return node?.role === 'manager' || node?.becoming === 'manager' ? 'manager' : 'worker'
}

/** The token must be newer than the node's last certificate, so one rotation lets each node return only once. */
function isFresh(cluster: ClusterRecord, node: Node, token: NodeRole, nowMs: number): boolean {
  const rotatedAtMs = token === 'manager' ? cluster.managerTokenAtMs : cluster.workerTokenAtMs
  if (rotatedAtMs === undefined || node.certificate === undefined) return false
  if (token === 'worker' && roleOf(node) === 'manager') return false
  // A certificate's times are rounded down to seconds.
  const certifiedByMs = node.certificate.notAfterMs - certificateLifetimes.nodeMs + 1_000
  return rotatedAtMs >= certifiedByMs && Math.abs(nowMs - rotatedAtMs) <= freshForMs
}

/** True if this cluster has once certified the key for this node. The certificate may have expired. */
function wasCertified(cluster: ClusterRecord, { id, publicKey, certificate }: JoinRequest): boolean {
  if (certificate === undefined) return false
  try {
    const { notBeforeMs } = readCertificate(certificate)
    const { node, key } = identifyPeer(trustOf(cluster.id, cluster.access), { certificate, chain: [] }, 'dialler', notBeforeMs)
    return node === id && key === fingerprint(publicKey)
  } catch {
    return false // malformed, or from another root
  }
}

/**
 * Plans the next step in rotating the cluster's root CA, from the access record (which lists the roots) and the nodes'
 * certificates. Pure.
 *
 * The old root cross-signs the new root, which can therefore issue at once. Both roots are trusted until every live node has
 * renewed. Then the old root is retired. A node that was offline can use its old certificate only to renew, and only with the key
 * on record.
 */
import type { Access, NodeCertificate } from '../../model/nodes/access.js'
import type { NodeState } from '../../model/nodes/node.js'
import { issuingRoot } from './authority.js'
import { digestOf } from './certificate.js'

/** A node as the rotation sees it. */
export interface RotatingNode {
  readonly id: string
  readonly state: NodeState
  readonly certificate?: NodeCertificate | undefined
}

export type RotationStep =
  | { readonly type: 'idle' }
  /** These nodes are up and have not renewed yet. */
  | { readonly type: 'waiting'; readonly nodes: readonly string[] }
  /** No live node needs the old root any more. */
  | { readonly type: 'retire' }

/** What a rotation needs next. A node that is `unknown` (to a new leader) is waited for; one that is down is not. */
export function rotationStep(access: Access, nodes: Iterable<RotatingNode>): RotationStep {
  if (access.roots.filter(({ state }) => state === 'trusted').length <= 1) return { type: 'idle' }
  const present = digestOf(issuingRoot(access).certificate)
  const waiting = [...nodes].filter(({ state, certificate }) => state !== 'down' && certificate?.root !== present)
  return waiting.length === 0 ? { type: 'retire' } : { type: 'waiting', nodes: waiting.map(({ id }) => id) }
}

/**
 * The public types and RPC declarations for showing and rotating the cluster's join tokens and root certificates: `invite`,
 * `cluster.tokens` and `cluster.ca`. `define.ts` explains the fields of a declaration.
 */

import * as v from 'valibot'
import type { NodeRole } from '../../model/nodes/node.js'
import type { Call, WarningCall } from './call.js'
import { defineMethod, returns } from './define.js'
import type { RouteCertificate } from './routes.js'
import { nodeRole } from './schemas.js'

/** The cluster's root certificates. */
export interface CertificateAuthority {
  /** Set if the response came from a manager without quorum. */
  readonly stale?: boolean
  /** Newest first. The newest root issues new certificates. */
  readonly roots: readonly {
    /** SHA-256 of the certificate, in hex: what join tokens pin. */
    readonly digest: string
    /** Certificates issued by a `retired` root are accepted only for renewal. */
    readonly state: 'trusted' | 'retired'
    /** When the root expires. */
    readonly notAfter: Date
    /** As PEM, only with the option `certificates`. */
    readonly certificate?: string
  }[]
  /** During a rotation, the live nodes that still use a certificate from the old root. */
  readonly waitingFor: readonly string[]
  /** The certificates of HTTP routes. Absent if no route has `tls`. */
  readonly routes?: readonly RouteCertificate[]
}

/** `cluster.tokens`: replaces the secrets with which nodes join. */
export interface Tokens {
  /** Replaces this role's join token and returns the new join string. Existing members are not affected, which the call warns of for managers. */
  rotate(role: NodeRole, o?: WarningCall): Promise<string>
}

/** `cluster.ca`: shows and replaces the root that signs the certificates of nodes. */
export interface Authority {
  /** Lists the root certificates, the state of a rotation, and the certificates of routes. */
  show(o?: Call & { readonly certificates?: boolean | undefined }): Promise<CertificateAuthority>
  /**
   * Creates a new root certificate. Nodes renew automatically, and the old root is retired once all live nodes have renewed. The
   * manager join string (or bootstrap token) and all operator clients, including this client, lose access at once. Get the new
   * string on a manager, with `peer.invite('manager')` or `skein invite manager`.
   * @throws ERR_SKEIN_PRECONDITION while a rotation is under way
   */
  rotate(o?: Call): Promise<CertificateAuthority>
}

/** @internal */
export const authorityMethods = {
  invite: defineMethod({
    params: v.strictObject({ role: nodeRole }),
    result: returns<string>(),
    target: ['role'],
    access: 'operators',
    keyRole: 'clusterAdmin',
    audit: 'always',
    token: 'shown',
  }),
  /** Returns the new join string. Existing members are not affected. */
  'tokens.rotate': defineMethod({
    params: v.strictObject({ role: nodeRole }),
    result: returns<string>(),
    target: ['role'],
    access: 'operators',
    keyRole: 'clusterAdmin',
    audit: 'always',
    token: 'replaced',
  }),
  'ca.show': defineMethod({
    params: v.strictObject({ certificates: v.exactOptional(v.literal(true)) }),
    result: returns<CertificateAuthority>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'clusterAdmin',
  }),
  'ca.rotate': defineMethod({
    result: returns<CertificateAuthority>(),
    target: [],
    access: 'operators',
    keyRole: 'clusterAdmin',
    audit: 'always',
  }),
}

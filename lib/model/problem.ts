/** The replicated records for problems, which are skein's built-in alerts, and for the webhook that receives them. */

import type { InNamespace } from './tenants/namespace.js'
import { allNamespaces } from './tenants/namespace.js'

export const webhookId = 'webhook'

export interface WebhookRecord {
  /** Always `webhookId`. */
  readonly id: string
  /** Changes with the URL. A new receiver gets all present problems. */
  readonly receiver: string
  /** The URL and the secret, as encrypted JSON. */
  readonly sealed: Uint8Array
  readonly updatedAtMs: number
}

/** An alert that was sent to the webhook, which must still be notified when it resolves. */
export interface SentAlert extends InNamespace {
  /** The problem's id. */
  readonly id: string
  readonly kind: string
  readonly severity: string
  readonly title: string
  readonly sinceMs: number
}

/** What the last check of a node's host found. A host without findings has no record. */
export interface HostCheckRecord {
  readonly node: string
  readonly findings: readonly { readonly check: string; readonly text: string; readonly remedy: string }[]
  /** When a check first found something. */
  readonly sinceMs: number
  readonly checkedAtMs: number
}

/**
 * Describes the problems that a restricted list omits.
 * @param limitedTo The namespace to which the list is limited, or `allNamespaces`.
 */
export function describeScope(limitedTo: string): string {
  return `problems of nodes and of the cluster itself${limitedTo === allNamespaces ? '' : `, and of namespaces other than ${limitedTo}`}`
}

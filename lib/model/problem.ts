/** The replicated records behind the list of problems and its webhook. They need level 5. */

import type { InNamespace } from './tenants/namespace.js'
import { allNamespaces } from './tenants/namespace.js'

export const webhookId = 'webhook'

export interface WebhookRecord {
  /** Always `webhookId`. */
  readonly id: string
  /** Changes with the URL. A new receiver gets all present problems. */
  readonly receiver: string
  /** The URL and the secret, as JSON. */
  readonly sealed: Uint8Array
  readonly updatedAtMs: number
}

/** A problem whose beginning the webhook has received, and whose end it is owed. */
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

/** What a problem list leaves out. @param limitedTo See `ProblemList`. */
export function describeScope(limitedTo: string): string {
  return `problems of nodes and of the cluster itself${limitedTo === allNamespaces ? '' : `, and of namespaces other than ${limitedTo}`}`
}

/** Fields shared by the records that users name: secrets, configs and networks. */
import type { InNamespace } from './tenants/namespace.js'

export interface NamedHead extends InNamespace {
  readonly id: string
  /** Never changes. */
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  /** See `object-note`. Never changes. */
  readonly note?: string
  readonly createdAtMs: number
  readonly updatedAtMs: number
  readonly version: number
}
